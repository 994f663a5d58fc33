// Builds and updates DOM nodes. Strings always become text nodes, so no input is parsed as HTML.

const SVG = "http://www.w3.org/2000/svg";
const HANDLERS = ["onclick", "onchange", "oninput", "onkeydown", "onsubmit"];

/** Returns an HTML element. Attributes and children that are null, undefined or false are omitted. */
export function h(tag, attributes, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/** Returns an SVG element, with the arguments of `h`. */
export function svg(tag, attributes, ...children) {
  return fill(document.createElementNS(SVG, tag), attributes, children);
}

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (HANDLERS.includes(name)) element[name] = value;
    else if (name === "style") Object.assign(element.style, value);
    else if (isPresent(value)) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.flat(Infinity).filter((child) => isPresent(child) && child !== ""));
  return element;
}

function isPresent(value) {
  return value !== null && value !== undefined && value !== false;
}

/** Makes the children of `parent` equal to `children`, and keeps the focus and the scroll position. */
export function update(parent, ...children) {
  updateChildren(parent, h("div", {}, children));
}

function updateChildren(current, wanted) {
  const next = [...wanted.childNodes];
  const keys = new Set(next.map(keyOf));
  for (const node of [...current.childNodes]) {
    if (keyOf(node) && !keys.has(keyOf(node))) node.remove();
  }
  let cursor = current.firstChild;
  for (const node of next) {
    if (cursor?.nodeName === node.nodeName && keyOf(cursor) === keyOf(node)) {
      updateNode(cursor, node);
      cursor = cursor.nextSibling;
    } else {
      current.insertBefore(node, cursor);
    }
  }
  while (cursor) {
    const stale = cursor;
    cursor = cursor.nextSibling;
    stale.remove();
  }
}

// A `data-key` tells siblings apart, so that a row's button never moves to another row.
function keyOf(node) {
  return node.dataset?.key;
}

function updateNode(current, wanted) {
  if (current.nodeType === Node.TEXT_NODE) {
    if (current.data !== wanted.data) current.data = wanted.data;
    return;
  }
  if (current === document.activeElement && current.matches("input, select")) return;
  const isReset = current.getAttribute("value") !== wanted.getAttribute("value");
  for (const name of current.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) current.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (current.getAttribute(name) === value) continue;
    // The content security policy forbids the style attribute, but allows its property.
    if (name === "style") current.style.cssText = value;
    else current.setAttribute(name, value);
  }
  for (const name of HANDLERS) current[name] = wanted[name];
  const { value } = wanted;
  // A custom element manages its own content.
  if (!current.localName.includes("-")) updateChildren(current, wanted);
  if (isReset && current.matches("input, select")) current.value = value;
}

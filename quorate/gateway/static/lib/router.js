// The location of the console is the URL's fragment: a page and its query, as in `#/tasks?role=web`.

/** Returns the current page's name and its query as an object. */
export function current() {
  const [, page, query] = /^#?\/?([^?]*)\??(.*)$/s.exec(location.hash);
  return { page: page || "overview", query: Object.fromEntries(new URLSearchParams(query)) };
}

/** Returns a query string without the parameters that are empty. */
export function encode(query) {
  const pairs = Object.entries(query).filter(([, value]) => (value ?? "") !== "");
  return pairs.length ? `?${new URLSearchParams(pairs)}` : "";
}

/** Returns the link to a page, at the moment that the time control has selected. */
export function href(page, query = {}) {
  return `#/${page}${encode({ at: current().query.at, ...query })}`;
}

/** Returns the link to the current page with some parameters changed. */
export function hrefWith(changes) {
  const { page, query } = current();
  return href(page, { ...query, ...changes });
}

export function navigate(changes) {
  location.hash = hrefWith(changes);
}

export function isPast() {
  return Boolean(current().query.at);
}

/** Returns the moment that the console shows, in milliseconds since the epoch. */
export function shownMs() {
  return Number(current().query.at) || Date.now();
}

// The element <task-log>, which shows the end of a sandbox file and follows it.

import { get } from "./api.js";
import { h } from "./dom.js";
import { bytes, sentence } from "./format.js";

const POLL_MS = 1000;
const RETRY_MS = 4000;
const CHARACTERS_MAX = 500000;
const TERMINAL_COLORS = /\x1b\[[0-9;]*[mK]/g;

class TaskLog extends HTMLElement {
  #text = h("pre", { tabindex: 0, role: "log", "aria-label": "File content", "aria-live": "off" });
  #status = h("p", {}, "Loading…");
  #decoder = new TextDecoder();
  #offset = null;
  #timer;

  connectedCallback() {
    this.append(this.#text, this.#status);
    this.#poll();
  }

  disconnectedCallback() {
    clearTimeout(this.#timer);
  }

  async #poll() {
    let delayMs = POLL_MS;
    try {
      if (!document.hidden) {
        const { framework, task, file } = this.dataset;
        const chunk = await get("task/read", { framework, task, file, offset: this.#offset });
        this.#show(chunk);
        if (chunk.next < chunk.size_bytes) delayMs = 0;
        else if (chunk.is_final) return;
      }
    } catch (error) {
      this.#status.textContent = sentence(error.message);
      delayMs = RETRY_MS;
    }
    if (this.isConnected) this.#timer = setTimeout(() => this.#poll(), delayMs);
  }

  #show(chunk) {
    const text = this.#text;
    const isAtEnd = text.scrollTop + text.clientHeight >= text.scrollHeight - 8;
    const skipped = chunk.start - (this.#offset ?? 0);
    if (skipped < 0) text.append("\n[The file was truncated.]\n");
    if (skipped > 0) text.append(`${this.#offset ? "\n" : ""}[${bytes(skipped)} are not shown.]\n`);
    const content = Uint8Array.from(atob(chunk.content), (each) => each.charCodeAt(0));
    if (content.length) text.append(this.#decoder.decode(content, { stream: true }).replace(TERMINAL_COLORS, ""));
    while (text.childNodes.length > 1 && text.textContent.length > CHARACTERS_MAX) text.firstChild.remove();
    if (isAtEnd) text.scrollTop = text.scrollHeight;
    this.#offset = chunk.next;
    this.#status.textContent = `${bytes(chunk.size_bytes)}. ${chunk.is_final ? "The task has ended." : "Following new output."}`;
  }
}

customElements.define("task-log", TaskLog);

export function taskLog(framework, task, file) {
  const key = JSON.stringify([framework, task, file]);
  return h("task-log", { "data-key": key, "data-framework": framework, "data-task": task, "data-file": file });
}

// Builders of elements. Strings always become text, never markup.

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else element.setAttribute(name, value);
  }
  element.append(...visible(children));
  return element;
}

// A name must not pass for another by characters that are invisible or turn the text around.
export const escaped = (text) => text.replace(/[\p{Cc}\p{Cf}]/gu, (c) => `\\u${c.codePointAt(0).toString(16).padStart(4, "0")}`);
const visible = (children) => children.flat(Infinity).filter((c) => c || c === 0).map((c) => (typeof c === "string" ? escaped(c) : c));

export const html = (tag, attributes = {}, ...children) => fill(document.createElement(tag), attributes, children);
export const svg = (tag, attributes = {}, ...children) => fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

// replace gives an element new children. The keyboard stays on the link or button that it was on,
// and a fold that is open stays open.
export function replace(parent, ...children) {
  const next = visible(children);
  const open = new Set([...parent.querySelectorAll("details[open] > summary")].map((summary) => summary.dataset.key));
  for (const summary of next.flatMap((child) => [...child.querySelectorAll?.("summary") ?? []])) summary.parentElement.open = open.has(summary.dataset.key);
  if (next.length === parent.childNodes.length && next.every((c, i) => c.isEqualNode?.(parent.childNodes[i]))) return;
  const focused = parent.contains(document.activeElement) ? document.activeElement : null;
  const mark = ["data-key", "href"].find((name) => focused?.hasAttribute(name));
  parent.replaceChildren(...next);
  if (mark) parent.querySelector(`[${mark}="${CSS.escape(focused.getAttribute(mark))}"]`)?.focus({ preventScroll: true });
}

export const address = (view, query = {}) => `#/${view}?${new URLSearchParams(query)}`.replace(/\?$/, "");
export const link = (view, query, ...children) => html("a", { href: address(view, query) }, children);
export const number = (value) => Number(value).toLocaleString("en");
export const badge = (health, text) => html("span", { class: `badge ${health}` }, text);
export const note = (text) => html("p", { class: "note" }, text);
export const list = (lines) => html("ul", { class: "lines" }, lines.map((line) => html("li", {}, line)));

export const healths = ["good", "waiting", "absent", "bad"];
const healthOf = {
  CONNECTED: "good", APPLIED: "good", ANNOUNCED: "good", MEMBER: "good", ELECTED: "good", MOVED: "good", HEALTHY: "good", DONE: "good", ENFORCED: "good",
  PENDING: "waiting", CONNECTING: "waiting", SILENT: "waiting", LEAVING: "waiting", DEMOTED: "waiting", DEGRADED: "waiting",
  PARTLY_REFUSED: "waiting", WOULD_BE_REFUSED: "waiting", HELD_BACK: "waiting", CUT_OFF: "waiting",
  FAILED: "bad", DISCONNECTED: "bad", DEPARTED: "bad", DOWN: "bad", REFUSED: "bad", EVICTED: "bad", FAILING: "bad",
};
export const state = (row) => badge(healths[row.health] ?? healthOf[row.state] ?? "absent", row.state.toLowerCase().replaceAll("_", " "));

export const figures = (entries) => html("dl", { class: "figures" },
  Object.entries(entries).map(([name, value]) => html("div", {}, html("dt", {}, name), html("dd", {}, value))));

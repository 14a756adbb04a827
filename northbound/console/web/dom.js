// Builders of elements. Strings always become text, never markup.

import { handle, patch } from "./patch.js";

function fill(element, attributes, children) {
  const handlers = {};
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) handlers[name] = value;
    else element.setAttribute(name, value);
  }
  if (Object.keys(handlers).length > 0) handle(element, handlers);
  element.append(...visible(children));
  return element;
}

// A name must not pass for another by characters that are invisible or turn the text around.
export const escaped = (text) => text.replace(/[\p{Cc}\p{Cf}]/gu, (c) => `\\u${c.codePointAt(0).toString(16).padStart(4, "0")}`);
const visible = (children) => children.flat(Infinity).filter((c) => c || c === 0).map((c) => (typeof c === "string" ? escaped(c) : c));

export const html = (tag, attributes = {}, ...children) => fill(document.createElement(tag), attributes, children);
export const svg = (tag, attributes = {}, ...children) => fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

// replace gives an element new children. Those that show the same thing as before are changed in place.
export const replace = (parent, ...children) => patch(parent, visible(children).map((c) => (c instanceof Node ? c : new Text(c))));

export const address = (view, query = {}) => `#/${view}?${new URLSearchParams(query)}`.replace(/\?$/, "");
export function currentAddress() {
  const [view, search] = location.hash.replace(/^#\/?/, "").split("?");
  return { view, query: Object.fromEntries(new URLSearchParams(search)) };
}
// remember changes arguments of the address, so that a reload or the way back shows the same. An empty one is dropped.
export function remember(changes) {
  const { view, query } = currentAddress();
  history.replaceState(history.state, "", address(view || "map", Object.entries({ ...query, ...changes }).filter(([, value]) => value)));
}
export const link = (view, query, ...children) => html("a", { href: address(view, query) }, children);
export const number = (value) => Number(value).toLocaleString("en");
export const badge = (health, text) => html("span", { class: `badge ${health}` }, text);
export const note = (text) => html("p", { class: "note" }, text);
// loading returns the element for an answer that has yet to come.
export const loading = () => html("div", {}, note("Loading…"));
export const list = (lines, keys = []) => html("ul", { class: "lines" }, lines.map((line, i) => html("li", keys[i] ? { "data-key": keys[i] } : {}, line)));

export const healths = ["good", "waiting", "absent", "bad"];
const healthOf = {
  CONNECTED: "good", APPLIED: "good", ANNOUNCED: "good", MEMBER: "good", ELECTED: "good", MOVED: "good", HEALTHY: "good", DONE: "good", ENFORCED: "good",
  PENDING: "waiting", CONNECTING: "waiting", SILENT: "waiting", LEAVING: "waiting", DEMOTED: "waiting", DEGRADED: "waiting",
  PARTLY_REFUSED: "waiting", WOULD_BE_REFUSED: "waiting", HELD_BACK: "waiting", CUT_OFF: "waiting",
  FAILED: "bad", DISCONNECTED: "bad", DEPARTED: "bad", DOWN: "bad", REFUSED: "bad", EVICTED: "bad", FAILING: "bad",
};
export const state = (row) => badge(healths[row.health] ?? healthOf[row.state] ?? "absent", row.state.toLowerCase().replaceAll("_", " "));

export const figures = (entries) => html("dl", { class: "figures" },
  Object.entries(entries).map(([name, value]) => html("div", { "data-key": name }, html("dt", {}, name), html("dd", {}, value))));

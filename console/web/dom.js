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
const escaped = (text) => text.replace(/[\p{Cc}\p{Cf}]/gu, (c) => `\\u${c.codePointAt(0).toString(16).padStart(4, "0")}`);
const visible = (children) => children.flat(2).filter((c) => c || c === 0).map((c) => (typeof c === "string" ? escaped(c) : c));

export const html = (tag, attributes = {}, ...children) => fill(document.createElement(tag), attributes, children);
export const svg = (tag, attributes = {}, ...children) => fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

// replace gives an element new children. The keyboard stays on the link that it was on.
export function replace(parent, ...children) {
  const next = visible(children);
  if (next.length === parent.childNodes.length && next.every((c, i) => c.isEqualNode?.(parent.childNodes[i]))) return;
  const focused = parent.contains(document.activeElement) && document.activeElement.getAttribute("href");
  parent.replaceChildren(...next);
  if (focused) parent.querySelector(`[href="${CSS.escape(focused)}"]`)?.focus({ preventScroll: true });
}

export const address = (view, query = {}) => `#${view}?${new URLSearchParams(query)}`.replace(/\?$/, "");
export const link = (view, query, ...children) => html("a", { href: address(view, query) }, children);
export const number = (value) => Number(value).toLocaleString("en");
export const badge = (health, text) => html("span", { class: `badge ${health}` }, text);
export const note = (text) => html("p", { class: "note" }, text);
export const list = (lines) => html("ul", { class: "lines" }, lines.map((line) => html("li", {}, line)));

const healthOf = {
  CONNECTED: "good", APPLIED: "good", ANNOUNCED: "good", MEMBER: "good", ELECTED: "good",
  PENDING: "waiting", CONNECTING: "waiting", SILENT: "waiting", LEAVING: "waiting", DEMOTED: "waiting",
  FAILED: "bad", DISCONNECTED: "bad", DEPARTED: "bad",
};
export const state = (row) => badge(healthOf[row.state] ?? "absent", row.state.toLowerCase());

export const figures = (entries) => html("dl", { class: "figures" },
  Object.entries(entries).map(([name, value]) => html("div", {}, html("dt", {}, name), html("dd", {}, value))));

// table takes its columns as {heading: key or function}. It leaves out those that are empty.
export function table(columns, rows) {
  const cell = (row, column) => (typeof column === "string" ? row[column] : column(row));
  const shown = Object.entries(columns).filter(([, column]) => rows.some((row) => cell(row, column)));
  return html("table", {},
    html("thead", {}, html("tr", {}, shown.map(([heading]) => html("th", { scope: "col" }, heading)))),
    html("tbody", {}, rows.map((row) => html("tr", {}, shown.map(([heading, column]) => html("td", { "data-label": heading }, cell(row, column)))))));
}

// The view of the manual's page Troubleshooting: one section, or the list of all.

import { follow } from "./api.js";
import { html, link, list, loading, replace } from "./dom.js";

/** @import { Query } from "./parts.js" */
/** @typedef {{tag?: string, text?: string, children?: Piece[], section?: string, file?: string}} Piece */
/** @typedef {{name: string, title: string, chapter: string, content: Piece[]}} Section */

/**
 * helpLink leads to the section that a finding names.
 * @param {string} help the path of the page, and the anchor of a section
 */
export function helpLink(help) {
  const section = help.slice(help.indexOf("#") + 1);
  return link("help", { section }, `Help: ${section.replaceAll("-", " ")}`);
}

/** @type {(piece: Piece) => string} */
const textOf = ({ text = "", children = [] }) => text + children.map(textOf).join("");

/**
 * On a phone each row becomes a card, so each cell has the heading of its column as a label.
 * @param {Piece[]} rows the first has the headings
 */
function table([{ children: headings = [] }, ...rows]) {
  /** @type {(cell: Piece, column: number) => HTMLElement} */
  const labelled = ({ children = [] }, column) => html("td", { "data-label": textOf(headings[column]) }, html("span", {}, children.map(build)));
  return html("table", {},
    html("thead", {}, html("tr", {}, headings.map(build))),
    html("tbody", {}, rows.map(({ children = [] }) => html("tr", {}, children.map(labelled)))));
}

/**
 * The console has no other page of the manual, so a link to one becomes its text and the file's path.
 * @param {Piece} piece
 * @returns {unknown}
 */
function build({ tag, text = "", children = [], section, file }) {
  if (!tag) return text;
  if (tag === "table") return table(children);
  if (tag === "pre") return html("pre", {}, document.createTextNode(text)); // The builders would escape its line breaks.
  const content = children.map(build);
  if (section) return link("help", { section }, content);
  if (file) return [content, " ", html("small", {}, `(${file})`)];
  return html(tag, {}, content);
}

/** @param {Section[]} sections */
const contents = (sections) => [...new Set(sections.map(({ chapter }) => chapter))].map((heading) => html("div", { class: "card manual" },
  html("h2", {}, heading),
  list(sections.filter(({ chapter }) => chapter === heading).map(({ name, title }) => link("help", { section: name }, title)))));

/**
 * @param {Query} query
 * @param {AbortSignal} signal
 */
export function help({ section = "" }, signal) {
  const result = loading();
  /** @type {(title: string, ...content: unknown[]) => void} */
  const show = (title, ...content) => replace(result,
    html("article", { class: "card manual" }, html("h2", {}, title), content), html("p", {}, link("help", {}, "All sections")));
  follow("help", { section }, signal, (answer) => (section ? show(answer.title, answer.content.map(build)) : replace(result, contents(answer))), {
    404: () => show("Section not found", html("p", {}, "This replica knows no section ", html("code", {}, section), ".")),
  });
  return [result];
}

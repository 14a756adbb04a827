// Tables that the replica searches, counts, sorts and cuts into pages.

import { askForToken, follow } from "./api.js";
import { html, loading, note, number, remember, replace, state } from "./dom.js";
import { unlessDoubted } from "./doubt.js";
import { counted } from "./parts.js";

/** @import { Mentions, Query } from "./parts.js" */
/**
 * @typedef {object} Column
 * @property {string} heading
 * @property {string} [key] of the cell that it is sorted by
 * @property {(row: any, mentions: Mentions) => unknown} [show] the default is that cell
 * @property {string} [style] a class: "number" or "text"
 */
/** @typedef {{name: string, noun: string, hint: string, columns: Column[], empty?: string}} Listing empty is the text for no rows */
/**
 * @typedef {object} Page
 * @property {object[]} rows
 * @property {number} page
 * @property {number} pages
 * @property {number} pageRows
 * @property {number} all
 * @property {number} total
 * @property {Record<string, number>} states
 * @property {boolean} more
 * @property {string} note
 * @property {Mentions} mentions
 */
/** @typedef {(changes: Query) => void} Change */

const typingPause = 200; // ms

// These cells tell the rows of any table apart, and do not change.
const keyCells = ["replicaId", "time", "subject", "request", "segment", "name", "instance", "node", "group", "to", "a", "b", "rule"];
/** @param {Record<string, unknown>} row */
const keyOf = (row) => keyCells.map((key) => row[key] ?? "").join("|");

/**
 * grid makes a table. It leaves out the columns that are empty.
 * @param {Column[]} columns
 * @param {any[]} rows
 * @param {Mentions} [mentions]
 * @param {(column: Column) => HTMLElement} [header]
 */
export function grid(columns, rows, mentions = {}, header = ({ heading }) => html("th", { scope: "col" }, heading)) {
  const shown = columns
    .map((column) => ({ ...column, cells: rows.map((row) => (column.show ? column.show(row, mentions) : row[column.key ?? ""])) }))
    .filter(({ cells }) => cells.some(Boolean));
  return html("table", {},
    html("thead", {}, html("tr", {}, shown.map(header))),
    html("tbody", {}, rows.map((row, i) => html("tr", { "data-key": keyOf(row) }, shown.map(({ heading, style = "", cells }) =>
      html("td", { "data-label": heading, class: style }, cells[i] && html("span", {}, cells[i])))))));
}

/**
 * A click sorts by a column, the next one in reverse, and the third as at first.
 * @param {string} sort
 * @param {Change} change
 * @returns {(column: Column) => HTMLElement}
 */
const sorter = (sort, change) => ({ heading, key, style = "" }) => {
  const [order, next] = sort === key ? ["ascending", `-${key}`] : sort === `-${key}` ? ["descending", ""] : ["none", key ?? ""];
  return html("th", { scope: "col", class: style, "aria-sort": order, "data-key": heading },
    html("button", { "data-key": `sort ${key}`, onclick: () => change({ sort: next, page: "" }) }, heading));
};

/**
 * @param {Page} answer
 * @param {Change} change
 */
function pager({ page, pages, pageRows, rows, total }, change) {
  const first = (page - 1) * pageRows;
  /** @type {(label: string, to: number) => HTMLElement} */
  const button = (label, to) => {
    const idle = to === page || to < 1 || to > pages;
    return html("button", { "data-key": label, "aria-disabled": idle, onclick: () => idle || change({ page: String(to) }) }, label);
  };
  return html("div", { class: "pager" },
    note(`${number(first + 1)}–${number(first + rows.length)} of ${number(total)}${
      page === pages && first + rows.length < total ? ". Search, or reverse the order, to see the rest." : ""}`),
    html("div", { class: "buttons" }, button("First", 1), button("Previous", page - 1), button("Next", page + 1), button("Last", pages)));
}

/**
 * chips count the rows in each state, and filter by it.
 * @param {Record<string, number>} states
 * @param {string} chosen
 * @param {Change} change
 */
const chips = (states, chosen, change) => Object.entries({ ...(chosen && { [chosen]: 0 }), ...states }).sort().map(([name, count]) => html("button", {
  class: "chip", "data-key": `state ${name}`, "aria-pressed": name === chosen, onclick: () => change({ state: name === chosen ? "" : name, page: "" }),
}, state({ state: name }), " ", number(count)));

/**
 * listing returns the elements of a table, which follow the replica until the signal aborts.
 * @param {Listing} what
 * @param {Query} filter what the table is about
 * @param {Query} query the address, with the search, order and page to begin with
 * @param {AbortSignal} signal
 */
export function listing({ name, noun, hint, columns, empty = `There are no ${noun}s.` }, filter, query, signal) {
  const result = loading(), totals = html("div", { class: "totals" }), count = html("p", { class: "count" });
  /** @type {Query} */
  let settings = {};
  let asking = new AbortController(), timer = 0;

  /** @param {Page} answer */
  function show(answer) {
    const { rows, all, total, more } = answer;
    result.removeAttribute("aria-busy");
    replace(count, `${more ? "At least " : ""}${total === all ? "" : `${number(total)} of `}${counted(all, noun)}`);
    replace(totals, chips(answer.states, settings.state, change));
    replace(result,
      more && html("p", { class: "notice" }, "There are too many to look at all of them. The counts and the order are those of a part."),
      html("div", { class: "sheet" }, rows.length > 0
        ? grid(columns, rows, answer.mentions, sorter(settings.sort, change))
        : html("p", { class: "empty" }, all > 0 ? `No ${noun} matches.` : unlessDoubted(empty))),
      answer.pages > 1 && pager(answer, change),
      answer.note && note(answer.note));
  }

  /** @param {string} text */
  function forbidden(text) {
    result.removeAttribute("aria-busy");
    replace(result, html("div", { class: "card empty" }, html("h2", {}, "You may not see this list"), html("p", {}, text.trim()),
      sessionStorage.getItem("token") && html("button", { class: "primary", onclick: () => askForToken().then(() => change({})) }, "Use another token")));
  }

  /** @type {Change} */
  function change(changes) {
    if (signal.aborted) return;
    settings = Object.fromEntries(Object.entries({ ...settings, ...changes }).filter(([, value]) => value));
    asking.abort();
    asking = new AbortController();
    remember(changes);
    result.setAttribute("aria-busy", "true");
    if (changes.page) bar.scrollIntoView({ block: "nearest" });
    follow(name, { ...filter, ...settings }, AbortSignal.any([signal, asking.signal]), show, name === "audit" ? { 403: forbidden } : {});
  }

  const input = html("input", {
    type: "search", "aria-label": `Search ${noun}s`, placeholder: hint, value: query.q ?? "", autocapitalize: "off",
    oninput() {
      clearTimeout(timer);
      timer = setTimeout(() => change({ q: input.value, page: "" }), typingPause);
    },
  });
  const bar = html("div", { class: "bar filters" }, input, totals, count);
  change({ q: query.q, state: query.state, sort: query.sort, page: query.page });
  return [bar, result];
}

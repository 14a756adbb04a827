// Pieces that several views share: links to the pages of things, and texts that have such links.

import { follow } from "./api.js";
import { html, link, number, replace } from "./dom.js";

/** @typedef {Record<string, string>} Query */
/** @typedef {Record<string, Query>} Mentions the view and the arguments of a page, by the word that names it */
/** @typedef {{groups: string[], count: number}} GroupList */

// All links of a cluster begin alike, so the end of an id stands for a link, as in the terminal.
const uuid = /([0-9a-f]{8})(?:-[0-9a-f]{4}){3}-[0-9a-f]{4}([0-9a-f]{8})$/;
/** @type {Record<string, string>} */
const shortIds = { name: "$1…", link: "…$2" };

/** @type {(a: {name: string}, b: {name: string}) => number} */
export const byName = (a, b) => a.name.localeCompare(b.name, "en", { numeric: true });

/** @param {string} id of a replica, which is its name and a random suffix */
const replicaName = (id) => id.replace(/-[^-]*$/, "");

/** @param {string} group */
export const groupLink = (group) => group && link("group", { group }, group);
/** @param {string} node */
export const nodeLink = (node) => node && link("node", { node }, node);
/** @param {{a: string, b: string}} pair */
export const pairLink = ({ a, b }) => link("link", { a, b }, `${a} – ${b}`);
/** @param {string} match */
export const ruleLink = (match) => match && link("rules", { q: match }, html("code", {}, match));

/**
 * The instance id is long, and seldom what the eye looks for.
 * @param {string} name with an instance id
 */
export function nameLink(name) {
  const cut = name.lastIndexOf("/"), id = name.slice(cut + 1);
  return link("name", { name: name.slice(0, cut) }, name.slice(0, cut), id !== "NULL_COMPONENT" && html("small", { title: id }, `/${id.slice(0, 8)}…`));
}

/**
 * tag marks a node beside its state. A drain is somebody's choice, so it alone lacks the colour of a fault.
 * @param {string} mark
 */
export const tag = (mark) => [" ", html("span", { class: mark === "drained" ? "tag" : "tag waiting" }, mark)];

/** @type {(count: number | string, noun: string) => string} */
export const counted = (count, noun) => `${number(count)} ${noun}${Number(count) === 1 ? "" : "s"}`;
/** @type {(part: number | string, whole: number | string) => unknown} */
export const share = (part, whole) => [number(part), html("small", {}, ` of ${number(whole)}`)];

/**
 * some joins the first of several things, and counts the rest.
 * @param {unknown[]} items
 * @param {number} count of all
 */
export const some = (items, count) => [items.map((item, i) => [i > 0 && ", ", item]), count > items.length && ` and ${number(count - items.length)} more`];

/** @param {GroupList} list */
export function groupList({ groups, count }) {
  if (groups.includes("*")) return "every group";
  return count === 0 ? "no group" : some(groups.map((group) => (group === "$group" ? html("code", {}, group) : groupLink(group))), count);
}

/** @param {string} text loses the date of each time that is of today */
export const shortTimes = (text) => text.replace(new RegExp(`${new Date().toISOString().slice(0, 10)}[T ]([\\d:]{8})Z?`, "g"), "$1");

// A command that follows a double quote, as in find.go of the Go package shell.
const quotedCommand = /(?<=")((?:slim-cp|slimctl|sudo|systemctl|kubectl|helm) (?:[^"\\]|\\.)*)/;

/**
 * prose shows a sentence of a replica. People paste its commands, so those get no links, and nothing in them is shortened.
 * @param {string} text
 * @param {Mentions} mentions
 */
export const prose = (text, mentions) =>
  text.split(quotedCommand).map((part, i) => (i % 2 === 1 ? html("code", {}, part) : linked(part, mentions)));

/**
 * linked links the words of a text that name something. A group may be called like any word, so it
 * is linked only where a group is expected.
 * @param {string} text
 * @param {Mentions} mentions
 */
function linked(text, mentions) {
  const pieces = shortTimes(text).split(/([ ,:;()="]+)/);
  return pieces.map((word, i) => {
    if (!Object.hasOwn(mentions, word)) return word;
    const { view, ...query } = mentions[word], before = pieces.slice(Math.max(0, i - 2), i).join("");
    const expected = view !== "group" || /^(groups?|and|to|from|through|→) $|, $|[="]$/.test(before) || pieces[i + 2] === "→";
    const label = view === "cluster" ? replicaName(word) : word.replace(uuid, shortIds[view] ?? "$&");
    return expected ? link(view, query, label) : word;
  });
}

/**
 * groupChoices offers the groups to the inputs whose list is "groups".
 * @param {AbortSignal} signal
 */
export function groupChoices(signal) {
  const choices = html("datalist", { id: "groups" }), once = new AbortController();
  follow("map", {}, AbortSignal.any([signal, once.signal]), (/** @type {{groups: {name: string}[]}} */ fleet) => {
    replace(choices, fleet.groups.map((group) => html("option", { value: group.name })));
    once.abort();
  });
  return choices;
}

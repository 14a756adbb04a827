// What a group is to the others, in words: the role of a hub, and a part in a stall.

import { escaped, healths, html, list, svg } from "./dom.js";
import { groupLink } from "./parts.js";
import { totalLines, totalsOf } from "./traffic.js";

/** @import { Fleet, Group, Hub, Total } from "./traffic.js" */

const mostListed = 6;
/** @type {Record<string, string>} */
const duties = { carries: "carries messages", spare: "spare", apart: "keeps sites apart" };
/** @type {Record<string, string>} */
const marks = { drained: "drained", aside: "stepped aside", "cut off": "cut off", down: "down" };
/** @type {Record<string, string>} */
const stalls = { stalled: "does not take its messages", waits: "its messages wait", drops: "has lost messages" };

/**
 * roleWords returns the role, and then what it would hide. It is empty if nothing is known of a hub.
 * @param {Hub | undefined} hub
 */
export function roleWords(hub) {
  if (!hub?.mark) return hub?.duty ? [duties[hub.duty]] : [];
  if (hub.duty !== "carries") return [marks[hub.mark]];
  return [marks[hub.mark], hub.mark === "down" ? "routes lead here" : "still carries"];
}

/**
 * standsBy reports whether routes leave a hub out, so that its links can recede.
 * @param {Group} group
 */
export const standsBy = ({ hub }) => Boolean(hub && hub.duty !== "carries" && (hub.mark || hub.duty === "spare"));

/**
 * tooltip keeps its line breaks, which the builders would escape.
 * @param {string[]} lines
 */
export const tooltip = (lines) => svg("title", {}, document.createTextNode(lines.map(escaped).join("\n")));

/**
 * @param {Group} group
 * @param {Total | undefined} total
 */
export const groupTooltip = ({ name, nodes, connected, hub, stall }, total) => tooltip([
  `${name}: ${connected} of ${nodes} nodes connected`, roleWords(hub).join(", "), stalls[stall ?? ""], ...totalLines(total),
].filter(Boolean));

/**
 * hubList names the hubs with their roles and totals, those that are out of service first.
 * @param {Fleet} fleet
 */
export function hubList(fleet) {
  const totals = totalsOf(fleet);
  const hubs = fleet.groups.map((group, i) => ({ ...group, total: totals[i] })).filter(({ hub }) => roleWords(hub).length > 0);
  const shown = hubs.length > mostListed ? hubs.filter(({ hub }) => hub?.mark).slice(0, mostListed) : hubs;
  return shown.length > 0 && [html("h2", {}, "Hubs"), list(shown.map(({ name, health, hub, total }) => [
    html("div", { class: "row" }, groupLink(name), html("b", { class: `role ${healths[health]}` }, roleWords(hub).join(", "))),
    totalLines(total).map((line) => html("div", {}, html("small", { class: "rates" }, line))),
  ]))];
}

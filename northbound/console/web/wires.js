// Draws links one by one: as wide as their traffic, and with its rates in a tooltip.

import { healths, svg } from "./dom.js";
import { standsBy, tooltip } from "./roles.js";
import { bytesOf, isStalled, trafficLines } from "./traffic.js";

/** @import { Fleet } from "./traffic.js" */
/** @typedef {{x: number, y: number}} Point */
/** @typedef {{pair: number, d: string, middle: Point}} Course the position of a pair, its path, and the place for a sign */
/** @typedef {{thinnest: number, widest: number}} Widths of an idle link and of the busiest, in pixels */

export const linkWords = ["working", "pending or degraded", "pending, no link yet", "failed"];
const quiet = 20_000; // The busiest link of a fleet is not drawn at full width with fewer bytes in a second.

/**
 * pause is the sign of a stall. It is a shape, since fonts differ in whether they have it.
 * @param {Point} point
 */
export const pause = ({ x, y }) => svg("path", { class: "pause", d: `M${x - 2} ${y - 3.5}v7m4 0v-7` });

/**
 * wires draws some links of a fleet. Those that work are on top, or one fault would colour a stretch that many share.
 * @param {Fleet} fleet
 * @param {Course[]} courses
 * @param {number} selected the position of a group, or -1
 * @param {Widths} widths
 */
export function wires({ groups, pairs, traffic }, courses, selected, { thinnest, widest }) {
  const busiest = courses.reduce((most, { pair }) => Math.max(most, bytesOf(traffic[pair])), quiet);
  const all = courses.map(({ pair, d, middle }) => {
    const [a, b, health] = pairs[pair], flows = traffic[pair], stalled = isStalled(flows);
    const own = a === selected || b === selected, unused = standsBy(groups[a]) || standsBy(groups[b]);
    const width = Math.max(stalled || health === 3 ? Math.max(2.5, 2 * thinnest) : 0, thinnest + (widest - thinnest) * Math.sqrt(bytesOf(flows) / busiest));
    const classes = ["wire", healths[stalled ? Math.max(1, health) : health], stalled && "stalled", own && "own-link", unused && "unused"];
    const [from, to] = [groups[a].name, groups[b].name];
    const element = svg("g", { class: classes.filter(Boolean).join(" ") },
      tooltip([`${from} – ${to}: ${stalled ? "stalled" : linkWords[health]}`, ...trafficLines(from, to, flows)]),
      svg("path", { class: "reach", d }),
      svg("path", { class: "line", d, "stroke-width": width.toFixed(1) }));
    const sign = stalled && svg("g", { class: "stop" }, svg("circle", { cx: middle.x, cy: middle.y, r: 8 }), pause(middle));
    return { element, sign, layer: stalled || health > 0 ? 0 : 1 + Number(own) };
  });
  return svg("g", {}, all.toSorted((a, b) => a.layer - b.layer).map(({ element }) => element), all.map(({ sign }) => sign));
}

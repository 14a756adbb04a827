// Draws a fleet of two hubs: a card for each hub, and a row for each site.

import { address, escaped, healths, svg } from "./dom.js";
import { formOf } from "./hublayout.js";
import { groupTooltip, roleWords } from "./roles.js";
import { byteRate, totalLines, totalsOf } from "./traffic.js";
import { pause, wires } from "./wires.js";

/** @import { Box, Parts } from "./hublayout.js" */
/** @import { Fleet, Group, Total } from "./traffic.js" */

const signs = ["", "!", "?", "×"]; // These keep colour from being the only signal.
const padding = 8, signWidth = 13, longestName = 150, narrowest = 240;
const widths = { thinnest: 1.25, widest: 6.5 };
const ruler = /** @type {CanvasRenderingContext2D} */ (document.createElement("canvas").getContext("2d"));

/** @type {(text: string, size?: number) => number} */
function widthOf(text, size = 12) {
  ruler.font = `600 ${size}px system-ui, sans-serif`;
  return ruler.measureText(escaped(text)).width;
}

/**
 * shortened cuts a name in the middle, since the names of a fleet often differ only at their ends.
 * @type {(name: string, room: number, size?: number) => string}
 */
function shortened(name, room, size) {
  const letters = [...name];
  let text = name;
  for (let kept = Math.min(letters.length - 1, 60); kept > 1 && widthOf(text, size) > room + 0.5; kept--) {
    text = `${letters.slice(0, Math.ceil(kept / 2)).join("")}…${letters.slice(-Math.floor(kept / 2)).join("")}`;
  }
  return text;
}

/** @type {(box: Box, rx: number) => SVGElement} */
const frame = ({ x, y, width, height }, rx) => svg("rect", { x: x - width / 2, y: y - height / 2, width, height, rx });

/**
 * If no link at all is counted, the hubs say so for all sites.
 * @type {(group: Group, total: Total | undefined, box: Box, counted: boolean) => unknown[]}
 */
function siteRow(group, total, box, counted) {
  const left = box.x - box.width / 2 + padding, right = box.x + box.width / 2 - padding, { y } = box;
  const indent = group.health > 0 ? signWidth : 0, room = right - left - indent;
  const rate = total ? `${total.partial ? "≥ " : ""}${byteRate(total.received.bytes + total.sent.bytes)}` : "rate unknown";
  const nodes = group.connected < group.nodes && `${group.connected} of ${group.nodes}`;
  const remark = group.stall || nodes || (counted && rate);
  return [
    frame(box, 6),
    group.stall === "stalled" ? pause({ x: left + 4, y }) : svg("text", { class: "sign", x: left + 4, y }, signs[group.health]),
    svg("text", { class: "name", x: left + indent, y }, shortened(group.name, room)),
    remark && box.width >= 140 && widthOf(group.name) + widthOf(remark, 10) + 6 <= room && svg("text", { class: "remark", x: right, y }, remark),
  ];
}

/**
 * A tall card has its texts in one column, and a wide one has the totals on the right.
 * @type {(group: Group, total: Total | undefined, box: Box) => unknown[]}
 */
function hubCard(group, total, box) {
  const left = box.x - box.width / 2 + 11, right = box.x + box.width / 2 - 11, tall = box.height > box.width / 2;
  const words = group.nodes === 0 ? ["no node yet"] : roleWords(group.hub);
  if (group.stall) words.push(group.stall);
  const roles = tall && words.length > 1 ? words : [words.join(", ") || "hub"];
  const totals = totalLines(total, (flow) => byteRate(flow.bytes));
  const top = tall ? box.y - 9 * (roles.length + totals.length) - 2 : box.y - 9;
  const name = `${signs[group.hub?.mark === "down" ? 3 : group.health]} ${group.name}`.trim();
  const room = right - left - (tall ? 0 : Math.max(...totals.map((line) => widthOf(line, 10))));
  return [
    frame(box, 10),
    svg("text", { class: "name", x: left, y: top }, shortened(name, room, 15)),
    roles.map((role, i) => svg("text", { class: "duty", x: left, y: top + 19 + 16 * i }, shortened(role, room))),
    totals.map((line, i) => svg("text", tall
      ? { class: "total", x: left, y: top + 26 + 16 * (roles.length + i) }
      : { class: "total end", x: right, y: top + 1 + 17 * i }, line)),
  ];
}

/**
 * hubPicture returns the drawing, the place of each group, and the height that the frame needs for them.
 * @param {Fleet} fleet
 * @param {Parts} parts
 * @param {number} selected the position of a group, or -1
 * @param {{width: number, height: number, zoom: number}} size of the frame
 */
export function hubPicture(fleet, parts, selected, size) {
  const { groups, pairs } = fleet, totals = totalsOf(fleet), counted = totals.some(Boolean);
  const longest = Math.min(longestName, Math.max(...parts.sites.map((site) => widthOf(groups[site].name))));
  const frameWidth = Math.max(size.width, narrowest);
  const form = formOf(parts, frameWidth, longest + 2 * padding + signWidth);
  const width = Math.floor(frameWidth * size.zoom), height = Math.floor(Math.max(size.height, form.height) * size.zoom);
  const plan = form.plan(width, height);
  const courses = pairs.map(([a, b], pair) => {
    const [hub, other] = parts.hubs.includes(a) ? [a, b] : [b, a];
    return { pair, ...(parts.hubs.includes(other) ? plan.bridge : plan.spoke(parts.hubs.indexOf(hub), other)) };
  });
  const cards = groups.map((group, i) => {
    const isHub = parts.hubs.includes(i), { duty, mark } = group.hub ?? {};
    const classes = ["group", isHub ? "hub" : "site", healths[group.health], group.stall, duty, mark && "marked", mark === "down" && "dead"];
    return svg("a", {
      class: classes.filter(Boolean).join(" "), href: address("map", { group: group.name }), "data-name": group.name,
      tabindex: i === Math.max(selected, 0) ? 0 : -1, "aria-current": i === selected,
    }, groupTooltip(group, totals[i]), isHub ? hubCard(group, totals[i], plan.boxes[i]) : siteRow(group, totals[i], plan.boxes[i], counted));
  });
  const label = "Two hubs and their sites. The arrow keys move between groups.";
  return {
    drawing: svg("svg", { class: "two-hubs", width, height, role: "group", "aria-label": label }, wires(fleet, courses, selected, widths), cards),
    points: plan.boxes,
    leastHeight: form.height,
  };
}

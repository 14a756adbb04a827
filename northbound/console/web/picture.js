// Draws the map.

import { address, healths, svg } from "./dom.js";
import { distinctLabels } from "./labels.js";
import { groupTooltip, roleWords, standsBy } from "./roles.js";
import { bytesOf, isStalled, totalsOf } from "./traffic.js";
import { pause, wires } from "./wires.js";

// The names of the numbers that the replica sends.
const signs = ["", "!", "?", "×"]; // so that colour is never the only signal
const few = 40; // up to so many groups have labels, and so many links show their gateways
const mostWires = 300; // so many links can be drawn one by one, with their traffic
const mostRoles = 6; // up to so many hubs have their roles in their labels
const labelRoom = 6000; // with so many square pixels for each group, all have labels

// picture returns the drawing of a fleet. selected is the position of a group, or -1.
export function picture(fleet, points, selected, width, height) {
  const { groups, pairs, traffic } = fleet, totals = totalsOf(fleet);
  const radius = Math.max(2, Math.min(24, Math.sqrt((width * height) / groups.length) / 7));
  const roomy = groups.length <= few || (width * height) / groups.length > labelRoom;
  const margin = roomy ? 56 : 24;
  const inner = { x: Math.min(width - 2 * margin, 1.4 * height), y: height - 2 * margin };
  const at = points.map(({ x, y }) => ({ x: Math.round(width / 2 + (x - 0.5) * inner.x), y: Math.round(margin + y * inner.y) }));
  const degree = groups.map(() => 0);
  for (const pair of pairs) for (const end of pair.slice(0, 2)) degree[end]++;
  const isHub = (i) => degree[i] > (8 * pairs.length) / groups.length;
  const backbone = pairs.filter(([a, b]) => isHub(a) && isHub(b));
  const own = pairs.filter(([a, b]) => a === selected || b === selected);
  const withGateways = [pairs, own].find((some) => some.length <= few) ?? [];
  const isShown = ([a, b, , ofA, ofB]) => ofA || ofB || !(standsBy(groups[a]) || standsBy(groups[b]));
  const weight = (i) => (isStalled(traffic[i]) ? Number.MAX_VALUE : bytesOf(traffic[i]));
  const single = new Set(pairs.length <= few ? pairs.keys() : Object.keys(traffic).map(Number).sort((a, b) => weight(b) - weight(a)).slice(0, mostWires));
  const courses = [...single].sort((a, b) => a - b).map((pair) => {
    const [from, to] = pairs[pair].slice(0, 2).map((end) => at[end]);
    return { pair, d: `M${from.x} ${from.y}L${to.x} ${to.y}`, middle: { x: (from.x + to.x) / 2, y: (from.y + to.y) / 2 } };
  });
  const rest = pairs.length > few ? pairs.filter((_, i) => !single.has(i)) : [];
  return svg("svg", { width, height, role: "group", "aria-label": "Groups and their links. The arrow keys move between groups." },
    svg("g", {}, lines(rest, at), pairs.length > few && [lines(backbone, at), own.length <= few && lines(own, at, 1)]),
    wires(fleet, courses, selected, pairs.length <= few ? { thinnest: 2, widest: 8 } : { thinnest: 0.5, widest: 4 }),
    withGateways.filter(isShown).map(([a, b, , ofA, ofB]) => [gateway(at[a], at[b], ofA, radius), gateway(at[b], at[a], ofB, radius)]),
    [...groups.keys()].sort((a, b) => groups[a].health - groups[b].health) // trouble on top
      .map((i) => dot(groups[i], totals[i], at[i], isHub(i) ? Math.min(24, 1.8 * radius) : radius, i === selected, i === Math.max(selected, 0))),
    labels(groups, isHub, at, selected, radius, width, roomy));
}

// lines makes one path for each state: a mesh has too many links for an element each. The
// more there are of a state, the fainter they are drawn.
function lines(pairs, at, emphasis = 0) {
  return healths.map((health, value) => {
    const some = pairs.filter((pair) => pair[2] === value), many = some.length > few;
    return some.length > 0 && svg("path", {
      class: `link ${health}`, "stroke-width": (many ? 1 : health === "bad" ? 4 : 2) + emphasis, "stroke-opacity": many ? Math.max(0.04, 4 / Math.sqrt(some.length)) : 0.9,
      d: some.map(([a, b]) => `M${at[a].x} ${at[a].y}L${at[b].x} ${at[b].y}`).join(""),
    });
  });
}

function gateway(from, to, health, radius) {
  const size = Math.max(6, radius / 2), share = (radius + size) / (Math.hypot(to.x - from.x, to.y - from.y) || 1);
  return healths[health] !== "absent" && svg("rect", {
    class: `gateway ${healths[health]}`, width: size, height: size, rx: 2,
    x: from.x + (to.x - from.x) * share - size / 2, y: from.y + (to.y - from.y) * share - size / 2,
  });
}

function dot(group, total, { x, y }, radius, selected, tabStop) {
  const r = group.health ? Math.max(radius, 8) : radius;
  return svg("a", {
    class: `group ${healths[group.health]}${standsBy(group) ? " unused" : ""}`, href: address("map", { group: group.name }), "data-name": group.name,
    tabindex: tabStop ? 0 : -1, "aria-current": selected,
  },
  groupTooltip(group, total),
  svg("circle", { cx: x, cy: y, r }),
  group.stall === "stalled" ? pause({ x, y }) : svg("text", { x, y }, radius >= 18 ? `${group.connected}/${group.nodes}` : signs[group.health]));
}

// labels names the selected group, those in trouble, the hubs, and where there is room the
// rest. A label that would cover an earlier one, or a group in trouble, is left out.
function labels(groups, isHub, at, selected, radius, width, roomy) {
  const taken = at.filter((_, i) => groups[i].health).map((point) => ({ ...point, half: 8 }));
  const texts = distinctLabels(groups.map(({ name }) => name), 24), roles = groups.map(({ hub }) => roleWords(hub).join(", "));
  // A role that all hubs share tells none apart, and would only cover other groups.
  const named = roles.filter(Boolean), telling = named.length <= mostRoles && new Set(named).size > 1;
  const remark = (i) => [(telling || groups[i].hub?.mark) && roles[i], groups[i].stall].filter(Boolean).join(", ");
  const rank = (i) => 8 * (i === selected) + groups[i].health + isHub(i) + Boolean(remark(i)) + roomy;
  const middle = at.reduce((sum, point) => sum + point.y, 0) / at.length;
  return [...groups.keys()].filter(rank).sort((a, b) => rank(b) - rank(a)).slice(0, roomy ? undefined : few).map((i) => {
    const text = texts[i], half = Math.max(4 * text.length, 3.5 * remark(i).length);
    const x = Math.max(half, Math.min(width - half, at[i].x)), y = at[i].y + (at[i].y < middle ? -1 : 1) * (Math.max(radius, 6) + 11);
    const rows = !remark(i) ? [y] : y < at[i].y ? [y - 15, y] : [y, y + 15];
    const covers = (other) => Math.abs(other.x - x) < other.half + half && rows.some((row) => Math.abs(other.y - row) < 15);
    if (taken.some(covers)) return null;
    taken.push(...rows.map((row) => ({ x, y: row, half })));
    return rows.map((row, line) => svg("text", { class: line ? "label remark" : "label", x, y: row, "aria-hidden": true }, line ? remark(i) : text));
  });
}

// Draws the map.

import { address, healths, svg } from "./dom.js";

// The names of the numbers that the replica sends.
const signs = ["", "!", "?", "×"]; // so that colour is never the only signal
const few = 40; // up to so many groups have labels, and so many links show their gateways
const labelRoom = 6000; // with so many square pixels for each group, all have labels

// picture returns the drawing of a fleet. selected is the position of a group, or -1.
export function picture({ groups, pairs }, points, selected, width, height) {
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
  return svg("svg", { width, height, role: "group", "aria-label": "Groups and their links. The arrow keys move between groups." },
    lines(pairs, at), lines(backbone, at), own.length <= few && lines(own, at, 1),
    withGateways.map(([a, b, , ofA, ofB]) => [gateway(at[a], at[b], ofA, radius), gateway(at[b], at[a], ofB, radius)]),
    [...groups.keys()].sort((a, b) => groups[a].health - groups[b].health) // trouble on top
      .map((i) => dot(groups[i], at[i], isHub(i) ? Math.min(24, 1.8 * radius) : radius, i === selected, i === Math.max(selected, 0))),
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

function dot(group, { x, y }, radius, selected, tabStop) {
  const r = group.health ? Math.max(radius, 8) : radius;
  return svg("a", {
    class: `group ${healths[group.health]}`, href: address("map", { group: group.name }), "data-name": group.name,
    tabindex: tabStop ? 0 : -1, "aria-current": selected,
  },
  svg("title", {}, `${group.name}: ${group.connected} of ${group.nodes} nodes connected`),
  svg("circle", { cx: x, cy: y, r }),
  svg("text", { x, y }, radius >= 18 ? `${group.connected}/${group.nodes}` : signs[group.health]));
}

// labels names the selected group, those in trouble, the hubs, and where there is room the
// rest. A label that would cover an earlier one, or a group in trouble, is left out.
function labels(groups, isHub, at, selected, radius, width, roomy) {
  const taken = at.filter((_, i) => groups[i].health).map((point) => ({ ...point, half: 8 }));
  const rank = (i) => 8 * (i === selected) + groups[i].health + isHub(i) + roomy;
  const middle = at.reduce((sum, point) => sum + point.y, 0) / at.length;
  return [...groups.keys()].filter(rank).sort((a, b) => rank(b) - rank(a)).slice(0, roomy ? undefined : few).map((i) => {
    const text = groups[i].name.replace(/^(.{23})..+/u, "$1…"), half = 4 * text.length;
    const x = Math.max(half, Math.min(width - half, at[i].x)), y = at[i].y + (at[i].y < middle ? -1 : 1) * (Math.max(radius, 6) + 11);
    if (taken.some((other) => Math.abs(other.x - x) < other.half + half && Math.abs(other.y - y) < 15)) return null;
    taken.push({ x, y, half });
    return svg("text", { class: "label", x, y, "aria-hidden": true }, text);
  });
}

// Draws the links as a matrix: a row and a column for each group.

import { address, healths, html, replace, svg } from "./dom.js";
import { distinctLabels } from "./labels.js";
import { byteRate, bytesOf, isStalled } from "./traffic.js";
import { linkWords } from "./wires.js";

/** @import { Fleet, Group } from "./traffic.js" */

const signs = ["", "! ", "? ", "× "]; // so that colour is never the only signal
const line = 10; // the least height of a label, in pixels
const longest = 18; // characters of a label
/** @type {Record<string, number[]>} */
const directions = { ArrowLeft: [0, -1], ArrowRight: [0, 1], ArrowUp: [-1, 0], ArrowDown: [1, 0] };

/**
 * isDense reports whether the lines of a graph would hide each other.
 * @param {Fleet} fleet
 */
export const isDense = ({ groups, pairs }) => pairs.length > 4 * groups.length;

/**
 * labelled returns the groups that have a label: the selected one, those in trouble, then all that fit.
 * @param {Group[]} groups
 * @param {number} selected
 * @param {number} size of a cell
 */
function labelled(groups, selected, size) {
  const reach = Math.ceil(line / size), taken = new Set();
  const rank = (/** @type {number} */ i) => (i === selected ? healths.length : groups[i].health);
  return [...groups.keys()].sort((a, b) => rank(b) - rank(a)).filter((i) => {
    if (taken.has(i)) return false;
    for (let other = i - reach + 1; other < i + reach; other++) taken.add(other);
    return true;
  });
}

/**
 * squares makes one path for each state: a mesh has too many links for an element each.
 * @param {number[][]} pairs
 * @param {number} w the width of a cell
 * @param {number} h its height
 */
function squares(pairs, w, h) {
  const gap = Math.min(w, h) >= 24 ? 2 : Math.min(w, h) >= 5 ? 1 : 0, r = Math.min(w, h) / 5;
  // A cross is failed, a bar is pending, and an empty frame has no link yet.
  const marks = ["", `m0 ${-r}v${2 * r}`, "", `m${-r} ${-r}l${2 * r} ${2 * r}m0 ${-2 * r}l${-2 * r} ${2 * r}`];
  return healths.map((health, value) => {
    const cells = pairs.filter((pair) => pair[2] === value).flatMap(([a, b]) => [[a * w, b * h], [b * w, a * h]]);
    const inset = health === "absent" && gap > 0 ? 1.5 : 0, across = w - gap - 2 * inset, down = h - gap - 2 * inset;
    return cells.length > 0 && [
      svg("path", { class: `cell ${health}`, d: cells.map(([x, y]) => `M${x + inset} ${y + inset}h${across}v${down}h${-across}z`).join("") }),
      marks[value] && r > 1.5 && svg("path", { class: "mark", d: cells.map(([x, y]) => `M${x + (w - gap) / 2} ${y + (h - gap) / 2}${marks[value]}`).join("") }),
    ];
  });
}

/**
 * matrix returns what draws into a frame. A click or Enter opens the link under the cursor.
 * @param {HTMLElement} frame
 * @param {HTMLElement} caption says which link that is
 */
export function matrix(frame, caption) {
  /** @type {Fleet} */
  let fleet = { groups: [], pairs: [], traffic: {}, more: false };
  /** @type {number[] | undefined} */
  let cursor;
  let w = 1, h = 1;

  /** @param {number[] | undefined} cell a row and a column */
  function point(cell) {
    cursor = cell?.map((i) => Math.max(0, Math.min(fleet.groups.length - 1, i)));
    const [row, column] = cursor ?? [-9, -9];
    frame.querySelector(".across")?.setAttribute("y", String(row * h));
    frame.querySelector(".down")?.setAttribute("x", String(column * w));
    for (const [name, value] of Object.entries({ x: column * w, y: row * h })) frame.querySelector(".cursor")?.setAttribute(name, String(value));
    const pair = fleet.pairs.findIndex(([a, b]) => (a === row && b === column) || (a === column && b === row));
    if (!cursor) replace(caption, "A cell is the link of two groups.");
    else if (row === column) replace(caption, html("b", {}, fleet.groups[row].name));
    else replace(caption, html("b", {}, `${fleet.groups[row].name} – ${fleet.groups[column].name}`), `: ${pair < 0 ? "not in the topology" : describe(pair)}`);
  }

  /** @param {number} pair a position */
  function describe(pair) {
    const traffic = fleet.traffic[pair];
    return `${isStalled(traffic) ? "stalled" : linkWords[fleet.pairs[pair][2]]}, ${traffic ? byteRate(bytesOf(traffic)) : "traffic unknown"}`;
  }

  function open() {
    const [a, b] = cursor?.map((i) => fleet.groups[i].name) ?? [];
    if (cursor) location.hash = a === b ? address("group", { group: a }) : address("link", { a, b });
  }

  /** @param {MouseEvent} event */
  function onpointermove({ clientX, clientY, currentTarget }) {
    const { left, top } = /** @type {Element} */ (currentTarget).getBoundingClientRect();
    point([Math.floor((clientY - top) / h), Math.floor((clientX - left) / w)]);
  }

  /** @param {KeyboardEvent} event */
  function onkeydown(event) {
    if (event.key === "Enter") open();
    if (!Object.hasOwn(directions, event.key)) return;
    event.preventDefault();
    point((cursor ?? [0, 0]).map((i, axis) => i + directions[event.key][axis]));
    frame.querySelector(".cursor")?.scrollIntoView({ block: "nearest", inline: "nearest" });
  }

  /** @type {(shown: Fleet, selected: number, width: number, height: number, zoom: number) => void} */
  function draw(shown, selected, width, height, zoom) {
    fleet = shown;
    const { groups } = fleet, count = groups.length;
    const texts = distinctLabels(groups.map(({ name }) => name), longest).map((text, i) => signs[groups[i].health] + text);
    const letters = Math.max(...texts.map((text) => text.length)), font = Math.max(line, Math.min(13, Math.floor((zoom * Math.min(width, height - 80)) / count) - 2));
    const margin = Math.min(Math.ceil(0.62 * font * letters) + 8, width / 3, height / 3);
    const whole = (/** @type {number} */ size) => (size >= 5 ? Math.floor(size) : size); // sharp edges
    h = whole(zoom * Math.min(56, (Math.min(width, height) - margin) / count));
    w = whole(Math.min(1.7 * h, (zoom * (width - margin)) / count));
    /** @type {(i: number, attributes: object) => SVGElement} */
    const label = (i, attributes) => svg("text", { class: healths[groups[i].health], "data-name": groups[i].name, "aria-current": i === selected, ...attributes }, texts[i]);
    const across = count * w, down = count * h;
    replace(frame, html("div", { class: "matrix" },
      html("div", { class: "corner" }),
      svg("svg", { class: "columns", width: across, height: margin, "font-size": font, "aria-hidden": true },
        labelled(groups, selected, w).map((i) => label(i, { transform: `translate(${(i + 0.5) * w} ${margin - 6}) rotate(-90)` }))),
      svg("svg", { class: "rows", width: margin, height: down, "font-size": font, "aria-hidden": true },
        labelled(groups, selected, h).map((i) => label(i, { x: margin - 6, y: (i + 0.5) * h }))),
      svg("svg", {
        class: "cells", width: across, height: down, tabindex: 0, "data-key": "cells", role: "application",
        "aria-label": "The matrix of links. The arrow keys move between cells, and Enter opens a link.",
        onpointermove, onkeydown, onpointerleave: () => point(undefined),
        onclick(/** @type {MouseEvent} */ event) {
          onpointermove(event);
          open();
        },
      },
      svg("path", { class: "own", d: groups.map((_, i) => `M${i * w} ${i * h}h${w}v${h}h${-w}z`).join("") }),
      squares(fleet.pairs.map(([a, b, health], i) => [a, b, Math.max(health, Number(isStalled(fleet.traffic[i])))]), w, h),
      selected >= 0 && svg("path", { class: "chosen", d: `M0 ${selected * h}h${across}v${h}H0zM${selected * w} 0v${down}h${w}V0z` }),
      svg("rect", { class: "across", width: across, height: h }), svg("rect", { class: "down", width: w, height: down }),
      svg("rect", { class: "cursor", width: w, height: h }))));
    point(cursor);
  }

  return { draw };
}

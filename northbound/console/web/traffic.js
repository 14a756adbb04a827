// Traffic in words. What no sidecar has counted is "unknown", never zero.

import { badge, html } from "./dom.js";

/**
 * @typedef {object} Flow what passes one way in a second, and what is in the outbox of that way
 * @property {number} messages
 * @property {number} bytes
 * @property {string} [congestion]
 * @property {number} [waiting] bytes
 * @property {number} [wait] seconds
 * @property {number} [dropped] messages
 */
/** @typedef {Flow[] | null | undefined} Traffic the flow from the first group to the second, and the one back */
/** @typedef {{duty: string, mark: string}} Hub */
/** @typedef {{name: string, health: number, nodes: number, connected: number, hub?: Hub, stall?: string}} Group */
/**
 * @typedef {object} Fleet
 * @property {Group[]} groups
 * @property {number[][]} pairs each is two positions in groups, the health of their link, and that of its gateways
 * @property {Record<number, Traffic>} traffic by the position in pairs
 * @property {boolean} more says that groups or pairs are left out
 */
/** @typedef {{received: Flow, sent: Flow, partial: boolean}} Total it is partial if it lacks a link that may be in use */

const units = ["B", "kB", "MB", "GB", "TB"];
const digits = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const tenths = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });
/** @type {Record<string, string>} */
const congestions = { stalled: "stalled", saturated: "saturated" };

/** @param {number} bytes */
function byteSize(bytes) {
  const rounded = Number(Math.ceil(bytes).toPrecision(3));
  const unit = Math.max(0, units.findLastIndex((_, i) => rounded >= 1000 ** i));
  return `${digits.format(rounded / 1000 ** unit)} ${units[unit]}`;
}

/** @param {number} bytes in a second */
export const byteRate = (bytes) => `${byteSize(bytes)}/s`;

/**
 * outboxWords tells what waits and what was dropped. It is empty if there is neither.
 * @param {Flow} flow
 */
const outboxWords = ({ waiting, wait, dropped }) =>
  [waiting && `${byteSize(waiting)} waiting for ${wait} s`, dropped && `${dropped} dropped`].filter(Boolean).join(", ");

/** @param {Flow} flow */
export const rates = ({ messages, bytes }) => `${tenths.format(messages < 100 ? messages : Math.round(messages))} msg/s, ${byteRate(bytes)}`;

/** @param {Traffic} traffic */
export const isStalled = (traffic) => Boolean(traffic?.some((flow) => flow.congestion === "stalled"));

/** @param {Traffic} traffic */
export const bytesOf = (traffic) => (traffic ? traffic[0].bytes + traffic[1].bytes : 0);

/**
 * trafficLines has a line of plain text for each way.
 * @param {string} a
 * @param {string} b
 * @param {Traffic} traffic
 */
export function trafficLines(a, b, traffic) {
  const ways = [`${a} → ${b}`, `${b} → ${a}`];
  return traffic?.map((flow, i) => {
    const remarks = [congestions[flow.congestion ?? ""], outboxWords(flow)].filter(Boolean).join(", ");
    return `${ways[i]}: ${rates(flow)}${remarks && ` (${remarks})`}`;
  }) ?? ["traffic unknown"];
}

/** @param {Flow} flow */
export const flowText = (flow) => [
  html("span", { class: "rates" }, rates(flow)),
  flow.congestion && [" ", badge(flow.congestion === "stalled" ? "waiting" : "absent", congestions[flow.congestion])],
  outboxWords(flow) && [" ", html("small", {}, outboxWords(flow))],
];

/**
 * trafficCell names the receiver of each way, since a row has no other sign of direction.
 * @param {{a: string, b: string, traffic: Traffic}} row
 */
export const trafficCell = ({ a, b, traffic }) =>
  traffic?.map((flow, i) => html("div", {}, html("small", {}, `to ${[b, a][i]} `), flowText(flow))) ?? html("small", {}, "unknown");

/**
 * totalsOf sums the links of each group. A group without a counted link has no total.
 * @param {Fleet} fleet
 * @returns {(Total | undefined)[]}
 */
export function totalsOf({ groups, pairs, traffic, more }) {
  /** @type {(Total | undefined)[]} */
  const totals = groups.map(() => undefined);
  const lacking = new Set();
  /** @type {(sum: Flow | undefined, flow: Flow) => Flow} */
  const add = (sum, flow) => ({ messages: (sum?.messages ?? 0) + flow.messages, bytes: (sum?.bytes ?? 0) + flow.bytes });
  pairs.forEach(([a, b, health], i) => {
    const flows = traffic[i];
    const mayBeInUse = health <= 1 && groups[a].connected > 0 && groups[b].connected > 0;
    [a, b].forEach((end, side) => {
      if (flows) totals[end] = { sent: add(totals[end]?.sent, flows[side]), received: add(totals[end]?.received, flows[1 - side]), partial: false };
      else if (mayBeInUse) lacking.add(end);
    });
  });
  return totals.map((total, i) => total && { ...total, partial: more || lacking.has(i) });
}

/**
 * totalLines has a line for what a group receives, and one for what it sends.
 * @param {Total | undefined} total
 * @param {(flow: Flow) => string} [words]
 */
export function totalLines(total, words = rates) {
  if (!total) return ["traffic unknown"];
  const atLeast = total.partial ? "≥ " : "";
  return [`in ${atLeast}${words(total.received)}`, `out ${atLeast}${words(total.sent)}`];
}

// Findings as people read them: what is wrong, what to do, and the rest in a fold.

import { badge, html, list, note, number } from "./dom.js";
import { doubt } from "./doubt.js";
import { helpLink } from "./help.js";
import { groupLink, prose } from "./parts.js";

/** @import { Mentions } from "./parts.js" */
/**
 * @typedef {object} Finding
 * @property {string} reason
 * @property {{name: string, peer: string}} subject
 * @property {string} impact
 * @property {string} cause
 * @property {string} remedy
 * @property {string[]} details
 * @property {string} help
 * @property {boolean} routine
 */
/** @typedef {{reason: string, impact: string, warning: boolean, count: string, findings: Finding[]}} Cause */
/** @typedef {{groups: string[], hopsWork: boolean[]}} Way */
/** @typedef {{works: boolean, impact?: string, findings: Finding[], lines: string[], outline: string[], way?: Way}} Explanation */

const examples = 3; // of each cause
const impacts = ["IMPACT_LOSS", "IMPACT_UNKNOWN", "IMPACT_NONE"];
/** @type {(a: {impact: string}, b: {impact: string}) => number} */
const worstFirst = (a, b) => impacts.indexOf(a.impact) - impacts.indexOf(b.impact);

/** @param {{reason: string, impact: string}} found */
function colour({ reason, impact }) {
  if (reason === "REASON_SINGLE_POINT_OF_FAILURE") return "absent";
  return impact === "IMPACT_LOSS" ? "bad" : "waiting";
}

/** @param {{reason: string, impact: string}} found */
const title = ({ reason, impact }) => badge(colour({ reason, impact }),
  reason.replace("REASON_", "").replace("NODE_GONE", "NODE_DEPARTED").replaceAll("_", " ").toLowerCase());

/**
 * @param {string} key tells the fold from the others on the page
 * @param {string} label
 * @param {string[]} lines
 * @param {Mentions} mentions
 */
const fold = (key, label, lines, mentions) => lines.length > 0 &&
  html("details", {}, html("summary", { "data-key": key }, label), list(lines.map((line) => prose(line, mentions))));

/**
 * @param {Finding[]} same findings with one reason
 * @param {number} count of all such findings
 * @param {Mentions} mentions
 */
const section = (same, count, mentions) => html("div", { class: "findings", "data-key": same[0].reason },
  html("h2", { class: "row" }, title(same[0]), count > 1 && `${number(count)} times`),
  list(same.slice(0, examples).map(({ reason, subject, cause, remedy, details }, i, shown) => [
    prose(cause, mentions),
    remedy !== shown[i + 1]?.remedy && html("p", {}, html("strong", {}, "Fix: "), prose(remedy, mentions)),
    fold(`${reason} ${subject.name} ${subject.peer}`, "Details", details, mentions),
  ]), same.map(({ subject }) => `${subject.name} ${subject.peer}`)),
  count > examples && note(`and ${number(count - examples)} more`),
  [...new Set(same.slice(0, examples).map(({ help }) => help))].map((help) => note(helpLink(help))));

/**
 * causes lists what is wrong, the worst first, and then what one more failure would cost. Routine work
 * would only flicker.
 * @param {{causes: Cause[], summary?: {causes: Cause[]}, singlePointsOfFailure?: Cause, failedReplicas?: Cause}} status
 * @param {Mentions} mentions
 */
export const causes = (status, mentions) => (status.summary ?? status).causes
  .filter((cause) => cause.findings.some((finding) => !finding.routine))
  .toSorted((a, b) => worstFirst(a, b) || Number(a.warning) - Number(b.warning))
  .concat(status.singlePointsOfFailure ?? [], status.failedReplicas ?? [])
  .map((cause) => section(cause.findings, Number(cause.count), mentions));

/**
 * findings is causes for a plain list.
 * @param {Finding[]} all
 * @param {Mentions} mentions
 */
export function findings(all, mentions) {
  const sorted = all.toSorted(worstFirst);
  return [...new Set(sorted.map(({ reason }) => reason))].map((reason) => {
    const same = sorted.filter((finding) => finding.reason === reason);
    return section(same, same.length, mentions);
  });
}

const degrading = ["REASON_GROUP_DISCONNECTED", "REASON_HUB_HELD_DOWN", "REASON_MESSAGES_STALLED"];

/**
 * isDegraded reports whether a part of the fleet is out of service. That may be only a warning, which leaves
 * the fleet converged: a hub is down and messages go around it, or nobody waits for a group that stalls.
 * @param {{causes: Cause[]}} status
 */
export const isDegraded = ({ causes }) => causes.some(({ reason }) => degrading.includes(reason));

/** @typedef {{converged: boolean, busy?: boolean, causes: Cause[], summary?: {impact: string}}} Status */

/**
 * fleetState returns the colour and the words for the whole fleet.
 * @param {Status} status
 * @returns {[string, string]}
 */
export function fleetState(status) {
  const { converged, busy, summary } = status;
  if (doubt()) return [doubt() === "checking" ? "absent" : "bad", "unknown"];
  if (summary) return summary.impact === "IMPACT_LOSS" ? ["bad", "messages are lost"] : ["waiting", "messages at risk"];
  if (isDegraded(status)) return ["waiting", "degraded"];
  if (busy) return ["good", "keeping up"];
  return converged ? ["good", "converged"] : ["waiting", "not converged"];
}

/** @param {Status} status */
export const fleetBadge = (status) => badge(...fleetState(status));

/** @param {Way} way */
const wayPicture = ({ groups, hopsWork }) => html("ol", { class: "way", "aria-label": "Path" }, groups.map((group, i) => html("li", {},
  i > 0 && html("span", { class: `hop ${hopsWork[i - 1] ? "good" : "bad"}` }, hopsWork[i - 1] ? "works" : "no route"), groupLink(group))));

/** @param {{answer: Explanation, mentions: Mentions}} explanation */
export function verdict({ answer, mentions }) {
  const way = answer.way && wayPicture(answer.way);
  /** @param {string[]} lines */
  const facts = (lines) => lines.length > 0 && list(lines.map((line) => prose(line, mentions)));
  if (answer.works) return [html("h2", {}, doubt() ? badge("waiting", "It cannot be verified") : badge("good", "It works")), way, facts(answer.lines)];
  return [
    html("h2", {}, answer.impact === "IMPACT_UNKNOWN" ? badge("waiting", "It cannot be verified") : badge("bad", "It does not work")),
    way, findings(answer.findings, mentions), facts(answer.outline), fold("steps", "Step by step", answer.lines, mentions),
  ];
}

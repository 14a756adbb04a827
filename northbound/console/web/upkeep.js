// Figures of the cluster's view: the ages of the last snapshot and the last upload, and the certificate that expires first.

import { badge, html } from "./dom.js";
import { byName, counted } from "./parts.js";

/** @typedef {{reason: string, subject: {name: string}, cause: string, remedy: string, help: string}} Finding */
/** @typedef {{url: string, ageMs?: string, problem: string}} Upload */
/** @typedef {{ageMs?: string, failing: boolean, problem?: string, upload?: Upload | null}} Schedule */
/** @typedef {{listener: string, subject: string, notAfterUnixSeconds: string, needsRenewal: boolean}} Certificate */
/** @typedef {{replicaId: string, name: string, healthy: boolean, health: string, ready?: boolean, snapshots?: Schedule, firstCertificate?: Certificate}} Replica */

/** @type {[string, number][]} */
const units = [["year", 365 * 86400], ["day", 86400], ["hour", 3600], ["minute", 60]];

// RFC 5280 gives this last day to a certificate without an end, such as those of "slim-cp dev".
const endless = Date.UTC(9999, 11, 31) / 1000;

/**
 * roughly writes a length of time in the largest unit of which it has two, as the terminal does.
 * @param {number} seconds
 */
function roughly(seconds) {
  const [unit, length] = units.find(([, size]) => seconds >= 2 * size) ?? ["second", 1];
  return counted(Math.floor(seconds / length), unit);
}

/** @param {string} text */
const remark = (text) => html("small", { class: "remark" }, text);

/**
 * unknownOr returns a text that says that no replica has something, unless one that does not answer may have it.
 * @param {Replica[]} replicas
 * @param {string} text
 */
function unknownOr(replicas, text) {
  const silent = replicas.filter(({ health }) => health === "unreachable").map(({ name }) => name);
  return silent.length > 0 ? [badge("waiting", "unknown"), remark(`no answer from ${silent.join(", ")}`)] : text;
}

/** @param {Replica[]} replicas */
const namesOf = (replicas) => new Intl.ListFormat("en-GB").format(replicas.toSorted(byName).map(({ name }) => name));

/** @param {Replica} replica */
const saveProblem = ({ snapshots }) => (snapshots?.failing ? snapshots.problem || "see the log" : "");
/** @param {Replica} replica */
const uploadProblem = ({ snapshots }) => snapshots?.upload?.problem ?? "";

/**
 * backupProblems says which replicas cannot save or upload their snapshots. It has one sentence for each reason.
 * @param {Replica[]} replicas
 */
export const backupProblems = (replicas) => Object.entries({ save: saveProblem, upload: uploadProblem }).flatMap(([verb, problemOf]) =>
  [...Map.groupBy(replicas.filter(problemOf), problemOf)].map(([problem, failing]) =>
    `${namesOf(failing)} cannot ${verb} ${failing.length > 1 ? "their" : "its"} snapshots: ${problem.replace(/\.$/, "")}.`));

/**
 * repairs says which replicas have repaired themselves, and why. The replica's id in each cause becomes its name.
 * @param {Finding[]} findings
 * @param {Replica[]} replicas
 */
export const repairs = (findings, replicas) => findings.filter(({ reason }) => reason === "REASON_REPLICA_REPAIRED").map(({ subject, cause }) => {
  const name = replicas.find(({ replicaId }) => replicaId === subject.name)?.name ?? subject.name;
  return `${cause.replace(subject.name, () => name)}.`;
});

const never = "none yet";

/**
 * youngest writes the least of some ages in milliseconds, of which any may be missing.
 * @param {(string | undefined)[]} ages
 */
function youngest(ages) {
  const least = Math.min(...ages.map((age) => Number(age ?? Infinity)));
  return least === Infinity ? never : `${roughly(least / 1000)} ago`;
}

/**
 * lastSnapshot shows the newest scheduled snapshot of any replica, and names those whose schedule fails. The bar has their reasons.
 * @param {Replica[]} replicas
 */
export function lastSnapshot(replicas) {
  if (!replicas.some(({ snapshots }) => snapshots)) return unknownOr(replicas, "not scheduled");
  const text = youngest(replicas.map(({ snapshots }) => snapshots?.ageMs));
  const failing = replicas.filter(saveProblem);
  const shown = text === never ? unknownOr(replicas, text) : text;
  if (failing.length === 0) return shown;
  return [shown === text ? badge("waiting", text) : shown, remark(`fails at ${namesOf(failing)}`)];
}

/**
 * lastUpload shows the newest upload of any replica, and names those whose uploads fail.
 * @param {Replica[]} replicas
 */
export function lastUpload(replicas) {
  const uploads = replicas.flatMap(({ snapshots }) => snapshots?.upload ?? []);
  const [first] = uploads;
  if (!first) return unknownOr(replicas, "no bucket");
  const text = youngest(uploads.map(({ ageMs }) => ageMs));
  const failing = replicas.filter(uploadProblem);
  if (failing.length === 0) return [text === never ? unknownOr(replicas, text) : text, remark(`to ${first.url}`)];
  return [badge("waiting", text), remark(`fails at ${namesOf(failing)}`)];
}

/**
 * firstExpiry shows when the first certificate of any replica expires, and which one that is.
 * @param {Replica[]} replicas
 */
export function firstExpiry(replicas) {
  const [first] = replicas.flatMap(({ name, firstCertificate }) => (firstCertificate ? [{ ...firstCertificate, name }] : []))
    .toSorted((a, b) => Number(a.notAfterUnixSeconds) - Number(b.notAfterUnixSeconds));
  if (!first) return unknownOr(replicas, "no TLS");
  const end = Number(first.notAfterUnixSeconds), place = `listener ${first.listener} of ${first.name}`;
  if (end === 0) return [badge("bad", "not valid"), remark(place)];
  if (end >= endless) return "never";
  const left = end - Date.now() / 1000, text = left > 0 ? `in ${roughly(left)}` : "expired";
  return [
    first.needsRenewal ? badge("waiting", text) : text,
    remark(`${first.subject}, ${place}, until ${new Date(end * 1000).toISOString().slice(0, 10)}`),
  ];
}

// Two figures of the cluster's view: the age of the last snapshot, and the certificate that expires first.

import { badge, html } from "./dom.js";
import { counted } from "./parts.js";

/** @typedef {{ageMs?: string, failing: boolean}} Schedule */
/** @typedef {{listener: string, subject: string, notAfterUnixSeconds: string, needsRenewal: boolean}} Certificate */
/** @typedef {{name: string, snapshots?: Schedule, firstCertificate?: Certificate}} Replica */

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
 * lastSnapshot shows the newest scheduled snapshot of any replica, and names those whose schedule fails.
 * @param {Replica[]} replicas
 */
export function lastSnapshot(replicas) {
  if (!replicas.some(({ snapshots }) => snapshots)) return "not scheduled";
  /** @param {Replica} replica */
  const age = ({ snapshots }) => Number(snapshots?.ageMs ?? Infinity) / 1000;
  const newest = Math.min(...replicas.map(age));
  const text = newest === Infinity ? "none yet" : `${roughly(newest)} ago`;
  const failing = replicas.filter(({ snapshots }) => snapshots?.failing).map(({ name }) => name);
  return failing.length > 0 ? [badge("waiting", text), remark(`fails at ${failing.join(", ")}`)] : text;
}

/**
 * firstExpiry shows when the first certificate of any replica expires, and which one that is.
 * @param {Replica[]} replicas
 */
export function firstExpiry(replicas) {
  const [first] = replicas.flatMap(({ name, firstCertificate }) => (firstCertificate ? [{ ...firstCertificate, name }] : []))
    .toSorted((a, b) => Number(a.notAfterUnixSeconds) - Number(b.notAfterUnixSeconds));
  if (!first) return "no TLS";
  const end = Number(first.notAfterUnixSeconds), place = `listener ${first.listener} of ${first.name}`;
  if (end === 0) return [badge("bad", "not valid"), remark(place)];
  if (end >= endless) return "never";
  const left = end - Date.now() / 1000, text = left > 0 ? `in ${roughly(left)}` : "expired";
  return [
    first.needsRenewal ? badge("waiting", text) : text,
    remark(`${first.subject}, ${place}, until ${new Date(end * 1000).toISOString().slice(0, 10)}`),
  ];
}

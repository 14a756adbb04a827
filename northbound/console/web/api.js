// Requests to the replica.

import { html, replace } from "./dom.js";
import { doubt, isBelieved, setDoubt } from "./doubt.js";

const interval = 1000; // ms between an answer and the next request
const backgroundInterval = 10000; // the same in a hidden tab, for the answers that its title shows
const refusedInterval = 3000; // the same after a request that was refused
const timeout = 15000;
const patience = 4000; // ms until the bar says that the replica is silent; its own queries end after 3 s

const problems = new Map();
// clusterQuery is the key of a problem with the header's query about the cluster. The bar then shows no other problem:
// the other queries fail for the same cause, and the last answer's problems may be over.
const clusterQuery = Symbol();
let proxied = false; // true behind "slim-cp console"

/**
 * report shows a problem above the page, or takes it back if there is no text.
 * @param {string | symbol} key
 * @param {string | false} [text]
 * @param {HTMLElement} [help] a link that follows the text
 * @param {string} [health] "bad" or "waiting"
 */
export function report(key, text, help, health = "bad") {
  if (text) problems.set(key, [text, [help, health]]);
  else problems.delete(key);
  const shown = problems.has(clusterQuery) ? [problems.get(clusterQuery)] : problems.values();
  replace(document.querySelector("#alert"), [...new Map(shown)].map(([line, [link, colour]]) =>
    html("p", { class: colour }, line, link && [" ", link.cloneNode(true)])));
}

/**
 * @param {"cluster" | "status"} source
 * @param {boolean} stale is true while the page shows old answers, since the replica gives none
 */
function markStale(source, stale) {
  if (source === "cluster") document.body.classList.toggle("stale", stale);
  if (stale) setDoubt(source, "no answer");
}

export function askForToken() {
  const dialog = document.querySelector("dialog");
  if (!dialog.open) dialog.showModal();
  return new Promise((resolve) => dialog.addEventListener("close", () => {
    const input = dialog.querySelector("input");
    if (input.validity.valid) sessionStorage.setItem("token", input.value.trim());
    resolve();
  }, { once: true }));
}

async function request(path, token, signal) {
  try {
    const response = await fetch(`api/${path}`, {
      headers: token ? { Authorization: `Bearer ${token}` } : {},
      signal: AbortSignal.any([signal, AbortSignal.timeout(timeout)]),
    });
    proxied ||= Boolean(response.headers.get("Via")?.includes("slim-cp-console"));
    const cost = Number(response.headers.get("Server-Timing")?.match(/dur=(\d+)/)?.[1] ?? 0);
    return { status: response.status, text: await response.text(), scheme: response.headers.get("WWW-Authenticate"), cost };
  } catch (error) {
    return {
      status: 0, cost: 0,
      text: proxied && error.name !== "TimeoutError"
        ? "“slim-cp console” has ended: run it again, and open its new address. This page shows its last answer."
        : "The replica does not answer. This page shows its last answer.",
    };
  }
}

/**
 * follow calls show with each new answer, until the signal aborts, and again when the doubt about the
 * answer changes. An answer that has cost the replica much is asked for less often.
 * @param {string} name
 * @param {Record<string, string>} query
 * @param {AbortSignal} signal
 * @param {(answer: any) => void} show
 * @param {Record<number, (text: string) => void>} [refusals] show an answer of their status in place of the red bar
 * @param {{inBackground?: boolean}} [options] a hidden tab asks nothing, or with inBackground seldom
 */
export async function follow(name, query, signal, show, refusals = {}, { inBackground = false } = {}) {
  // Only the header's queries tell of silence, since the others may wait in the replica's queue.
  const watched = inBackground && (name === "cluster" || name === "status") && name;
  const key = watched === "cluster" ? clusterQuery : Symbol();
  let last, repeat, shownFrom = 0;
  signal.addEventListener("abort", () => report(key));
  if (name !== "cluster") {
    addEventListener("doubtchange", () => {
      if (doubt() || isBelieved(shownFrom)) repeat?.();
      else last = undefined; // An answer from the time of the doubt stays as it was drawn then, until the next.
    }, { signal });
  }
  for (let begun = 0, pause = 0; !signal.aborted; await new Promise((resolve) => setTimeout(resolve, Math.max(interval, pause)))) {
    if (document.hidden && last && !(inBackground && performance.now() - begun > backgroundInterval)) continue;
    const token = sessionStorage.getItem("token");
    begun = performance.now();
    const silence = watched && setTimeout(() => {
      if (signal.aborted || problems.has(key)) return;
      report(key, `The replica has not answered for ${patience / 1000} seconds. This page shows its last answer.`);
      markStale(watched, true);
      last = undefined;
    }, patience);
    const { status, text, scheme, cost } = await request(`${name}?${new URLSearchParams(query)}`, token, signal);
    clearTimeout(silence);
    pause = status >= 400 && status < 500 && !refusals[status] ? refusedInterval : Math.min(3 * cost, inBackground ? patience : timeout);
    if (signal.aborted || token !== sessionStorage.getItem("token")) continue;
    report(key, status !== 200 && !refusals[status] && text.trim());
    if (watched) markStale(watched, status !== 200);
    if (status === 200 || refusals[status]) {
      shownFrom = begun;
      repeat = () => (status === 200 ? show(JSON.parse(text)) : refusals[status](text));
      if (text !== last) repeat();
      last = text;
      if (watched === "status" && isBelieved(begun)) setDoubt(watched, "");
    } else if (watched) last = undefined; // The next answer ends the doubt, even if it is the same.
    if (scheme?.startsWith("Bearer") || (status === 403 && token && !refusals[status])) {
      await askForToken();
      pause = 0;
    } else if (status === 401 || status === 403) return; // each refusal is a line in the replica's list of denials
  }
}

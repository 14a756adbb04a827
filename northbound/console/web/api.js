// Requests to the replica.

import { html, replace } from "./dom.js";

const interval = 1000; // ms between an answer and the next request
const backgroundInterval = 10000; // the same in a hidden tab, for the answers that its title shows
const timeout = 15000;
const patience = 4000; // ms until the bar says that the replica is silent; its own queries end after 3 s

const problems = new Map();

/**
 * report shows a problem above the page, or takes it back if there is no text.
 * @param {string | symbol} key
 * @param {string | false} [text]
 * @param {HTMLElement} [help] a link that follows the text
 */
export function report(key, text, help) {
  if (text) problems.set(key, [text, help]);
  else problems.delete(key);
  replace(document.querySelector("#alert"), [...new Map(problems.values())].map(([line, link]) => html("p", {}, line, link && [" ", link.cloneNode(true)])));
}

/** @param {boolean} stale is true while the page shows old answers, since the replica gives none */
function markStale(stale) {
  document.body.classList.toggle("stale", stale);
  dispatchEvent(new Event("stalechange"));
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
    return { status: response.status, text: await response.text(), scheme: response.headers.get("WWW-Authenticate") };
  } catch {
    return { status: 0, text: "The replica does not answer. This page shows its last answer." };
  }
}

/**
 * follow calls show with each new answer, until the signal aborts. An answer that took long is asked
 * for less often.
 * @param {string} name
 * @param {Record<string, string>} query
 * @param {AbortSignal} signal
 * @param {(answer: any) => void} show
 * @param {Record<number, (text: string) => void>} [refusals] show an answer of their status in place of the red bar
 * @param {{inBackground?: boolean}} [options] a hidden tab asks nothing, or with inBackground seldom
 */
export async function follow(name, query, signal, show, refusals = {}, { inBackground = false } = {}) {
  const key = Symbol();
  signal.addEventListener("abort", () => report(key));
  for (let last, begun = 0, took = 0; !signal.aborted; await new Promise((resolve) => setTimeout(resolve, Math.max(interval, 3 * took)))) {
    if (document.hidden && last && !(inBackground && performance.now() - begun > backgroundInterval)) continue;
    const token = sessionStorage.getItem("token");
    begun = performance.now();
    // Only the cluster's query tells of silence, since the others may wait in the replica's queue.
    const silence = name === "cluster" && setTimeout(() => {
      if (signal.aborted || problems.has(key)) return;
      report(key, `The replica has not answered for ${patience / 1000} seconds. This page shows its last answer.`);
      markStale(true);
    }, patience);
    const { status, text, scheme } = await request(`${name}?${new URLSearchParams(query)}`, token, signal);
    clearTimeout(silence);
    // A long silence is no load on the replica, so it must not delay the next request for a minute.
    took = status === 200 ? Math.min(performance.now() - begun, patience) : 0;
    if (signal.aborted || token !== sessionStorage.getItem("token")) continue;
    report(key, status !== 200 && !refusals[status] && text.trim());
    if (name === "cluster") markStale(status !== 200);
    if (status === 200 || refusals[status]) {
      if (text !== last) status === 200 ? show(JSON.parse(text)) : refusals[status](text);
      last = text;
      if (status === 403) return; // each refusal is a line in the replica's list of denials
    } else if (scheme?.startsWith("Bearer") || (status === 403 && token)) await askForToken();
    else if (status >= 400 && status < 500) return; // the next request would fail the same way
  }
}

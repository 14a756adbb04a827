// Requests to the replica.

import { html, replace } from "./dom.js";

const interval = 1000; // ms between an answer and the next request
const timeout = 15000;

const problems = new Map();

// report shows a problem above the page, or takes it back if there is no text.
export function report(key, text) {
  if (text) problems.set(key, text);
  else problems.delete(key);
  replace(document.querySelector("#alert"), [...new Set(problems.values())].map((line) => html("p", {}, line)));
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
 * follow calls show with each new answer, until the signal aborts. A hidden tab asks nothing, and
 * an answer that took long is asked for less often.
 * @param {string} name
 * @param {Record<string, string>} query
 * @param {AbortSignal} signal
 * @param {(answer: any) => void} show
 * @param {Record<number, (text: string) => void>} [refusals] show an answer of their status in place of the red bar
 */
export async function follow(name, query, signal, show, refusals = {}) {
  const key = Symbol();
  signal.addEventListener("abort", () => report(key));
  for (let last, took = 0; !signal.aborted; await new Promise((resolve) => setTimeout(resolve, Math.max(interval, 3 * took)))) {
    if (document.hidden && last) continue;
    const token = sessionStorage.getItem("token"), begun = performance.now();
    const { status, text, scheme } = await request(`${name}?${new URLSearchParams(query)}`, token, signal);
    took = status === 200 ? performance.now() - begun : 0;
    if (signal.aborted || token !== sessionStorage.getItem("token")) continue;
    report(key, status !== 200 && !refusals[status] && text.trim());
    if (name === "cluster") document.body.classList.toggle("stale", status !== 200);
    if (status === 200 || refusals[status]) {
      if (text !== last) status === 200 ? show(JSON.parse(text)) : refusals[status](text);
      last = text;
      if (status === 403) return; // each refusal is a line in the replica's list of denials
    } else if (scheme?.startsWith("Bearer") || (status === 403 && token)) await askForToken();
    else if (status >= 400 && status < 500) return; // the next request would fail the same way
  }
}

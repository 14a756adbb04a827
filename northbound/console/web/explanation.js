// The answer to a question about a link or a route.

import { follow } from "./api.js";
import { html, note, replace } from "./dom.js";
import { verdict } from "./findings.js";
import { missing } from "./missing.js";

/** @import { Query } from "./parts.js" */

/**
 * followExplanation keeps the answer to a question in an element, or the reason why the question is wrong.
 * @param {HTMLElement} element
 * @param {Query} question
 * @param {AbortSignal} signal
 */
export function followExplanation(element, question, signal) {
  replace(element, note("Loading…"));
  follow("explain", question, signal, (explanation) => replace(element, verdict(explanation)), {
    400: (text) => replace(element, html("p", { class: "notice bad" }, text.trim())),
    404: (text) => replace(element, missing(JSON.parse(text))),
  });
}

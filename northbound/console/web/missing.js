// What a page says in place of a group, node or name that the replica does not know.

import { currentAddress, html, link, note } from "./dom.js";
import { doubt, unlessDoubted } from "./doubt.js";
import { helpLink } from "./help.js";
import { nodeLink } from "./parts.js";

/**
 * missing says that something is not found, and links the same address with the nearest match in its place.
 * @param {{kind: string, asked: string, nearest: string, lostWith?: string}} answer
 */
export function missing({ kind, asked, nearest, lostWith }) {
  if (lostWith || doubt()) {
    return html("div", { class: "empty" }, html("h2", {}, lostWith ? "Nobody serves this name" : `The ${kind} is not known`),
      html("p", {}, lostWith ? ["It was lost with the node ", nodeLink(lostWith), ", which is down. ", helpLink("#a-service-is-lost")] : unlessDoubted("")));
  }
  const { view, query } = currentAddress();
  const corrected = Object.fromEntries(Object.entries(query).map(([key, value]) => [key, value === asked ? nearest : value]));
  return html("div", { class: "empty" },
    html("h2", {}, `${kind[0].toUpperCase()}${kind.slice(1)} not found`),
    nearest ? html("p", {}, "Did you mean ", link(view, corrected, nearest), "?") : html("p", {}, `This replica knows no ${kind} `, html("code", {}, asked), "."),
    note(["If it was here before, ", link("events", { q: asked }, "the events"), " may say what became of it."]));
}

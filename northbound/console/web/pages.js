// The pages of one group, node, link or name: what is known of it, above tabs with its tables.

import { follow } from "./api.js";
import { badge, figures, html, link, list, loading, number, remember, replace, state } from "./dom.js";
import { followExplanation } from "./explanation.js";
import { causes, findings } from "./findings.js";
import { listings } from "./lists.js";
import { missing } from "./missing.js";
import { counted, groupChoices, groupLink, groupList, nodeLink, prose, ruleLink, share, tag } from "./parts.js";
import { listing } from "./table.js";
import { flowText } from "./traffic.js";

/** @import { Query } from "./parts.js" */
/**
 * @typedef {object} Kind
 * @property {string[]} keys the arguments that name one of its kind
 * @property {string[]} tabs
 * @property {(answer: any, subject: Query) => unknown} head
 * @property {(subject: Query, signal: AbortSignal, query: Query) => HTMLElement} [more] is made once, and follows the replica by itself
 */

/** @param {string} nanos since 1970 */
const time = (nanos) => Number(nanos) > 0 && html("time", {}, `${new Date(Number(nanos) / 1e6).toISOString().slice(0, 19).replace("T", " ")} UTC`);

/** @param {Record<string, unknown>} entries those without a value are left out */
const facts = (entries) => html("dl", { class: "facts" },
  Object.entries(entries).filter(([, value]) => value).map(([name, value]) => html("div", { "data-key": name }, html("dt", {}, name), html("dd", {}, value))));

/** @param {unknown[]} children */
const card = (...children) => html("div", { class: "card" }, children);

/** @param {unknown[]} sections */
const findingsCard = (sections) => sections.length > 0 && html("div", { class: "card causes" }, sections);

/** @type {Kind} */
const group = {
  keys: ["group"],
  tabs: ["nodes", "links", "names", "routes", "segments", "events"],
  head: (answer, subject) => figures({
    State: [state(answer), answer.mark && tag(answer.mark), html("small", { class: "aside" }, link("map", subject, "on the map"))],
    "Nodes connected": share(answer.connected, answer.nodes), "Links applied": share(answer.applied, answer.links), Names: number(answer.names),
  }),
  more(subject, signal) {
    const element = html("div");
    follow("status", subject, signal, ({ answer, mentions }) => replace(element, findingsCard(causes(answer, mentions))));
    return element;
  },
};

/** @param {{endpoint: string, externalEndpoint?: string, tlsRequired: boolean, mtls?: boolean}} detail */
const endpoint = ({ endpoint, externalEndpoint, tlsRequired, mtls }) =>
  html("div", {}, externalEndpoint || endpoint, html("small", {}, externalEndpoint ? " external" : " internal", mtls ? ", mTLS" : tlsRequired && ", TLS"),
    externalEndpoint && endpoint && endpoint !== externalEndpoint && html("div", {}, endpoint, html("small", {}, " internal")));

/** @type {Kind} */
const node = {
  keys: ["node"],
  tabs: ["links", "names", "routes", "events"],
  head: ({ answer, mentions, sidecar, mark }) => [
    figures({
      State: [state(answer), mark && tag(mark), answer.drain && tag("drained")],
      Group: groupLink(answer.group) || "none", Links: number(answer.linkCount), Names: number(answer.nameCount),
    }),
    findingsCard(findings(answer.findings, mentions)) || answer.problem && html("p", { class: "notice bad" }, answer.problem),
    card(facts({
      [answer.address ? "Connected since" : "Since"]: time(answer.sinceUnixNanos), "First seen": time(answer.firstSeenUnixNanos),
      Sidecar: sidecar && `version ${sidecar}`, Replica: answer.replica && link("cluster", {}, answer.replica), "Connected from": answer.address,
      Endpoints: answer.endpoints.length > 0 && answer.endpoints.map(endpoint),
    })),
    answer.drain && card(html("h2", {}, "Drained since ", time(answer.drain.sinceUnixNanos)), list([
      ["It is no gateway while a peer can be one.",
        answer.drain.moving > 0 && ` ${counted(answer.drain.moving, "link")} must still move.`,
        answer.drain.staying > 0 && ` ${counted(answer.drain.staying, "link")} cannot move.`],
      answer.drain.waitsFor && ["The drain waits: ", prose(answer.drain.waitsFor, mentions)],
      ...answer.links.slice(0, 10).map((/** @type {{peerGroup: string, stays: string}} */ { peerGroup, stays }) =>
        [link("link", { a: answer.group, b: peerGroup }, `The link to ${peerGroup}`), ` stays: ${stays}`]),
    ].filter(Boolean))),
  ],
};

/** @type {Kind} */
const pair = {
  keys: ["a", "b"],
  tabs: ["events", "routes"],
  head: (answer, { a, b }) => [
    figures({
      State: state(answer), Between: [groupLink(a), html("small", {}, " and "), groupLink(b)],
      "Dialled by": nodeLink(answer.source) || "–", "Accepted by": nodeLink(answer.dest) || "–",
    }),
    answer.id && card(facts({
      ...(answer.traffic ? { [`${a} → ${b}`]: flowText(answer.traffic[0]), [`${b} → ${a}`]: flowText(answer.traffic[1]) } : { Traffic: "unknown" }),
      Endpoint: [answer.endpoint, answer.tls && html("small", {}, " TLS")], "Last change": html("time", {}, `${answer.changed} UTC`), Id: html("code", {}, answer.id),
    })),
  ],
  more(subject, signal) {
    const element = card();
    followExplanation(element, subject, signal);
    return element;
  },
};

/** @type {Kind} */
const name = {
  keys: ["name"],
  tabs: ["instances", "routes", "events"],
  head: ({ rule, ...answer }) => [
    figures({
      Instances: number(answer.instances), Announcements: number(answer.announcements),
      [rule?.enforced === false ? "Would be refused" : "Refused"]: answer.refused > 0 ? badge(rule.enforced ? "bad" : "waiting", number(answer.refused)) : "0",
      Rule: rule ? ruleLink(rule.match) : "none",
    }),
    card(facts({
      "Served by": groupList(answer.groups), "Who may announce": rule ? groupList(rule.announce) : "every group",
      "Exported to": rule && groupList(rule.export), Prefer: rule?.nearest && "the nearest instances", Mode: rule && state({ state: rule.enforced ? "ENFORCED" : "REPORTED" }),
      "Min. instances": answer.minInstances && number(answer.minInstances),
    })),
  ],
  more(subject, signal, { from = "" }) {
    const result = html("div"), input = html("input", { list: "groups", required: "", autocapitalize: "off", placeholder: "Group of the caller", id: "caller", value: from });
    let asking = new AbortController();
    /** @param {string} group */
    function ask(group) {
      asking.abort();
      asking = new AbortController();
      remember({ from: group });
      if (group) followExplanation(result, { ...subject, group }, AbortSignal.any([signal, asking.signal]));
      else replace(result);
    }
    /** @param {Event} event */
    function onsubmit(event) {
      event.preventDefault();
      ask(input.value.trim());
    }
    if (from) ask(from);
    return card(html("form", { class: "bar question", onsubmit },
      html("label", { for: "caller" }, "Who serves a group?"), input, html("button", { class: "primary" }, "Explain"), groupChoices(signal)), result);
  },
};

/**
 * tabbed shows one of several tables about a subject.
 * @param {string[]} tabs
 * @param {Query} subject
 * @param {Query} query
 * @param {AbortSignal} signal
 */
function tabbed(tabs, subject, query, signal) {
  const bar = html("div", { class: "tabs" }), panel = html("div");
  let shown = new AbortController();
  /** @type {(tab: string, settings: Query) => void} */
  function open(tab, settings) {
    shown.abort();
    shown = new AbortController();
    replace(bar, tabs.map((other) =>
      html("button", { "data-key": other, "aria-pressed": other === tab, onclick: () => open(other, {}) }, other[0].toUpperCase() + other.slice(1))));
    const what = listings[tab], columns = what.columns.filter(({ key }) => tab === "links" || !key || !(key in subject));
    panel.replaceChildren(...listing({ ...what, columns }, subject, settings, AbortSignal.any([signal, shown.signal])));
    remember({ tab: tab === tabs[0] ? "" : tab });
  }
  open(tabs.includes(query.tab) ? query.tab : tabs[0], query);
  return [bar, panel];
}

/**
 * @param {string} view
 * @param {Kind} kind
 */
const page = (view, { keys, tabs, head, more }) => ({
  /** @param {Query} query */
  title: (query) => keys.map((key) => query[key] || "?").join(" – "),
  /** @type {(query: Query, signal: AbortSignal) => HTMLElement[]} */
  view(query, signal) {
    const top = loading(), rest = html("div"), subject = Object.fromEntries(keys.map((key) => [key, query[key] ?? ""]));
    /** @type {AbortController | undefined} */
    let found;
    follow(view, subject, signal, (answer) => {
      replace(top, head(answer, subject));
      if (found) return;
      found = new AbortController();
      // The page of an instance is that of its service.
      const own = view === "name" ? { name: answer.name } : subject, until = AbortSignal.any([signal, found.signal]);
      replace(rest, more?.(own, until, query), tabbed(tabs, own, query, until));
    }, {
      404(text) {
        found?.abort();
        found = undefined;
        rest.replaceChildren();
        replace(top, card(missing(JSON.parse(text))));
      },
    });
    return [top, rest];
  },
});

export const views = { group: page("group", group), node: page("node", node), link: page("link", pair), name: page("name", name) };

// The columns of each table, and the views that show one for the whole fleet.

import { badge, html, link, number, state } from "./dom.js";
import { groupLink, groupList, nameLink, nodeLink, pairLink, prose, ruleLink, share, some, shortTimes, tag } from "./parts.js";
import { listing } from "./table.js";
import { trafficCell } from "./traffic.js";

/** @import { Query } from "./parts.js" */
/** @import { Column, Listing } from "./table.js" */

/** @type {(heading: string, key: string, show?: Column["show"]) => Column} */
const column = (heading, key, show) => ({ heading, key, show });
/** @type {(heading: string, key: string, show?: Column["show"]) => Column} */
const figure = (heading, key, show = (row) => number(row[key])) => ({ heading, key, show, style: "number" });
/** @type {(heading: string, key: string) => Column} */
const node = (heading, key) => column(heading, key, (row) => nodeLink(row[key]));
/** @type {(heading: string) => Column} */
const text = (heading) => ({ heading, key: "detail", style: "text", show: (row, mentions) => row.detail && prose(row.detail, mentions) });
/**
 * ruleGroups lists a rule's groups. A rule that only counts instances leaves its service under a wider rule.
 * @type {(heading: string, key: string) => Column}
 */
const ruleGroups = (heading, key) => column(heading, key, (row) => (row.wider ? ["as ", ruleLink(row.wider)] : groupList(row[key])));

const status = column("State", "state", (row) => [state(row), row.mark && tag(row.mark)]);
const group = column("Group", "group", (row) => groupLink(row.group));
const name = column("Name", "name", (row) => nameLink(row.name));
const time = column("Time (UTC)", "time", (row) => html("time", { title: row.time }, shortTimes(row.time)));

/** @type {Record<string, (row: any) => unknown>} */
const subjects = {
  node: (row) => nodeLink(row.subject),
  name: (row) => nameLink(row.subject),
  link: (row) => (row.a ? pairLink(row) : row.subject),
  replica: (row) => link("cluster", {}, row.subject),
  cluster: (row) => link(row.subject === "configuration" ? "audit" : "cluster", {}, row.subject),
};

/** @type {Listing[]} */
const all = [
  { name: "groups", noun: "group", hint: "Search by group", columns: [
    group, status, figure("Nodes connected", "nodes", (row) => share(row.connected, row.nodes)),
    figure("Links applied", "links", (row) => share(row.applied, row.links)), figure("Names", "names"),
  ] },
  { name: "nodes", noun: "node", hint: "Search by node, replica or endpoint", columns: [
    node("Node", "node"), status, group, figure("Links", "links"), figure("Names", "names"),
    column("Sidecar", "sidecar"), column("Replica", "replica"), column("External endpoint", "endpoint"),
  ] },
  { name: "links", noun: "link", hint: "Search by group, node or id", columns: [
    column("Link", "a", pairLink), status, column("Traffic", "traffic", trafficCell),
    node("Dialled by", "source"), node("Accepted by", "dest"), text("Detail"),
  ] },
  { name: "names", noun: "name", hint: "Search by name, node or rule", columns: [
    name, status, column("Announced by", "nodes", (row) => some(row.nodes.slice(0, 3).map(nodeLink), row.count)),
    column("Rule", "rule", (row) => ruleLink(row.rule)), text("Refusal"),
  ] },
  { name: "instances", noun: "announcement", hint: "Search by node or instance", columns: [
    node("Announced by", "node"), status, group, column("Instance", "instance", (row) => html("code", {}, row.instance)), text("Refusal"),
  ] },
  { name: "routes", noun: "route", hint: "Search by name, node or group", columns: [
    name, status, node("At gateway", "node"), column("Over the link", "to", (row) => link("link", { a: row.group, b: row.to }, `to ${row.to}`)), text("Detail"),
  ] },
  { name: "segments", noun: "segment", hint: "Search by segment", columns: [
    column("Segment", "segment", (row) => link("links", { segment: row.segment }, row.segment)), status,
    figure("Links applied", "links", (row) => link("links", { segment: row.segment }, share(row.applied, row.links))),
    { ...column("Groups", "groups", (row) => [groupList({ groups: row.members ?? [], count: row.members?.length ?? 0 }),
      row.groups > row.members?.length && [" and ", link("groups", { segment: row.segment }, `${number(row.groups - row.members.length)} more`)]]), style: "text" },
  ] },
  { name: "rules", noun: "rule", hint: "Search by rule or group", empty: "There are no rules: every group may announce every name.", columns: [
    column("Rule", "rule", (row) => link("names", row.onlyCounts ? { q: `${row.rule}/` } : { rule: row.rule }, html("code", {}, row.rule))),
    column("Mode", "mode", (row) => row.mode && state({ state: row.mode })),
    ruleGroups("Who may announce", "announce"), ruleGroups("Exported to", "export"), column("Prefer", "prefer"),
    figure("Min. instances", "min", (row) => row.min && [number(row.min), row.missing > 0 && [" ", badge("waiting", `${number(row.missing)} missing`)]]),
    figure("Names", "names", (row) => row.names && link("names", { rule: row.rule }, number(row.names))),
    figure("Refused", "refused", (row) => (row.refused > 0 ? link("names", { rule: row.rule, q: "refused" }, badge("waiting", number(row.refused))) : row.refused)),
  ] },
  { name: "events", noun: "event", hint: "Search by kind, subject or detail", columns: [
    time, column("Kind", "kind"), column("Subject", "subject", (row) => subjects[row.kind](row)), status, text("Detail"),
  ] },
  { name: "audit", noun: "change", hint: "Search by caller, action or subject", columns: [
    time, column("Who", "who", (row) => [row.who, html("br"), html("small", {}, [row.proof !== "none" && row.proof, row.address].filter(Boolean).join(", "))]),
    column("Action", "action"), text("Subject"), column("Result", "state", (row) => [state(row), row.error && [html("br"), html("small", {}, row.error)]]),
  ] },
];

export const listings = Object.fromEntries(all.map((what) => [what.name, what]));

/**
 * A view may be narrowed to a segment or a rule.
 * @param {Listing} what
 * @returns {(query: Query, signal: AbortSignal) => HTMLElement[]}
 */
const view = (what) => (query, signal) => {
  const filter = Object.fromEntries(Object.entries(query).filter(([key]) => ["segment", "rule"].includes(key)));
  return [
    ...Object.entries(filter).map(([key, value]) => html("p", { class: "notice" }, `Only those of the ${key} `, html("code", {}, value), ". ", link(what.name, {}, "Show all"))),
    ...listing(what, filter, query, signal),
  ];
};

export const views = Object.fromEntries(all.map((what) => [what.name, view(what)]));

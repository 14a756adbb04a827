// The views of the cluster and of explanations.

import { follow } from "./api.js";
import { address, badge, figures, html, link, list, loading, note, number, replace } from "./dom.js";
import { followExplanation } from "./explanation.js";
import { helpLink } from "./help.js";
import { byName, groupChoices } from "./parts.js";
import { grid } from "./table.js";
import { firstExpiry, lastSnapshot, lastUpload } from "./upkeep.js";

// withNames makes a text call the replicas what the table calls them. Those that share a name keep their ids.
const withNames = (text, replicas) => replicas
  .filter(({ name }) => replicas.filter((other) => other.name === name).length === 1)
  .reduce((named, { replicaId, name }) => named.replaceAll(replicaId, () => name), text);

const helpByReason = {
  REASON_REPLICA_UNREACHABLE: "#a-replica-is-down", REASON_REPLICA_DISK_FAILED: "#a-replicas-files-are-damaged", REASON_REPLICA_CORRUPT: "#a-replica-is-fenced",
};
const helpFor = ({ reason }) => helpByReason[reason] ?? "#a-replica-lags";

export function cluster(_, signal) {
  const result = loading();
  const reported = (key) => (replica) => (replica.appliedIndex === "0" ? "–" : number(replica[key]));
  follow("cluster", {}, signal, (status) => replace(result,
    figures({
      Leader: status.replicas.find((replica) => replica.replicaId === status.leaderId)?.name ?? "none",
      "Failure tolerance": status.failureTolerance === 0 && status.replicas.length > 1 ? badge("bad", "0") : status.failureTolerance,
      "Last snapshot": lastSnapshot(status.replicas), "Last upload": lastUpload(status.replicas),
      "Certificate expires": firstExpiry(status.replicas),
    }),
    status.replicas.length > 0 && html("div", { class: "sheet" }, grid(Object.entries({
      Replica: (replica) => link("events", { q: `replica ${replica.name}` }, replica.name), Role: (replica) => replica.role.replace("REPLICA_ROLE_", "").replace("_", "-").toLowerCase(),
      Health: (replica) => badge(replica.healthy ? "good" : "bad", replica.health),
      Lag: reported("lag"), Sessions: reported("sessions"), Address: (replica) => replica.address,
      Version: (replica) => replica.version,
      Problem: (replica) => replica.problem && [withNames(replica.problem, status.replicas), html("div", {}, helpLink(helpFor(replica)))],
    }).map(([heading, show]) => ({ heading, show })), status.replicas.toSorted(byName))),
    status.notes.length > 0 && list(status.notes.map((text) => withNames(text, status.replicas))),
    note(`As replica ${withNames(status.replicaId, status.replicas)} sees it, in term ${number(status.term)} at index ${number(status.index)}. ` +
      "Failure tolerance is the number of voters that may still fail. Lag counts log entries.")));
  return [result];
}

export function explain(query, signal) {
  const isAsked = (query.a && query.b) || (query.name && query.group);
  const result = isAsked ? html("section", { class: "card" }) : html("div"), groups = groupChoices(signal);
  const field = (key, label, attributes = { list: "groups" }) =>
    html("label", {}, label, html("input", { name: key, value: query[key] ?? "", required: "", autocapitalize: "off", ...attributes }));
  const form = (question, action, ...fields) => html("form", {
    class: "card",
    onsubmit(event) {
      event.preventDefault();
      location.hash = address("explain", [...new FormData(event.target)].map(([key, value]) => [key, value.trim()]));
    },
  }, html("h2", {}, question), html("div", { class: "bar" }, fields, html("button", {}, action)));
  if (isAsked) followExplanation(result, query, signal);
  return [groups, html("div", { class: "pair" },
    form("Why are two groups linked, or not?", "Explain link", field("a", "Group"), field("b", "Other group")),
    form("Why does a message arrive, or not?", "Explain route", field("name", "Name", { placeholder: "org/namespace/app" }), field("group", "From group"),
      html("label", {}, "Caller (optional)", html("input", { name: "caller", value: query.caller ?? "", autocapitalize: "off" }))),
  ), result];
}

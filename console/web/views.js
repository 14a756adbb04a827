// The views other than the map.

import { follow } from "./api.js";
import { address, badge, figures, html, link, list, note, number, replace, state, table } from "./dom.js";

const typingPause = 200; // ms

// searchable makes the view of a table that the replica searches.
const searchable = (name, hint, columns) => (query, signal) => {
  const result = html("div"), count = html("p", { class: "note" });
  let search, timer;
  function start(q) {
    if (signal.aborted) return;
    search?.abort();
    search = new AbortController();
    history.replaceState(null, "", address(name, q ? { q } : {}));
    follow(name, { q }, AbortSignal.any([signal, search.signal]), ({ rows, more }) => {
      count.textContent = more ? `The first ${rows.length}. Search to find others.` : `${rows.length} ${q ? "found" : "in all"}`;
      replace(result, rows.length > 0 && table(columns, rows));
    });
  }
  const input = html("input", {
    type: "search", "aria-label": `Search ${name}`, placeholder: hint, value: query.q ?? "",
    oninput() {
      clearTimeout(timer);
      timer = setTimeout(start, typingPause, input.value);
    },
  });
  start(input.value);
  return [html("div", { class: "bar" }, input, count), result];
};

// The instance id is long, and seldom what the eye looks for.
function name(text) {
  const cut = text.lastIndexOf("/");
  return [text.slice(0, cut), html("small", {}, text.slice(cut))];
}

export const nodes = searchable("nodes", "Search by node, state or replica", {
  Node: "node", State: state, Group: (row) => row.group && link("map", { group: row.group }, row.group),
  Links: "links", Replica: "replica", "External endpoint": "endpoint",
});

export const links = searchable("links", "Search by group, node, state or id", {
  Groups: ({ a, b }) => link("explain", { a, b }, `${a} – ${b}`), State: state,
  "Dialled by": "source", "Accepted by": "dest", Id: (row) => html("small", {}, row.id), Detail: "detail",
});

export const names = searchable("names", "Search by name or node", {
  Name: (row) => link("routes", { q: row.name }, name(row.name)), "Announced by": "nodes",
});

export const routes = searchable("routes", "Search by name, node or state", {
  Name: (row) => link("explain", { name: row.name, group: row.group }, name(row.name)),
  State: state, "At gateway": "node", Towards: "to", Detail: "detail",
});

export const events = searchable("events", "Search by kind, id or state", {
  "Time (UTC)": (row) => html("time", {}, row.time), Kind: "kind", State: state,
  Subject: (row) => html(row.kind === "link" ? "small" : "span", {}, row.kind === "name" ? name(row.id) : row.id), Detail: "detail",
});

export function cluster(_, signal) {
  const result = html("div");
  const reported = (key) => (replica) => (replica.appliedIndex === "0" ? "–" : number(replica[key]));
  follow("cluster", {}, signal, (status) => replace(result,
    figures({
      Leader: status.replicas.find((replica) => replica.replicaId === status.leaderId)?.name ?? "none",
      "Failure tolerance": status.failureTolerance, Term: number(status.term), Index: number(status.index),
    }),
    status.replicas.length > 0 && table({
      Replica: "name", Role: (replica) => replica.role.replace("REPLICA_ROLE_", "").replace("_", "-").toLowerCase(),
      Health: (replica) => (replica.healthy ? badge("good", "healthy") : badge("bad", "unhealthy")),
      Lag: reported("lag"), Sessions: reported("sessions"), Address: "address", Version: "version", Problem: "problem",
    }, status.replicas),
    status.notes.length > 0 && list(status.notes),
    note(`As replica ${status.replicaId} sees it. Failure tolerance is the number of voters that may still fail. Lag counts log entries.`)));
  return [result];
}

export function explain(query, signal) {
  const result = html("div"), groups = html("datalist", { id: "groups" });
  const field = (key, label, attributes = { list: "groups" }) =>
    html("label", {}, label, html("input", { name: key, value: query[key] ?? "", required: "", autocapitalize: "off", ...attributes }));
  const form = (question, action, ...fields) => html("form", {
    class: "card",
    onsubmit(event) {
      event.preventDefault();
      location.hash = address("explain", new FormData(event.target));
    },
  }, html("h2", {}, question), html("div", { class: "bar" }, fields, html("button", {}, action)));
  follow("map", {}, signal, (fleet) => replace(groups, fleet.groups.map((group) => html("option", { value: group.name }))));
  if ((query.a && query.b) || (query.name && query.group)) {
    follow("explain", query, signal, ({ works, lines }) => replace(result, html("section", { class: "card" },
      html("h2", {}, works ? badge("good", "It works") : badge("bad", "It does not work")), list(lines))));
  }
  return [groups, html("div", { class: "pair" },
    form("Why are two groups linked, or not?", "Explain link", field("a", "Group"), field("b", "Other group")),
    form("Why does a message arrive, or not?", "Explain route", field("name", "Name", { placeholder: "org/namespace/app" }), field("group", "From group")),
  ), result];
}

// The frame of the page. The address holds the view and its search, so every view can be linked.

import { follow, report } from "./api.js";
import { badge, html, link, replace } from "./dom.js";
import { map } from "./map.js";
import { cluster, events, explain, links, names, nodes, routes } from "./views.js";

// A view takes the query of the address and a signal that ends it, and returns its elements.
const views = { map, cluster, nodes, links, names, routes, explain, events };
const title = (name) => name[0].toUpperCase() + name.slice(1);
const main = document.querySelector("main");
const tabs = Object.keys(views).map((name) => link(name, {}, title(name)));
let shown;

function show() {
  const [wanted, query] = location.hash.slice(1).split("?");
  const name = Object.hasOwn(views, wanted) ? wanted : "map";
  shown?.abort();
  shown = new AbortController();
  document.title = `${title(name)} · slim-cp`;
  for (const tab of tabs) tab.ariaCurrent = tab.hash === `#${name}` ? "page" : null;
  main.replaceChildren(html("h1", {}, title(name)), ...views[name](Object.fromEntries(new URLSearchParams(query)), shown.signal));
}

function showHealth(status) {
  const leader = status.replicas.find((replica) => replica.replicaId === status.leaderId);
  const healthy = status.replicas.filter((replica) => replica.healthy).length;
  replace(document.querySelector("#health"), leader
    ? badge(healthy === status.replicas.length ? "good" : "waiting", `${healthy} of ${status.replicas.length} replicas healthy`)
    : badge("bad", status.quorumLost ? "quorum lost" : "no leader"));
  report("leader", !leader && (status.clusterId
    ? "This replica knows no leader. What it shows may be out of date."
    : "This replica is not a member of a cluster. Run “slim-cp cluster init” or “slim-cp cluster join”."));
}

document.querySelector("nav").append(...tabs);
addEventListener("hashchange", () => {
  show();
  main.focus({ preventScroll: true });
});
addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.target.matches("input")) return;
  event.preventDefault();
  main.querySelector("input")?.focus();
});
show();
follow("cluster", {}, new AbortController().signal, showHealth);

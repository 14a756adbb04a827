// The states of the fleet and the cluster that every page shows: in the header, the red bar and the tab's title.

import { follow, report } from "./api.js";
import { badge, escaped, link, replace } from "./dom.js";
import { fleetState } from "./findings.js";
import { helpLink } from "./help.js";

/** @import { Status } from "./findings.js" */
/** @typedef {{clusterId: string, leaderId: string, quorumLost: boolean, replicas: {replicaId: string, healthy: boolean}[]}} Cluster */

let heading = "", fleetWords = "";
// leaderlessWords say why there is no leader. They hide the fleet's state, which may then be out of date.
let leaderlessWords = "";

// The state comes first, since a narrow tab shows only the start of its title.
function updateTitle() {
  const state = document.body.classList.contains("stale") ? "no answer" : leaderlessWords || fleetWords;
  document.title = [state, escaped(heading), "slim-cp"].filter(Boolean).join(" · ");
}

/** @param {string} text names the page in the tab's title */
export function setHeading(text) {
  heading = text;
  updateTitle();
}

/** @param {{answer: Status}} status */
function showFleet({ answer }) {
  const [colour, words] = fleetState(answer);
  fleetWords = words;
  replace(document.querySelector("#fleet-health"), link("map", {}, badge(colour, words.startsWith("messages") ? words : `fleet ${words}`)));
  updateTitle();
}

/** @param {Cluster} status */
function showCluster({ clusterId, leaderId, quorumLost, replicas }) {
  const hasLeader = replicas.some((replica) => replica.replicaId === leaderId);
  const healthy = replicas.filter((replica) => replica.healthy).length;
  leaderlessWords = hasLeader ? "" : quorumLost ? "quorum lost" : "no leader";
  document.querySelector("#fleet-health")?.toggleAttribute("hidden", !hasLeader);
  replace(document.querySelector("#cluster-health"), link("cluster", {}, hasLeader
    ? badge(healthy === replicas.length ? "good" : "waiting", `${healthy} of ${replicas.length} replicas healthy`)
    : badge("bad", leaderlessWords)));
  report("leader", !hasLeader && (clusterId
    ? "This replica knows no leader. What it shows may be out of date."
    : "This replica is not a member of a cluster. Run “slim-cp cluster init” or “slim-cp cluster join”."),
  helpLink(quorumLost ? "#the-quorum-is-lost" : "#there-is-no-leader"));
  updateTitle();
}

// followHealth keeps the states current for as long as the page is open.
export function followHealth() {
  const { signal } = new AbortController();
  addEventListener("stalechange", updateTitle);
  follow("cluster", {}, signal, showCluster, {}, { inBackground: true });
  follow("status", {}, signal, showFleet, {}, { inBackground: true });
}

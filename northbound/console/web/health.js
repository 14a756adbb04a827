// The states of the fleet and the cluster that every page shows: in the header, the bar and the tab's title.

import { follow, report } from "./api.js";
import { badge, escaped, link, replace } from "./dom.js";
import { doubt, setDoubt } from "./doubt.js";
import { fleetState } from "./findings.js";
import { helpLink } from "./help.js";
import { backupProblems, repairs } from "./upkeep.js";

/** @import { Status } from "./findings.js" */
/** @import { Finding, Replica } from "./upkeep.js" */
/**
 * @typedef {object} Cluster
 * @property {string} clusterId
 * @property {string} replicaId
 * @property {string} leaderId
 * @property {boolean} quorumLost
 * @property {Replica[]} replicas
 * @property {Finding[]} [findings] are the warnings about the members
 * @property {Finding | null} [advice] says why the replica that answers hears no leader
 */

let heading = "", fleetColour = "", fleetWords = "";
// replicaWords name the replicas that are not healthy.
let replicaWords = "";
let backupsFail = false;

// The states come first, since a narrow tab shows only the start of its title. A good one stands only alone.
function updateTitle() {
  const faults = [replicaWords, backupsFail && "backups fail"].filter(Boolean);
  const states = doubt() ? [doubt()] : [(fleetColour !== "good" || faults.length === 0) && fleetWords, ...faults];
  document.title = [...states, escaped(heading), "slim-cp"].filter(Boolean).join(" · ");
}

/** @param {string} text names the page in the tab's title */
export function setHeading(text) {
  heading = text;
  updateTitle();
}

/** @param {{answer: Status}} status */
function showFleet({ answer }) {
  [fleetColour, fleetWords] = fleetState(answer);
  replace(document.querySelector("#fleet-health"), link("map", {}, badge(fleetColour, fleetWords.startsWith("messages") ? fleetWords : `fleet ${fleetWords}`)));
  updateTitle();
}

/**
 * doubtOf says why the state of the replica that answers may not be that of the fleet, or "".
 * @param {Cluster} status
 */
function doubtOf({ clusterId, replicaId, leaderId, quorumLost, replicas }) {
  if (quorumLost) return "quorum lost";
  if (!replicas.some((replica) => replica.replicaId === leaderId)) return clusterId ? "no leader" : "no cluster";
  const own = replicas.find((replica) => replica.replicaId === replicaId);
  return own?.healthy && own.ready !== false ? "" : "not up to date";
}

/** @param {Cluster} status */
function showCluster(status) {
  const { clusterId, advice, findings = [], replicas } = status, words = doubtOf(status), leads = !words || words === "not up to date";
  const ill = replicas.filter(({ healthy }) => !healthy), healthy = replicas.length - ill.length;
  replicaWords = ill.map(({ name, health }) => `${escaped(name)} ${health}`).join(", ");
  setDoubt("cluster", words);
  replace(document.querySelector("#cluster-health"), link("cluster", {}, leads
    ? badge(ill.length === 0 ? "good" : "waiting", `${healthy} of ${replicas.length} replicas healthy`)
    : badge("bad", words)));
  if (leads) report("leader", words && "This replica is not up to date, so what it shows may be wrong.", helpLink(advice?.help ?? "#a-replica-is-not-ready"));
  else {
    report("leader", clusterId
      ? "This replica has no leader. What it shows may be out of date, or incomplete."
      : "This replica is not a member of a cluster. Run “slim-cp cluster init” or “slim-cp cluster join”.",
    helpLink(advice?.help ?? "#there-is-no-leader"));
  }
  report("replicas", leads && ill.length > 0 && `Not all replicas are healthy: ${replicaWords}.`, helpLink("#a-replica-is-down"), "waiting");
  report("repairs", repairs(findings, replicas).join(" "), helpLink("#a-replica-has-repaired-itself"), "waiting");
  const backups = leads ? backupProblems(replicas) : [];
  backupsFail = backups.length > 0;
  report("backups", backups.join(" "), helpLink("#backups-fail"), "waiting");
  updateTitle();
}

// followHealth keeps the states current for as long as the page is open.
export function followHealth() {
  const { signal } = new AbortController();
  addEventListener("doubtchange", updateTitle);
  follow("cluster", {}, signal, showCluster, {}, { inBackground: true });
  follow("status", {}, signal, showFleet, {}, { inBackground: true });
}

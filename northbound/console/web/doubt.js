// Whether what the replica shows of the fleet can be believed.

const cached = 600; // ms for which the replica may repeat an answer

// The doubts that follow from the answers about the cluster, and about the fleet's status.
const doubts = { cluster: "checking", status: "checking" };
// believedFrom is the time from which requests get answers that no doubt about the cluster has touched.
let believedFrom = 0;

/** doubt returns, in a few words, why the fleet's state is not known now, or "" if it is. */
export const doubt = () => doubts.cluster || doubts.status;

/** @param {number} asked is the time of a request, by performance.now */
export const isBelieved = (asked) => asked >= believedFrom;

/**
 * setDoubt records a doubt, or its end. One about the cluster lasts until a later status has arrived.
 * @param {"cluster" | "status"} source
 * @param {string} words
 */
export function setDoubt(source, words) {
  const before = doubt();
  doubts[source] = words;
  if (source === "cluster" && words) [believedFrom, doubts.status] = [Infinity, "checking"];
  else if (source === "cluster" && believedFrom === Infinity) believedFrom = performance.now() + cached;
  if (doubt() === before) return;
  document.body.classList.toggle("doubted", Boolean(doubt()));
  dispatchEvent(new Event("doubtchange"));
}

/** @param {string} text says that there is none of something, which only a current state can show */
export const unlessDoubted = (text) => (doubt() ? `This replica cannot tell what there is: ${doubt()}.` : text);

// Whether what the replica shows of the fleet can be believed.

let words = "checking";

/** doubt returns, in a few words, why the fleet's state is not known now, or "" if it is. */
export const doubt = () => words;

/** @param {string} next */
export function setDoubt(next) {
  if (next === words) return;
  words = next;
  document.body.classList.toggle("doubted", Boolean(words));
  dispatchEvent(new Event("doubtchange"));
}

/** @param {string} text says that there is none of something, which only a current state can show */
export const unlessDoubted = (text) => (words ? `This replica cannot tell what there is: ${words}.` : text);

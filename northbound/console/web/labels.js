// Short labels for long names.

/**
 * distinctLabels shortens names to a number of characters. Each label keeps the place at which its name
 * first differs from the names that are most like it, since those of a fleet often begin alike.
 * @param {string[]} names
 * @param {number} longest at least 14
 */
export function distinctLabels(names, longest) {
  const sorted = names.toSorted(), lettersOf = sorted.map((name) => [...name]);
  /** @type {(a: string[], b?: string[]) => number} */
  const shared = (a, b = []) => a.findIndex((letter, i) => letter !== b[i] || i === a.length - 1);
  const labels = new Map(lettersOf.map((letters, i) => {
    if (letters.length <= longest) return [sorted[i], sorted[i]];
    const differs = Math.max(shared(letters, lettersOf[i - 1]), shared(letters, lettersOf[i + 1]));
    if (differs < longest - 4) return [sorted[i], `${letters.slice(0, longest - 1).join("")}…`];
    const head = 4, room = longest - head - 1, end = Math.min(letters.length, differs + 4), cut = end < letters.length;
    return [sorted[i], `${letters.slice(0, head).join("")}…${letters.slice(end - room + Number(cut), end).join("")}${cut ? "…" : ""}`];
  }));
  // Names that differ in two places can still get one label. Its head then shows the earlier place.
  for (const alike of Map.groupBy(sorted.keys(), (i) => labels.get(sorted[i])).values()) {
    if (alike.length === 1) continue;
    const differs = shared(lettersOf[alike[0]], lettersOf[alike[alike.length - 1]]);
    const heads = alike.map((i) => lettersOf[i].slice(differs, differs + 3).join(""));
    alike.forEach((i, n) => {
      const head = new Set(heads).size === heads.length ? `…${heads[n]}` : `#${n + 1}`.padEnd(4, "…");
      labels.set(sorted[i], head + [...(labels.get(sorted[i]) ?? "")].slice(head.length).join(""));
    });
  }
  return names.map((name) => labels.get(name) ?? name);
}

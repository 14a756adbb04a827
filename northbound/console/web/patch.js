// Changes the page in place. New elements would take away the focus and the selection, close a tooltip, and
// lose a click that has begun.

/** @type {WeakMap<Element, Record<string, unknown>>} */
const handlersOf = new WeakMap();

/**
 * handle gives an element these handlers in place of its earlier ones.
 * @param {Element} element
 * @param {Record<string, unknown>} handlers by property, such as onclick
 */
export function handle(element, handlers) {
  for (const name of Object.keys(handlersOf.get(element) ?? {})) Reflect.set(element, name, null);
  Object.assign(element, handlers);
  handlersOf.set(element, handlers);
}

/**
 * identity is equal for two nodes that show the same thing. A link thus never changes its target.
 * @param {Node} node
 */
function identity(node) {
  if (!(node instanceof Element)) return node.nodeName;
  const name = ["data-key", "href", "data-name", "data-label"].find((attribute) => node.hasAttribute(attribute));
  return `${node.nodeName} ${name ? node.getAttribute(name) : node.classList[0] ?? ""}`;
}

/**
 * rewrite replaces only the part of a text that differs, so that a selection in the rest stays.
 * @param {CharacterData} shown
 * @param {string} text
 */
function rewrite(shown, text) {
  const old = shown.data, most = Math.min(old.length, text.length);
  let start = 0, end = 0;
  while (start < most && old[start] === text[start]) start++;
  while (start + end < most && old.at(-1 - end) === text.at(-1 - end)) end++;
  shown.replaceData(start, old.length - start - end, text.slice(start, text.length - end));
}

/**
 * @param {ChildNode} shown
 * @param {ChildNode} wanted has the same identity
 */
function align(shown, wanted) {
  if (!(shown instanceof Element && wanted instanceof Element)) {
    if (shown.nodeValue !== wanted.nodeValue) rewrite(/** @type {Text} */ (shown), wanted.nodeValue ?? "");
    return;
  }
  for (const name of shown.getAttributeNames()) {
    if (!wanted.hasAttribute(name) && name !== "open") shown.removeAttribute(name); // The user opens a fold.
  }
  for (const { name, value } of wanted.attributes) {
    if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  }
  if (handlersOf.has(shown) || handlersOf.has(wanted)) handle(shown, handlersOf.get(wanted) ?? {});
  patch(shown, [...wanted.childNodes]);
}

/**
 * patch makes the children of an element like the wanted ones. It keeps each child that shows the same thing.
 * @param {Element} parent
 * @param {ChildNode[]} wanted
 */
export function patch(parent, wanted) {
  const unused = Map.groupBy(parent.childNodes, identity);
  const next = wanted.map((node) => {
    const shown = unused.get(identity(node))?.shift();
    if (shown) align(shown, node);
    return shown ?? node;
  });
  for (const node of [...unused.values()].flat()) node.remove();
  // To move a node takes its focus and selection away, so the others move around the one that has them.
  const used = [document.activeElement, getSelection()?.anchorNode, parent.querySelector(":scope > :active")];
  const fixed = next.find((node) => node.parentNode === parent && used.some((inner) => inner && node.contains(inner)));
  let place = parent.firstChild;
  for (const node of next) {
    if (node === place || node === fixed) place = node.nextSibling;
    else parent.insertBefore(node, place);
  }
}

// Changes a drawing in place. Traffic changes each second, and new elements would close a tooltip, or
// lose a click that has begun.

import { replace } from "./dom.js";

/**
 * patch gives a frame a new drawing, which must have no listeners.
 * @param {Element} frame
 * @param {Element} drawing
 */
export function patch(frame, drawing) {
  if (frame.firstChild?.nodeName !== drawing.nodeName) {
    replace(frame, drawing);
    return;
  }
  // The element that has the keyboard may come to stand for another group.
  const focused = frame.contains(document.activeElement) && document.activeElement?.getAttribute("href");
  align(frame.firstChild, drawing);
  const same = focused && frame.querySelector(`[href="${CSS.escape(focused)}"]`);
  if (same instanceof SVGElement && same !== document.activeElement) same.focus({ preventScroll: true });
}

/**
 * @param {ChildNode} shown
 * @param {ChildNode} wanted
 */
function align(shown, wanted) {
  if (shown.isEqualNode(wanted)) return;
  if (!(shown instanceof Element && wanted instanceof Element) || shown.nodeName !== wanted.nodeName) {
    shown.replaceWith(wanted);
    return;
  }
  for (const name of shown.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) shown.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  }
  const old = [...shown.childNodes], next = [...wanted.childNodes];
  next.forEach((child, i) => (i < old.length ? align(old[i], child) : shown.append(child)));
  for (const child of old.slice(next.length)) child.remove();
}

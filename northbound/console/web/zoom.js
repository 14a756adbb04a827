// Zoom draws a picture larger than its frame, which then scrolls. Texts keep their size.

import { html } from "./dom.js";

const step = 1.5, most = step ** 7;
const slack = 4; // pixels that a click may move

/**
 * zoomable adds zoom by buttons, by + and -, and by Ctrl with the wheel, and panning by the mouse.
 * @param {HTMLElement} frame
 * @param {() => void} draw
 */
export function zoomable(frame, draw) {
  let factor = 1, dragged = false;
  const label = html("button", { title: "Fit the picture into its frame", onclick: () => zoom(1) }, "100%");

  /**
   * zoom keeps a point of the frame where it is.
   * @param {number} wanted
   */
  function zoom(wanted, x = frame.clientWidth / 2, y = frame.clientHeight / 2) {
    const left = (frame.scrollLeft + x) / frame.scrollWidth, top = (frame.scrollTop + y) / frame.scrollHeight;
    factor = wanted < 1.01 ? 1 : Math.min(most, wanted);
    label.textContent = `${Math.round(100 * factor)}%`;
    frame.classList.toggle("zoomed", factor > 1);
    draw();
    frame.scrollTo(left * frame.scrollWidth - x, top * frame.scrollHeight - y);
  }

  frame.addEventListener("wheel", (event) => {
    if (!event.ctrlKey && !event.metaKey) return;
    event.preventDefault();
    const { left, top } = frame.getBoundingClientRect();
    zoom(factor * step ** Math.max(-1, Math.min(1, -event.deltaY / 50)), event.clientX - left, event.clientY - top);
  }, { passive: false });
  frame.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey) return; // the browser's own zoom
    if (event.key === "+" || event.key === "=") zoom(factor * step);
    if (event.key === "-") zoom(factor / step);
  });
  frame.addEventListener("pointerdown", (down) => {
    dragged = false;
    if (down.pointerType !== "mouse" || factor === 1) return; // a finger scrolls by itself
    const { scrollLeft, scrollTop } = frame, drag = new AbortController();
    addEventListener("pointermove", ({ clientX, clientY }) => {
      dragged ||= Math.hypot(clientX - down.clientX, clientY - down.clientY) > slack;
      if (dragged) frame.scrollTo(scrollLeft + down.clientX - clientX, scrollTop + down.clientY - clientY);
    }, { signal: drag.signal });
    for (const end of ["pointerup", "pointercancel"]) addEventListener(end, () => drag.abort(), { signal: drag.signal });
  });
  frame.addEventListener("click", (event) => {
    if (!dragged) return;
    dragged = false;
    event.preventDefault();
    event.stopImmediatePropagation();
  }, { capture: true });

  return {
    factor: () => factor,
    reset: () => zoom(1),
    buttons: html("div", { class: "buttons" },
      html("button", { "aria-label": "Zoom out", onclick: () => zoom(factor / step) }, "−"), label,
      html("button", { "aria-label": "Zoom in", onclick: () => zoom(factor * step) }, "+")),
  };
}

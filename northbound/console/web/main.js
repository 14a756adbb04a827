// The frame of the page. The address holds the view and its search, so every view can be linked.

import { currentAddress, html, link } from "./dom.js";
import { followHealth, setHeading } from "./health.js";
import { help } from "./help.js";
import * as lists from "./lists.js";
import { map } from "./map.js";
import * as pages from "./pages.js";
import { cluster, explain } from "./views.js";

// A view takes the query of the address and a signal that ends it, and returns its elements.
const { groups, nodes, links, names, routes, segments, rules, events, audit } = lists.views;
const sections = {
  Fleet: { map, groups, nodes, links, names, routes },
  Configuration: { segments, rules },
  Operations: { explain, events, audit, cluster },
};
const views = Object.assign({ help }, ...Object.values(sections));
const title = (name) => name[0].toUpperCase() + name.slice(1);
const main = document.querySelector("main"), nav = document.querySelector("nav");
let shown;
const places = new Map(); // how far each address was scrolled when it was left
history.scrollRestoration = "manual";

// scrollWhenLoaded scrolls as the view grows, until it is there or the user takes over.
function scrollWhenLoaded(y, signal) {
  const growth = new ResizeObserver(() => {
    scrollTo(0, y);
    if (Math.abs(scrollY - y) < 1) growth.disconnect();
  });
  growth.observe(main);
  for (const name of ["wheel", "pointerdown", "keydown"]) addEventListener(name, () => growth.disconnect(), { signal });
  signal.addEventListener("abort", () => growth.disconnect());
}

function show() {
  const { view: wanted, query } = currentAddress();
  const page = Object.hasOwn(pages.views, wanted) && pages.views[wanted];
  const name = page ? `${wanted}s` : Object.hasOwn(views, wanted) ? wanted : "map";
  const heading = page ? page.title(query) : title(name);
  history.replaceState({ seen: true }, "");
  shown?.abort();
  shown = new AbortController();
  setHeading(heading);
  main.dataset.view = name;
  for (const tab of nav.querySelectorAll("a")) tab.ariaCurrent = tab.hash !== `#/${name}` ? null : page ? "true" : "page";
  main.replaceChildren(
    html("div", { class: name === "map" ? "heading overview" : "heading" }, page && html("p", {}, link(name, {}, title(name))), html("h1", {}, heading)),
    ...(page ? page.view : views[name])(query, shown.signal));
}

nav.append(...Object.entries(sections).map(([section, some]) =>
  html("div", {}, html("p", {}, section), Object.keys(some).map((name) => link(name, {}, title(name))))));
document.querySelector(".skip").addEventListener("click", () => main.focus());
addEventListener("hashchange", ({ oldURL }) => {
  places.set(oldURL, scrollY);
  const returns = history.state?.seen;
  show();
  scrollWhenLoaded(returns ? places.get(location.href) ?? 0 : 0, shown.signal);
  main.focus({ preventScroll: true });
});
addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.target.matches("input")) return;
  event.preventDefault();
  main.querySelector("input")?.focus();
});
show();
followHealth();

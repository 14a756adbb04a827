// The view of the map, with the fleet's status or the selected group beside it.

import { follow } from "./api.js";
import { badge, figures, html, link, list, loading, note, number, remember, replace, state } from "./dom.js";
import { doubt, unlessDoubted } from "./doubt.js";
import { causes, fleetBadge, isDegraded } from "./findings.js";
import { partsOf } from "./hublayout.js";
import { hubPicture } from "./hubpicture.js";
import { layout } from "./layout.js";
import { isDense, matrix } from "./matrix.js";
import { counted, groupLink, nodeLink, share } from "./parts.js";
import { picture } from "./picture.js";
import { hubList } from "./roles.js";
import { trafficCell } from "./traffic.js";
import { zoomable } from "./zoom.js";

const directions = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };

export function map(query, signal) {
  const totals = html("div"), status = html("div"), hubs = html("div", { class: "hubs" }), details = html("div", { class: "details" }), names = html("datalist", { id: "groups" });
  const canvas = html("div", { class: "canvas", onclick, onkeydown }, note("Loading…")), cut = html("div"), forms = html("div", { class: "buttons" });
  const hint = html("span", { "aria-live": "polite" }), zoom = zoomable(canvas, draw), cells = matrix(canvas, hint);
  const search = html("input", {
    type: "search", list: "groups", "aria-label": "Find a group", placeholder: "Find a group", autocapitalize: "off",
    oninput() {
      select(position(search.value) < 0 ? "" : search.value);
      canvas.querySelector("[aria-current=true]")?.scrollIntoView({ block: "nearest", inline: "nearest" });
    },
  });
  let fleet, points, places, shape, selected, selection, chosen = query.as;
  const position = (name) => fleet?.groups.findIndex((group) => group.name === name) ?? -1;
  const form = () => (["graph", "matrix"].includes(chosen) ? chosen : isDense(fleet) ? "matrix" : "graph");

  function draw() {
    if (!fleet || !canvas.isConnected) return;
    replace(forms, [["graph", "Graph"], ["matrix", "Matrix"]].map(([name, label]) => html("button", {
      "aria-pressed": name === form(), "data-key": name,
      onclick() {
        chosen = name;
        remember({ as: chosen });
        zoom.reset();
      },
    }, label)));
    const parts = form() === "graph" && partsOf(fleet);
    if (!parts) canvas.style.minHeight = "";
    const width = canvas.offsetWidth, height = canvas.offsetHeight;
    if (fleet.groups.length === 0) replace(canvas, note(unlessDoubted("No node has registered yet.")));
    else if (form() === "matrix") cells.draw(fleet, position(selected), width, height, zoom.factor());
    else if (parts) {
      const drawn = hubPicture(fleet, parts, position(selected), { width, height, zoom: zoom.factor() });
      places = drawn.points;
      canvas.style.minHeight = `${drawn.leastHeight}px`;
      replace(hint, Object.keys(fleet.traffic).length > 0 ? "Wider lines carry more bytes." : "The traffic is unknown.");
      replace(canvas, drawn.drawing);
      if (canvas.offsetHeight < height) draw(); // The frame had grown for a taller picture.
    } else {
      places = points ??= layout(fleet.groups.length, fleet.pairs);
      replace(hint, "Circles are groups, squares are gateways.");
      replace(canvas, picture(fleet, points, position(selected), Math.floor(width * zoom.factor()), Math.floor(height * zoom.factor())));
    }
  }

  function select(group) {
    selected = group;
    remember({ group });
    selection?.abort();
    selection = new AbortController();
    details.replaceChildren(...(group ? describe(group, AbortSignal.any([signal, selection.signal])) : []));
    status.hidden = hubs.hidden = Boolean(group);
    draw();
  }

  function onclick(event) {
    if (event.target.closest(".cells")) return;
    event.preventDefault();
    select(event.target.closest("[data-name]")?.dataset.name);
    // On a phone the details are below the picture.
    if (selected && details.getBoundingClientRect().top > innerHeight - 160) details.scrollIntoView({ block: "center" });
  }

  function onkeydown(event) {
    if (event.key === "Escape") select("");
    if (!directions[event.key] || !event.target.matches(".group")) return;
    event.preventDefault();
    select(fleet.groups[nearest(places, position(event.target.dataset.name), directions[event.key])].name);
    canvas.querySelector("[aria-current=true]").focus();
  }

  follow("map", {}, signal, (answer) => {
    fleet = answer;
    // Groups keep their places while only states change.
    const next = `${fleet.groups.length} ${fleet.pairs.map(([a, b]) => [a, b])}`;
    if (next !== shape) [shape, points] = [next, undefined];
    replace(names, fleet.groups.map((group) => html("option", { value: group.name })));
    replace(hubs, hubList(fleet));
    replace(cut, fleet.more && note("The fleet is too large to draw in full."));
    draw();
  });
  follow("status", {}, signal, (found) => showStatus(found, totals, status));
  addEventListener("resize", draw, { signal });
  select(query.group);

  const legend = html("p", { class: "legend" },
    badge("good", "working"), badge("waiting", "degraded or unverified"), badge("bad", "down or losing messages"), badge("absent", "no link or node yet"),
    hint);
  return [totals, html("div", { class: "map" },
    html("div", { class: "card" }, html("div", { class: "tools" }, forms, zoom.buttons), canvas, legend, cut),
    html("section", { class: "card side", "aria-label": "Details" }, search, names, status, hubs, details))];
}

// nearest returns the next group in a direction, or the same one if there is none.
function nearest(points, from, [dx, dy]) {
  const costs = points.map((point) => {
    const x = point.x - points[from].x, y = point.y - points[from].y, ahead = x * dx + y * dy;
    return ahead > 1e-6 ? ahead + 2 * Math.abs(x * dy + y * dx) : Infinity;
  });
  const lowest = Math.min(...costs);
  return lowest === Infinity ? from : costs.indexOf(lowest);
}

function showStatus({ answer, mentions }, totals, status) {
  const atRisk = answer.summary?.messagesAtRisk;
  const warnings = answer.causes.reduce((sum, cause) => sum + (cause.warning ? Number(cause.count) : 0), 0);
  const aside = (text) => html("small", { class: "aside waiting" }, text);
  replace(totals, figures({
    Fleet: [fleetBadge(answer), doubt() ? aside(doubt()) : warnings > 0 && !atRisk && aside(counted(warnings, "warning"))],
    "Nodes connected": [link("nodes", {}, share(answer.connectedNodes, Number(answer.nodes) + Number(answer.departedNodes))),
      answer.departedNodes > 0 && aside(`${number(answer.departedNodes)} departed`)],
    "Links applied": link("links", {}, share(answer.appliedLinks, Number(answer.links) + Number(answer.waitingPairs ?? 0))),
    "Routes applied": link("routes", {}, share(answer.appliedRoutes, answer.routes)),
  }));
  const troubled = atRisk || isDegraded(answer) || doubt();
  replace(status,
    answer.converged && !troubled && note("Every node holds what it should. Select a group to see its nodes and links."),
    answer.busy && !troubled && note("Recent changes are on their way to the nodes, and none is overdue."),
    causes(answer, mentions));
}

function describe(group, signal) {
  function rows(name, line, below) {
    const element = loading();
    follow(name, { group }, signal, (answer) => replace(element,
      answer.rows.length > 0 ? list(answer.rows.map((row) => [html("div", { class: "row" }, html("span", {}, line(row)), state(row)), below?.(row)]),
        answer.rows.map((row) => row.node ?? row.b)) : note("None"),
      answer.total > answer.rows.length && html("p", {}, link("group", { group, tab: name }, `All ${number(answer.total)} ${name}`))));
    return element;
  }
  return [
    html("h2", {}, groupLink(group)),
    html("h3", {}, "Nodes"), rows("nodes", (row) => [nodeLink(row.node), html("small", {}, row.links !== "0" && " gateway", row.mark && ` ${row.mark}`)],
      (row) => row.sidecar && html("small", {}, `sidecar ${row.sidecar}`)),
    html("h3", {}, "Links"), rows("links", ({ a, b, source, dest }) => [
      link("link", { a, b }, b), source && [html("br"), html("small", {}, nodeLink(source), " → ", nodeLink(dest) || "unclaimed")],
    ], (row) => html("div", { class: "traffic" }, row.traffic ? trafficCell(row) : html("small", {}, "traffic unknown"))),
  ];
}

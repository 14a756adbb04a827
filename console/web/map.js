// The view of the map, with the fleet's status or the selected group beside it.

import { follow } from "./api.js";
import { address, badge, figures, html, link, list, note, number, replace, state } from "./dom.js";
import { layout } from "./layout.js";
import { picture } from "./picture.js";

const examples = 3; // of each cause
const directions = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };

export function map(query, signal) {
  const totals = html("div"), status = html("div"), details = html("div"), names = html("datalist", { id: "groups" });
  const canvas = html("div", { class: "canvas", onclick, onkeydown }), cut = html("div");
  const search = html("input", {
    type: "search", list: "groups", "aria-label": "Find a group", placeholder: "Find a group", autocapitalize: "off",
    oninput: () => select(position(search.value) < 0 ? "" : search.value),
  });
  let fleet, points, shape, selected, selection;
  const position = (name) => fleet?.groups.findIndex((group) => group.name === name) ?? -1;

  function draw() {
    if (!fleet || !canvas.isConnected) return;
    replace(canvas, fleet.groups.length > 0
      ? picture(fleet, points, position(selected), canvas.clientWidth, canvas.clientHeight)
      : note("No node has registered yet."));
  }

  function select(group) {
    selected = group;
    history.replaceState(null, "", address("map", group ? { group } : {}));
    selection?.abort();
    selection = new AbortController();
    details.replaceChildren(...(group ? describe(group, AbortSignal.any([signal, selection.signal])) : []));
    status.hidden = Boolean(group);
    draw();
  }

  function onclick(event) {
    event.preventDefault();
    select(event.target.closest(".group")?.dataset.name);
  }

  function onkeydown(event) {
    if (event.key === "Escape") select("");
    if (!directions[event.key] || !event.target.dataset.name) return;
    event.preventDefault();
    select(fleet.groups[nearest(points, position(event.target.dataset.name), directions[event.key])].name);
    canvas.querySelector("[aria-current=true]").focus();
  }

  follow("map", {}, signal, (answer) => {
    fleet = answer;
    // Groups keep their places while only states change.
    const next = `${fleet.groups.length} ${fleet.pairs.map(([a, b]) => [a, b])}`;
    if (next !== shape) [shape, points] = [next, layout(fleet.groups.length, fleet.pairs)];
    replace(names, fleet.groups.map((group) => html("option", { value: group.name })));
    replace(cut, fleet.more && note("The fleet is too large to draw in full."));
    draw();
  });
  follow("status", {}, signal, (answer) => showStatus(answer, totals, status));
  addEventListener("resize", draw, { signal });
  select(query.group);

  const legend = html("p", { class: "legend" },
    badge("good", "working"), badge("waiting", "pending or degraded"), badge("bad", "failed"), badge("absent", "missing"),
    html("span", {}, "Circles are groups, squares are gateways."));
  return [totals, html("div", { class: "map" },
    html("div", { class: "card" }, canvas, legend, cut),
    html("section", { class: "card side", "aria-label": "Details" }, search, names, status, details))];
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

// These are the reasons for which messages are lost although every node holds what it should.
const risks = ["GROUP_DISCONNECTED", "LINK_END_GONE", "NODE_HUNG", "ROUTE_STALE", "PATH_TOO_LONG"];

function showStatus(answer, totals, status) {
  const atRisk = answer.causes.some(({ reason }) => risks.includes(reason.replace("REASON_", "")));
  const share = (part, whole) => [number(part), html("small", {}, ` of ${number(whole)}`)];
  replace(totals, figures({
    Fleet: atRisk ? badge("bad", "messages at risk") : answer.converged ? badge("good", "converged") : badge("waiting", "not converged"),
    "Nodes connected": share(answer.connectedNodes, answer.nodes),
    "Links applied": share(answer.appliedLinks, answer.links),
    "Routes applied": share(answer.appliedRoutes, answer.routes),
  }));
  replace(status,
    answer.converged && !atRisk && note("Every node holds what it should. Select a group to see its nodes and links."),
    answer.causes.sort((a, b) => a.warning - b.warning).map(({ reason, warning, count, messages }) => html("div", {},
      html("h2", { class: "row" }, badge(warning ? "waiting" : "bad", reason.replace("REASON_", "").replaceAll("_", " ").toLowerCase()), number(count)),
      list(messages.slice(0, examples)), count > examples && note(`and ${number(count - examples)} more`))));
}

function describe(group, signal) {
  function rows(name, line) {
    const element = html("div");
    follow(name, { group }, signal, (answer) => replace(element,
      answer.rows.length > 0 ? list(answer.rows.map((row) => html("div", { class: "row" }, html("span", {}, line(row)), state(row)))) : note("None"),
      answer.more && note(`The first ${answer.rows.length}.`)));
    return element;
  }
  return [
    html("h2", {}, group),
    html("h3", {}, "Nodes"), rows("nodes", (row) => [row.node, row.links !== "0" && html("small", {}, " gateway")]),
    html("h3", {}, "Links"), rows("links", ({ a, b, source, dest }) => [
      link("explain", { a, b }, a === group ? b : a), html("br"), html("small", {}, `${source} → ${dest || b}`),
    ]),
  ];
}

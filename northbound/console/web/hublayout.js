// Places a fleet of two hubs. The sites lie between the hubs, so each has one link on its left and one on its right.

/** @import { Fleet } from "./traffic.js" */
/** @import { Course, Point } from "./wires.js" */
/** @typedef {Point & {width: number, height: number}} Box the point is its middle */
/** @typedef {{hubs: number[], sites: number[]}} Parts positions of groups */
/**
 * @typedef {object} Plan
 * @property {Box[]} boxes by the position of their groups
 * @property {(side: number, site: number) => Omit<Course, "pair">} spoke leads from the first or second hub to a site
 * @property {Omit<Course, "pair">} bridge joins the hubs
 */
/** @typedef {{height: number, plan: (width: number, height: number) => Plan}} Form with the least height that it needs */

const mostSites = 200;
const fan = { mostSites: 18, leastWidth: 600, row: 28, top: 28, hubWidth: 142, hubHeight: 116 };
const comb = { row: 24, hubHeight: 52, bus: 16, gap: 10, stub: 18, lane: 5, edge: 14, margin: 6 };
const combEnd = comb.margin + comb.hubHeight + comb.bus + comb.gap;

/**
 * partsOf returns the two hubs and the sites, or nothing for a fleet of another shape.
 * @param {Fleet} fleet
 * @returns {Parts | undefined}
 */
export function partsOf({ groups, pairs }) {
  const hubs = new Set([...groups.keys()].filter((i) => groups[i].hub));
  // The replica cannot know that a group which has never had a node will be a hub.
  for (const [a, b] of pairs.filter(([a, b]) => !groups[a].hub && !groups[b].hub)) {
    if (groups[a].nodes > 0 && groups[b].nodes > 0) return undefined;
    hubs.add(groups[a].nodes === 0 ? a : b);
  }
  const sites = [...groups.keys()].filter((i) => !hubs.has(i));
  const hubsOfSites = pairs.filter(([a, b]) => hubs.has(a) !== hubs.has(b)).length;
  // If most sites have only one hub, as in a chain, a graph shows better who belongs to whom.
  const fits = hubs.size === 2 && sites.length <= mostSites && hubsOfSites > 1.5 * sites.length;
  return fits ? { hubs: [...hubs].sort((a, b) => a - b), sites } : undefined;
}

/**
 * formOf chooses by the width of the frame, so that zoom moves no site into another column.
 * @param {Parts} parts
 * @param {number} width
 * @param {number} siteWidth what the longest name needs
 * @returns {Form}
 */
export function formOf(parts, width, siteWidth) {
  const count = parts.sites.length;
  if (count <= fan.mostSites && width >= fan.leastWidth) {
    return { height: fan.top + count * fan.row + 8, plan: (w, h) => fanOut(parts, w, h, siteWidth) };
  }
  const fitting = Math.floor((width - comb.edge) / (siteWidth + 2 * (comb.stub + comb.lane)));
  const columns = Math.max(1, Math.min(fitting, Math.ceil(Math.sqrt(count / 2))));
  const rows = Math.ceil(count / columns);
  return { height: 2 * combEnd + rows * comb.row, plan: (w, h) => combOut(parts, w, h, rows, siteWidth) };
}

/**
 * fanOut puts the sites in one column, and gives each link a curve of its own.
 * @type {(parts: Parts, width: number, height: number, siteWidth: number) => Plan}
 */
function fanOut({ hubs, sites }, width, height, siteWidth) {
  const row = Math.min(60, (height - fan.top - 8) / sites.length), centre = (height + fan.top - 8) / 2;
  const span = Math.min(width - 6, 1.8 * height), roomForRate = 76;
  /** @type {Box[]} */
  const boxes = [];
  const fromCentre = (/** @type {number} */ i) => i - (sites.length - 1) / 2;
  sites.forEach((site, i) => {
    boxes[site] = { x: width / 2, y: centre + row * fromCentre(i), width: Math.min(siteWidth + roomForRate, 0.3 * span), height: Math.min(30, row - 5) };
  });
  hubs.forEach((hub, side) => {
    boxes[hub] = { x: width / 2 + (side - 0.5) * (span - fan.hubWidth), y: centre, width: fan.hubWidth, height: fan.hubHeight };
  });
  const [left, right] = hubs.map((hub) => boxes[hub]);
  const top = Math.min(boxes[sites[0]].y - 36, centre - fan.hubHeight);
  const port = Math.min(14, (fan.hubHeight - 20) / sites.length);
  return {
    boxes,
    bridge: { d: `M${left.x} ${centre}V${top + 24}q0 -24 24 -24H${right.x - 24}q24 0 24 24V${centre}`, middle: { x: width / 2, y: top } },
    spoke(side, site) {
      const hub = boxes[hubs[side]], box = boxes[site], inwards = side === 0 ? 1 : -1;
      const x0 = hub.x + (inwards * hub.width) / 2, y0 = centre + port * fromCentre(sites.indexOf(site));
      const x1 = box.x - (inwards * box.width) / 2, bend = x1 - inwards * 16, half = (x0 + bend) / 2;
      return { d: `M${x0} ${y0}C${half} ${y0} ${half} ${box.y} ${bend} ${box.y}H${x1}`, middle: { x: bend, y: box.y } };
    },
  };
}

/**
 * combOut puts the sites in columns. The links of the upper hub run down the left of each column, and
 * those of the lower hub up its right, so that none cross.
 * @type {(parts: Parts, width: number, height: number, rows: number, siteWidth: number) => Plan}
 */
function combOut({ hubs, sites }, width, height, rows, siteWidth) {
  const columns = Math.ceil(sites.length / rows), column = (width - comb.edge) / columns;
  const row = Math.min(44, (height - 2 * combEnd) / rows);
  const centre = (width + comb.edge) / 2, top = (height - rows * row) / 2;
  const boxWidth = Math.min(column - 2 * (comb.stub + comb.lane), siteWidth + 76);
  /** @type {Box[]} */
  const boxes = [];
  sites.forEach((site, i) => {
    const x = comb.edge + column * (Math.floor(i / rows) + 0.5);
    boxes[site] = { x, y: top + row * ((i % rows) + 0.5), width: boxWidth, height: Math.min(28, row - 4) };
  });
  const reach = height / 2 - top + comb.gap;
  hubs.forEach((hub, side) => {
    const y = height / 2 + (2 * side - 1) * (reach + comb.bus + comb.hubHeight / 2);
    boxes[hub] = { x: centre, y, width: Math.min(340, width - 3 * comb.edge), height: comb.hubHeight };
  });
  const [upper, lower] = hubs.map((hub) => boxes[hub]);
  return {
    boxes,
    bridge: { d: `M${centre} ${upper.y}H18q-10 0 -10 10V${lower.y - 10}q0 10 10 10H${centre}`, middle: { x: 8, y: height / 2 } },
    spoke(side, site) {
      const box = boxes[site], inwards = side === 0 ? 1 : -1, bus = height / 2 - inwards * reach;
      const end = box.x - (inwards * box.width) / 2, trunk = end - inwards * comb.stub;
      return {
        d: `M${centre} ${boxes[hubs[side]].y}V${bus}H${trunk}V${box.y - 8 * inwards}Q${trunk} ${box.y} ${trunk + 8 * inwards} ${box.y}H${end}`,
        middle: { x: end - 10 * inwards, y: box.y },
      };
    },
  };
}

// What a user does in the console. console_test.go starts it.

import assert from "node:assert/strict";
import axe from "axe-core";
import { chromium } from "playwright-core";
import { hubFleet, statusOf } from "./hubfleet.mjs";

const [executablePath, origin, scenario, pictures] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic", "--no-proxy-server"] });
const desktop = { width: 1280, height: 760 }, phone = { width: 390, height: 844 };
const page = await browser.newPage({ viewport: desktop });
page.setDefaultTimeout(60000);

const faults = [];
page.on("pageerror", (error) => faults.push(error.message));
page.on("console", (message) => message.text().includes("Content Security Policy") && faults.push(message.text()));
// "slim-cp console" gives a browser a file, which leads to loopback.
const own = origin.startsWith("file:") ? [origin, "http://127.0.0.1:"] : [origin];
page.on("request", (request) => (request.method() === "GET" && own.some((start) => request.url().startsWith(start))) || faults.push(request.url()));

let steps = 0;
const cause = (what) => console.log(`step ${++steps}: ${what}`);
const see = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor({ state: "attached" });
const open = (name) => page.getByRole("navigation").getByRole("link", { name }).click();
const count = async (selector, n) => {
  await page.locator(selector).nth(n - 1).waitFor({ state: "attached" });
  await page.locator(selector).nth(n).waitFor({ state: "detached" });
};
const follow = (name) => page.locator("main").getByRole("link", { name, exact: true }).first().click();
const press = (name) => page.getByRole("button", { name, exact: true }).click();
const turn = (name) => page.locator(".tabs").getByRole("button", { name }).click();
const visit = (view, query) => page.goto(`${origin}/console/#${view}?${new URLSearchParams(query)}`);
const titled = (text) => page.waitForFunction((title) => document.title === title, text);
const firstRow = (text) => see("tbody tr:first-child", text);
const timesShown = async (text) => (await page.locator("body").innerText()).split(text).length - 1;

// inspect checks the view in the dark, on a phone and in the light.
async function inspect(name) {
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
  for (const [look, colorScheme, size] of [["dark", "dark", desktop], ["phone", "light", phone], ["light", "light", desktop]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(size);
    const violations = await page.evaluate("axe.run({ resultTypes: ['violations'] }).then((result) => result.violations)");
    for (const { id, impact, nodes } of violations) faults.push(`${name}, ${look}: ${id} (${impact}): ${nodes[0].html}`);
    if (await page.evaluate("document.documentElement.scrollWidth > innerWidth")) faults.push(`${name}, ${look}: wider than the window`);
    if (pictures) await page.screenshot({ path: `${pictures}/${name}-${look}.png` });
  }
}

async function checkRepair() {
  cause("a replica's log is damaged");
  await see("#alert .waiting", /^cp-3: it has repaired itself.*raft.db is damaged.*Help: a replica has repaired itself$/);
  await see("main li", /^cp-3: it has repaired itself.*check its disk, then run "slim-cp cluster discard-set-aside"/);
  await see(".figures", "Failure tolerance1");
  await count("tbody tr", 3);
}

async function checkFailingSchedule() {
  cause("a replica cannot save its snapshots");
  await see("#alert .waiting", /cp-3 cannot save its snapshots: cluster.snapshots.path: not a directory.*Help: backups fail/);
  await see(".figures", /seconds? agofails at cp-3/);
  await see(".figures .waiting", "ago");
  assert.equal(await timesShown("not a directory"), 1);
  await page.waitForFunction(() => /^(?!converged).*backups fail · Cluster/.test(document.title));
}

async function small() {
  await page.goto(origin);
  await see(".figures", "Routes applied12 of 12");
  await count(".group.good", 3);
  await count(".gateway.good", 6);
  await see("#health", "fleet converged");
  await titled("converged · Map · slim-cp");
  cause("a node dies");
  await see(".group.waiting", "group-3: 1 of 2 nodes connected");

  // By keyboard alone: past the figures and the tools into the map, to another group, to one of its links.
  for (const key of ["Tab", "Enter", ...Array(9).fill("Tab"), "ArrowLeft"]) await page.keyboard.press(key);
  await see(".side", /group-3\/node-2\s*departed/);
  await see(".figures", "5 of 61 departed");
  await count(".side [href^='#/link']", 2);
  await inspect("map");
  for (const key of ["/", ...Array(4).fill("Tab"), "Enter"]) await page.keyboard.press(key);
  await see("h1", "group-3 – group-1");
  await see("main", "It works");
  await open("Explain");
  await page.getByLabel("Name").fill("org/none/app");
  await page.getByLabel("From group").fill("group-1");
  await page.keyboard.press("Enter");
  await see("main", "It does not work");
  await inspect("explain");

  for (const [view, rows] of [["Groups", 3], ["Nodes", 6], ["Links", 3], ["Routes", 10], ["Names", 5]]) {
    await open(view);
    await see("h1", view);
    await count("tbody tr", rows);
    await inspect(view.toLowerCase());
  }
  cause("a node announces a hostile name");
  await see("td", "<img src=x>/\\u202e/app");
  await page.getByRole("searchbox").fill("group-2 app-1");
  await count("tbody tr", 1);
  await page.locator("tbody a").first().click();
  await turn("Routes");
  await count("tbody tr", 2);
  await page.locator("tbody [href^='#/link']").first().click();
  await see("main", "It works");

  await open("Cluster");
  await see(".figures", "Failure tolerance1");
  await see(".figures", /Last snapshot\d+ seconds? agoLast uploadno bucketCertificate expiresno TLS/);
  await checkRepair();
  await checkFailingSchedule();
  cause("the leader dies");
  await see(".figures", /Leadercp-[23]Failure tolerance0/);
  await see("tr", /cp-1.*unreachable.*Help: a replica is down/);
  await see(".figures", "Last uploadunknownno answer from cp-1");
  await page.waitForFunction(() => /^(?!converged).*cp-1 unreachable.* · Cluster/.test(document.title));
  await inspect("cluster");
  await open("Events");
  await see("tr", /cp-[23] leads in term/);
  await see("tr", /replica\s*cp-1\s*failed/);
  await inspect("events");
  cause("the quorum is lost");
  await see("#alert", "no leader");
  await titled("quorum lost · Events · slim-cp");
  await page.locator("#alert").getByRole("link", { name: "Help: the quorum is lost" }).click();
  await see(".manual h2", "The quorum is lost");
  await inspect("no-quorum");
  await open("Map");
  await count(".group", 3);
  await see(".figures", "Fleetunknownquorum lost");
  await page.setViewportSize(phone);
  await open("Events");
  await see(".count", "events");
  await page.mouse.wheel(0, 2000);
  await page.waitForFunction(() => scrollY > 500 && document.querySelector("#alert").getBoundingClientRect().top === 0);
  await open("Map");
  cause("this replica dies");
  await see("#alert", "The replica does not answer");
  await titled("no answer · Map · slim-cp");
  cause("it starts alone");
  await titled("quorum lost · Map · slim-cp");
  await page.addInitScript(() => new MutationObserver(() => {
    if (/converged|No node has|none yet/.test(document.title + document.body?.innerText)) throw new Error("a state is shown that the replica does not have");
  }).observe(document, { subtree: true, childList: true, characterData: true }));
  await page.reload();
  await see(".figures", "Fleetunknownquorum lost");
  await open("Cluster");
  await see(".figures", "Leadernone");
}

async function large() {
  const begun = Date.now();
  await page.goto(origin);
  await count(".group", 300);
  await page.evaluate("new Promise((drawn) => requestAnimationFrame(() => setTimeout(drawn)))");
  console.log(`the map of 300 groups was drawn after ${Date.now() - begun} ms`);
  cause("a group and a node die");
  await see(".group.bad", "group-42:");
  await see(".label", "group-118");
  await see(".side", "group-42");
  await inspect("large");
  const closest = await page.locator(".group.good circle").evaluateAll((all) => {
    const dots = all.map((dot) => [dot.cx, dot.cy, dot.r].map((length) => length.baseVal.value));
    return Math.min(...dots.flatMap(([x, y, r], i) => dots.slice(0, i).map(([u, v]) => Math.hypot(x - u, y - v) / r)));
  });
  assert.ok(closest > 1.4, `two groups are only ${closest} radii apart`);
  await page.getByLabel("Find a group").fill("group-77");
  await see(".side", "group-77/node-7");
  await open("Nodes");
  await see(".count", "2,100 nodes");
  await firstRow("group-42/node-1");
  await press("Node");
  await firstRow("group-1/node-1");
  await see("tbody tr:nth-child(8)", "group-2/node-1");
  await press("Next");
  await see(".pager", "51–100 of 2,100");
  await page.reload();
  await firstRow("group-8/node-2");
  await page.locator("tbody tr:last-child a").first().click();
  await see("h1", "group-15/node-2");
  await page.goBack();
  await page.waitForFunction(() => scrollY > 800);
  await press("Last");
  await see("tbody tr:last-child", "group-300/node-7");
  await press("Node");
  await firstRow("group-300/node-7");
  await page.locator(".chip", { hasText: "departed 8" }).click();
  await see(".count", "8 of 2,100 nodes");
}

async function askWhoServes(group) {
  await page.getByLabel("Who serves a group?").fill(group);
  await page.keyboard.press("Enter");
}

async function checkUnknownCaller() {
  await askWhoServes("gruop-4");
  await see("main", "Group not foundDid you mean group-4?");
  assert.equal(await timesShown("group forget"), 0);
  await follow("group-4");
  await see("main", "sessions from group group-4 are served by group group-1");
}

async function checkBlankCaller() {
  await askWhoServes(" ");
  assert.equal(await timesShown("sessions from group"), 0);
}

async function checkBadQuestions() {
  await visit("explain", { a: "group-1", b: "tokyo" });
  await see("main", "Group not foundThis replica knows no group tokyo.");
  await visit("explain", { name: "acme", group: "group-1" });
  await see("main", "accepted are C0/C1/C2");
}

async function checkRequiredServices() {
  await see("tr", /^acme\/internal\/dbenforcedgroup-1no group110$/);
  await see("tr", /^acme\/pay\/apias acme\/pay\/\*as acme\/pay\/\*2$/);
  await follow("acme/pay/api");
  await see(".count", /^1 of \d+ names$/);
  await page.locator("tbody a").first().click();
  await see(".facts", "Min. instances2");
  await open("Rules");
}

async function checkHelpForRules() {
  const help = page.locator("[data-key=REASON_RULES_UNPROTECTED] .note a");
  assert.equal(await help.textContent(), "Help: a rule protects nothing");
  await help.click();
  await see(".manual h2", "A rule protects nothing");
  await page.goBack();
}

async function pages() {
  await page.goto(origin);
  await see(".side", "name refused");
  await see(".figures", /\d warnings/);
  await inspect("refusals");
  await checkHelpForRules();
  await page.locator(".side [href^='#/name']", { hasText: "acme/pay/api" }).first().click();
  await see(".figures", "Refused1Ruleacme/pay/*");
  await firstRow(/group-3\/node-1\s*refused/);
  await checkUnknownCaller();
  await checkBlankCaller();
  await askWhoServes("group-4 ");
  await see("main", "sessions from group group-4 are served by group group-1");
  await turn("Events");
  await page.reload();
  await see("main", "sessions from group group-4 are served by group group-1");
  await open("Groups");
  await see(".count", "4 groups");
  await page.goBack();
  await see("main", "sessions from group group-4 are served by group group-1");
  await turn("Instances");
  await inspect("name");
  await follow("acme/pay/*");
  await count("tbody tr", 1);
  await open("Rules");
  await checkRequiredServices();
  await count("tbody tr", 4);
  await firstRow(/acme\/pay\/\*enforcedgroup-1, group-2every groupnearest11/);
  await inspect("rules");
  await follow("acme/pay/*");
  await see(".count", /^1 name$/);
  await open("Names");
  await firstRow(/partly refused/);
  await inspect("names-refused");

  await open("Segments");
  await count("tbody tr", 2);
  await inspect("segments");
  await follow("west");
  await count("tbody tr", 2);
  await follow("group-1 – group-3");
  await see("main", /the link was (not )?lost/);
  await firstRow("applied");
  await inspect("link");
  await follow("group-1");
  await see("h1", /^group-1$/);
  await see("tr", /group-1\/node-2\s*connected drained/);
  await inspect("group");
  for (const [tab, text] of [["Links", "3 links"], ["Names", "5 names"], ["Routes", /\d routes/], ["Segments", "2 segments"], ["Events", /\d events/]]) {
    await turn(tab);
    await see(".count", text);
  }
  await follow("group-1/node-2");
  await see("h2", "Drained since");
  assert.ok(!(await colouredAsFaults()).includes("drained"), "the tag of a drain has the colour of a fault");
  await inspect("drained");
  await visit("node", { node: "group-1/node-1" });
  await count("tbody tr", 3);
  await inspect("node");

  await turn("Names");
  await page.locator("tbody a", { hasText: "<img src=x>" }).click();
  await see("h1", "<img src=x>/\\u202e\\u001b/a?b#c&d");
  await firstRow("group-1/node-1");
  assert.match(await page.title(), /(^| · )<img src=x>\/\\u202e/);
  await visit("node", { node: "<img src=x>\u0007" });
  await see("main", "knows no node <img src=x>\\u0007");
  assert.equal(await page.locator("main img").count(), 0);

  for (const [view, query, nearest, heading] of [
    ["node", { node: "group-1/nod-1" }, "group-1/node-1"], ["name", { name: "acme/pay/apo" }, "acme/pay/api"],
    ["link", { a: "group-1", b: "gruop-2" }, "group-2", "group-1 – group-2"], ["group", { group: "Group-4" }, "group-4"],
  ]) {
    await visit(view, query);
    await see("main", `not foundDid you mean ${nearest}?`);
    if (view === "node") await inspect("not-found");
    await follow(nearest);
    await see("h1", heading ?? nearest);
    await see(".figures");
  }
  await open("Audit");
  await firstRow(/drain.*group-1\/node-2.*done/);
  await inspect("audit");
  await visit("explain", { name: "org/group-3/app-1", group: "group-4", caller: "org/group-4/app-1" });
  await see(".way", "group-4worksgroup-1worksgroup-3");
  await see("main", "the way back, from group group-3");
  await inspect("explain-way");
  await checkBadQuestions();
  await visit("link", { a: "group-2", b: "group-3" });
  await see(".figures", "Statenot linked");
  cause("a site dies");
  await open("Map");
  await see(".side", "group group-4 is down: 2 nodes, 1 link, 2 names");
  await inspect("site-down");
  await visit("name", { name: "org/group-4/app-1" });
  await see("main", /Nobody serves this nameIt was lost with the node group-4/);
}

async function mesh() {
  await page.goto(origin);
  await see(".figures", "780 of 780");
  await count(".rows text", 40);
  cause("a group dies, and a node of another");
  await see(".rows .bad", "group-17");
  await see(".figures", /messages are lost.*77 of 80.*741 of 780/);
  await see(".side", /group group-17 is down: 2 nodes, 39 links, 1 name; no node has been connected since \d\d:\d\d:\d\d \(/);
  await count(".side h2", 2);
  await see(".cell.bad");
  await inspect("mesh");
  await press("Zoom in");
  await press("Zoom in");
  await inspect("mesh-zoom");
  await press("Graph");
  await count(".group", 40);
  await press("Matrix");
  await page.locator(".rows text", { hasText: "group-10" }).click();
  await see(".side h2", "group-10");
  await page.locator(".cells").focus();
  for (const key of ["ArrowDown", "ArrowRight", "ArrowRight"]) await page.keyboard.press(key);
  await see(".legend", "group-2 – group-3: working");
  const { width, height } = await page.locator(".cells").boundingBox();
  await page.locator(".cells").click({ position: { x: (16.5 * width) / 40, y: (9.5 * height) / 40 } });
  await see("h1", "group-10 – group-17");
  await see("main", "It does not work");
  await inspect("link-missing");
  await follow("group-17");
  await see(".causes");
  await inspect("group-down");
  await open("Links");
  await see(".count", "780 links");
  await see(".chip", "pending 39");
  await inspect("mesh-links");
}

async function star() {
  await page.goto(origin);
  await count(".group", 300);
  await see(".side", /single point of failure.*the loss of node group-1\/node-1 would separate/s);
  await see(".figures", /converged\s*Nodes/);
  cause("a group dies");
  await see(".group.bad", "group-42:");
  await inspect("star");
  const labels = await page.locator(".label").count();
  for (let i = 0; i < 3; i++) await press("Zoom in");
  assert.ok((await page.locator(".label").count()) > 100 + labels, "zoom shows no more labels");
  const scrolled = () => page.locator(".canvas").evaluate((canvas) => canvas.scrollLeft), before = await scrolled();
  await page.mouse.move(600, 400);
  await page.mouse.down();
  await page.mouse.move(500, 400, { steps: 4 });
  await page.mouse.up();
  assert.equal(Math.round((await scrolled()) - before), 100);
  await inspect("star-zoom");
  await press("338%");
  assert.equal(await page.locator(".label").count(), labels);
  await visit("group", { group: "group-1", tab: "links" });
  await see(".pager", "1–50 of 299");
  await inspect("hub");
}

const allIsWell = "Every node holds what it should";

async function checkFailback() {
  await see("tr", /moved\s*partly from group-2 back to group-1/);
  await see("tr", /moved\s*from group-2 back to group-1/);
}

async function hubs() {
  await page.goto(origin);
  await see(".hub", /group-1\s*carries messages\s*traffic unknown/);
  await see(".hub", /group-2\s*spare/);
  await see(".side", allIsWell);
  cause("the first hub is drained");
  await see(".hub", /group-1\s*drained\s*traffic unknown/);
  await see(".hub", /group-2\s*carries messages/);
  cause("the drained hub dies");
  await see(".hub", /group-1\s*down/);
  await see(".side", "messages go around it");
  await see(".figures", /Fleetdegraded/);
  assert.equal(await page.locator(".figures .good").count(), 0);
  assert.ok(!(await page.locator(".side").innerText()).includes(allIsWell));
  await inspect("hub-down");
  await open("Groups");
  await see("tr", /group-1\s*down/);
  await see("#health", "fleet degraded");
  await titled("degraded · Groups · slim-cp");
  await open("Events");
  await see("tr", /routes\s*moved\s*from group-1 to group-2/);
  await checkFailback();
  await open("Map");
  await follow("Help: a hub is down");
  await see(".manual h2", "A hub is down");
  await see(".manual tr", "messages go around itNothing is lost");
  await inspect("help");
  await follow("as at any site");
  await see(".manual h2", "A site is down or cut off");
  await see(".manual p", "see planned downtime (docs/operate.md#planned-downtime-of-a-site)");
  await follow("All sections");
  await follow("One agent does not reach another agent");
  await see(".manual pre", "slim-cp explain route demo/chat/pong berlin");
  await inspect("help-command");
  await visit("help", { section: "<img src=x>" });
  await see(".manual", "knows no section <img src=x>");
  await visit("link", { a: "group-3", b: "group-2" });
  await see(".facts", "Trafficunknown");
  await open("Links");
  await see("[data-label=Traffic]", "unknown");
  await open("Map");
  await see(".figures", /Fleetdegraded.*1 departed/);
  cause("an operator gives the hub up");
  await see(".figures", /FleetconvergedNodes connected4 of 4/);
}

// colouredAsFaults returns the texts that are amber or red.
const colouredAsFaults = () => page.locator("main").evaluate((main) => {
  const probe = main.appendChild(document.createElement("span"));
  const colours = ["--waiting", "--bad"].map((name) => {
    probe.style.color = `var(${name})`;
    return getComputedStyle(probe).color;
  });
  probe.remove();
  return [...main.querySelectorAll("*")].filter((element) => colours.includes(getComputedStyle(element).color)).map((element) => element.textContent);
});

async function sidecars() {
  const version = process.env.VERSION;
  await page.goto(`${origin}/console/#/nodes`);
  await count("tbody .good", 4);
  await page.locator("[data-label=Sidecar]", { hasText: version }).nth(3).waitFor();
  assert.deepEqual(await colouredAsFaults(), []);
  await inspect("sidecars");
  await follow("group-1/node-1");
  await see(".facts", `Sidecarversion ${version}`);
  assert.deepEqual(await colouredAsFaults(), []);
  await visit("map", { group: "group-2" });
  await see(".side", `sidecar ${version}`);
  await open("Cluster");
  await see(".figures", "Certificate expiresnever");
}

// overlaps returns the texts of the map that cover another, or that leave their card or the picture.
const overlaps = () => page.locator(".canvas svg").evaluate((picture) => {
  const within = (a, b) => a.left >= b.left && a.right <= b.right && a.top >= b.top && a.bottom <= b.bottom;
  const meet = (a, b) => a.left < b.right && b.left < a.right && a.top + 2 < b.bottom && b.top + 2 < a.bottom;
  const texts = [...picture.querySelectorAll("text")].filter((text) => text.textContent), boxes = texts.map((text) => text.getBoundingClientRect());
  return texts.filter((text, i) => boxes.slice(0, i).some((other) => meet(boxes[i], other)) ||
    [text.parentNode.querySelector("rect"), picture.parentNode].some((frame) => !within(boxes[i], frame.getBoundingClientRect())),
  ).map((text) => text.textContent);
});

async function checkFailingUploads(replicas) {
  for (const { snapshots } of replicas) snapshots.upload = { url: "s3://backups/prod", ageMs: "180000", problem: "AccessDenied: <b>no</b>" };
  await see("#alert .waiting", /^cp-1, cp-2 and cp-10 cannot upload their snapshots: AccessDenied: <b>no<\/b>. Help: backups fail$/);
  await see(".figures", "Last upload3 minutes agofails at cp-1, cp-2 and cp-10");
  assert.equal(await timesShown("AccessDenied"), 1);
  await page.waitForFunction(() => /^(?!converged).*backups fail · Cluster/.test(document.title));
  replicas[2].snapshots.upload.problem = "NoSuchBucket";
  await see("#alert", /cp-1 and cp-10 cannot upload their snapshots: AccessDenied.* cp-2 cannot upload its snapshots: NoSuchBucket/);
}

async function traffic() {
  let fleet = hubFleet(12, ["carries", "spare"]);
  await page.route("**/api/map?*", (route) => route.fulfill({ json: fleet }));
  await page.route("**/api/status?*", (route) => route.fulfill({ json: statusOf(fleet) }));
  const wire = (hasText) => page.locator(".wire", { hasText }).locator(".line");
  const width = async (name) => Number(await wire(name).getAttribute("stroke-width"));
  await page.goto(origin);
  await see(".hub", /hub-a\s*carries messages\s*in 1.86 MB\/s\s*out 1.86 MB\/s/);
  await see(".wire", /hub-a → athens: 502 msg\/s, 602 kB\/s\s*athens → hub-a: 110 msg\/s, 132 kB\/s/);
  assert.ok((await width("hub-a – athens")) > 2 * (await width("hub-a – prague")), "a busy link is not wider");
  const [left, right] = await Promise.all(["hub-a – rome", "hub-b – rome"].map((name) => wire(name).boundingBox()));
  assert.ok(left.x + left.width < right.x, "the two links of a site cannot be told apart");
  await inspect("hubs");

  // New figures must not take the keyboard, or the element under the pointer, away.
  await page.locator("[data-name=rome]").focus();
  const held = await page.locator("[data-name=rome]").elementHandle();
  fleet = hubFleet(12, ["carries", "spare"], { stall: true });
  await see(".site.stalled", "rome");
  await see(".site.waits", "berlin");
  await count(".stop", 2);
  await see(".side", "does not take its messages");
  assert.ok(await held.evaluate((site) => site === document.activeElement));
  await page.keyboard.press("ArrowUp");
  await see(".site[aria-current=true]", "prague");
  await page.keyboard.press("Escape");
  await inspect("stall");

  fleet = hubFleet(50, ["drained carries", "down"], { counted: false });
  fleet.groups[2].name = "<img src=x>\u202e";
  fleet.groups[3].name = `${"a-very-long-name-".repeat(4)}17`;
  await count(".site", 50);
  await see(".hub", /hub-a\s*drained, still carries\s*traffic unknown/);
  await see(".site title", "<img src=x>\\u202e");
  await see(".site .name", /^a-very.*….*-17$/);
  assert.doesNotMatch(await page.locator(".map").textContent(), /B\/s|msg\/s/);
  for (const size of [phone, desktop]) {
    await page.setViewportSize(size);
    await page.waitForFunction(() => document.querySelector(".canvas svg").width.baseVal.value === document.querySelector(".canvas").offsetWidth);
    assert.deepEqual(await overlaps(), []);
  }

  // People paste a command, so it keeps the times and ids that a sentence abbreviates.
  const service = "a/b/c/0198c0de-0000-7000-8000-000000000001", now = `${new Date().toISOString().slice(0, 19)}Z`;
  const command = `slim-cp node undrain '${service} ${now} '\\"'<img src=x>'`;
  const withCommand = (route) => {
    const status = statusOf(fleet);
    status.mentions[service] = { view: "name", name: "a/b/c" };
    status.answer.causes[0].findings[0].remedy = `since ${now}, "${command}" ends the hold of ${service}`;
    return route.fulfill({ json: status });
  };
  await page.route("**/api/status?*", withCommand);
  await see(".findings p", `Fix: since ${now.slice(11, 19)}, "${command}" ends the hold of a/b/c/0198c0de…`);
  assert.equal(await page.locator(".findings code").textContent(), command);
  await page.unroute("**/api/status?*", withCommand);

  fleet = hubFleet(5, ["aside", "carries", "spare"], { stall: true });
  for (const words of ["stepped aside", "carries messages", "spare", "waits"]) await see(".label", words);

  const flows = [{ messages: 0.5, bytes: 999_900, congestion: "stalled", waiting: 32e6, wait: 70, dropped: 9 }, { messages: 0, bytes: 0 }];
  await page.route("**/api/link?*", (route) => route.fulfill({ json: { state: "APPLIED", id: "1", traffic: flows } }));
  await page.route("**/api/links?*", (route) => route.fulfill({ json: { rows: [{ a: "hub-a", b: "rome", state: "APPLIED", traffic: flows }], all: 1, total: 1 } }));
  await open("Links");
  await see("td", "to rome 0.5 msg/s, 1 MB/s stalled 32 MB waiting for 70 s, 9 droppedto hub-a 0 msg/s, 0 B/s");
  await follow("hub-a – rome");
  await see(".facts", "hub-a → rome0.5 msg/s, 1 MB/s stalled 32 MB waiting for 70 s, 9 droppedrome → hub-a0 msg/s, 0 B/s");

  const replica = (name, days, needsRenewal) => ({
    replicaId: `${name}-bffb2f77`, name, role: "REPLICA_ROLE_VOTER", healthy: true, health: "healthy", problem: "", snapshots: { ageMs: String(days * 3600_000) },
    firstCertificate: { listener: "cluster", subject: `CN=${name}`, needsRenewal, notAfterUnixSeconds: String(Math.round(Date.now() / 1000) + days * 86400 + 3600) },
  });
  const cluster = { replicaId: "cp-1-bffb2f77", leaderId: "cp-1-bffb2f77", replicas: [replica("cp-1", 90), replica("cp-10", 90), replica("cp-2", 9, true)], notes: ["cp-2-bffb2f77: renew it"] };
  await page.route("**/api/cluster?*", (route) => route.fulfill({ json: cluster }));
  await open("Cluster");
  await see(".figures", "Last snapshot9 hours agoLast uploadno bucketCertificate expiresin 9 daysCN=cp-2, listener cluster of cp-2");
  await see("li", /^cp-2: renew it$/);
  assert.deepEqual(await colouredAsFaults(), ["in 9 days"]);
  cluster.findings = [{
    reason: "REASON_REPLICA_REPAIRED", subject: { name: "cp-2-bffb2f77" },
    cause: "cp-2-bffb2f77: it has repaired itself; its old files are in set-aside-1 (raft.db is damaged)",
  }];
  await see("#alert .waiting", /^cp-2: it has repaired itself.*raft.db is damaged.*Help: a replica has repaired itself$/);
  await page.locator("#alert").getByRole("link", { name: "Help: a replica has repaired itself" }).click();
  await see(".manual h2", "A replica has repaired itself");
  await open("Cluster");
  cluster.findings = [];
  await page.locator("#alert").getByText("has repaired itself").first().waitFor({ state: "detached" });
  cluster.replicas[0].snapshots.upload = { url: "s3://backups/prod", ageMs: "180000", problem: "" };
  await see(".figures", "Last upload3 minutes agoto s3://backups/prod");
  await checkFailingUploads(cluster.replicas);
  cluster.replicas[0].firstCertificate.notAfterUnixSeconds = "0";
  await see(".figures .bad", "not valid");
  assert.deepEqual(await page.locator("[data-label=Replica]").allInnerTexts(), ["cp-1", "cp-2", "cp-10"]);

  // The title of a tab in the background follows the fleet too.
  await page.evaluate(() => Object.defineProperty(document, "hidden", { value: true, configurable: true }));
  fleet = hubFleet(5, ["down", "carries"]);
  await titled("degraded · backups fail · Cluster · slim-cp");
  await page.evaluate(() => delete document.hidden);

  // A replica without power refuses no request, so the bar must not wait for the request's timeout of 15 s.
  let answer;
  const answered = new Promise((resolve) => { answer = resolve; });
  await page.route("**/api/cluster?*", (route) => answered.then(() => route.fulfill({ json: cluster })));
  await see("#alert", "has not answered for");
  answer();
  await page.locator("#alert .bad").waitFor({ state: "detached" });
}

async function token() {
  await page.goto(origin);
  await see("dialog[open]");
  await inspect("token");
  for (const [text, answer] of [["wrong", /refused: (?!this listener requires)/], [process.env.TOKEN, "not a member"]]) {
    await page.getByLabel("Token").fill(text);
    await page.keyboard.press("Enter");
    await see("#alert", answer);
  }
  await page.reload();
  await see("main", "cannot tell what there is: no cluster");
  await open("Audit");
  await see("main", 'requires the role operator, and "ada" has the role reader');
  await inspect("audit-refused");
  await press("Use another token");
  await page.getByLabel("Token", { exact: true }).fill(process.env.OPERATOR_TOKEN);
  await page.keyboard.press("Enter");
  await see(".sheet", "cannot tell what there is");
}

// The bar that the last answer has caused must go too, since nobody knows whether it is still true.
async function checkSteadyError() {
  await see("#alert", "Not all replicas are healthy");
  cause("all replicas die");
  const refused = /^no replica serves the console: 127.0.0.11:[^;]*refused; 127.0.0.12:[^;]*refused; 127.0.0.13:[^;]*refused$/;
  await titled("no answer · Map · slim-cp");
  await see("#alert", refused);
  for (let answers = 0; answers < 6; answers++) {
    await page.waitForResponse("**/api/*");
    assert.match(await page.locator("#alert").textContent(), refused);
  }
}

async function proxied() {
  await page.goto(origin, { waitUntil: "commit" });
  await count(".group.good", 4);
  await see(".figures", "8 of 8");
  await inspect("proxied");
  await open("Cluster");
  await see(".figures", "Failure tolerance1");
  await see(".figures", /Last snapshot.*Certificate expiresin \d+ (days|years)CN=.* of .*, until \d{4}-/);
  await inspect("certificate");
  cause("the replica that is asked freezes");
  await see(".figures", "Failure tolerance0");
  await open("Audit");
  await see("h1", "Audit");
  await open("Map");
  await page.reload();
  await count(".group.good", 4);
  cause("another one dies");
  await titled("quorum lost · Map · slim-cp");
  await see(".figures", "Fleetunknown");
  cause("the first one thaws");
  await page.locator("#alert .bad").waitFor({ state: "detached" });
  await checkSteadyError();
  cause("the command ends");
  await see("#alert", "“slim-cp console” has ended");
}

async function checkEmptyRules() {
  await visit("rules", {});
  await see(".sheet", "There are no rules: every group may announce every name.");
  assert.equal(await timesShown("There are no rules"), 1);
}

// No answer comes after this, so it ends a scenario.
async function checkLoading() {
  await page.route("**/api/*", () => {});
  for (const [view, heading, query] of [
    ["audit", "Audit"], ["events", "Events"], ["name", "a/b/c", { name: "a/b/c" }], ["cluster", "Cluster"], ["help", "Help"],
    ["explain", "Explain", { a: "g", b: "h" }],
  ]) {
    await visit(view, query);
    await see("h1", heading);
    assert.equal(await timesShown("Loading…"), 1, `the view ${view} does not say that it is loading`);
  }
}

// Here the browser has its own answers, and each differs from the one before.
async function refreshes() {
  let asked = 0, refuses = false;
  const prefix = "production-europe-west-factory-";
  const fleet = { traffic: {}, groups: Array.from({ length: 60 }, (_, i) => ({ name: `acme-${["eu", "us"][i % 2]}-${prefix}${i >> 1}-floor-and-gate`, health: 0, nodes: 1, connected: 1 })) };
  fleet.pairs = fleet.groups.flatMap((_, a) => fleet.groups.slice(0, a).map((_, b) => [a, b, 0, 0, 0]));
  await page.route("**/api/map?*", (route) => route.fulfill({ json: fleet }));
  await page.route("**/api/nodes?*", (route) => route.fulfill(refuses ? { status: 400, body: "not now" } : { json: {
    all: 3, total: 3, // The rows go round, so each changes its place.
    rows: [++asked, asked + 1, asked + 2].map((i) => ({ node: `g/n${i % 3}`, group: "g", state: "CONNECTED", links: String(asked), names: "0" })),
  } }));
  const refreshed = async () => { for (const until = asked + 2; asked < until;) await page.waitForResponse("**/api/nodes?*"); };
  await checkEmptyRules();
  await visit("nodes", {});
  const target = page.getByRole("link", { name: "g/n1" });
  await target.focus();
  await target.evaluate((link) => getSelection().selectAllChildren(link));
  await refreshed();
  assert.deepEqual(await page.evaluate(() => [document.activeElement.textContent, String(getSelection())]), ["g/n1", "g/n1"]);
  await page.keyboard.press("Tab");
  await refreshed();
  assert.equal(await page.evaluate(() => document.activeElement.closest("tr").cells[0].textContent + document.activeElement.textContent), "g/n1g");

  refuses = true;
  await see("#alert", "not now");
  refuses = false;
  await page.locator("#alert p").waitFor({ state: "detached" });

  await page.getByRole("button", { name: "Group", exact: true }).hover();
  await page.mouse.down();
  await refreshed();
  await page.mouse.up();
  await see("[aria-sort=ascending]", "Group");

  // A status that fails or hangs is not converged, although the cluster answers.
  for (const answer of [(route) => route.fulfill({ status: 503, body: "busy" }), () => {}]) {
    await titled("converged · Nodes · slim-cp");
    await page.route("**/api/status?*", answer);
    await titled("no answer · Nodes · slim-cp");
    await see("#fleet-health", "unknown");
    await page.unroute("**/api/status?*");
  }

  await open("Map");
  await press("Zoom in");
  await count(".rows text", 60);
  assert.equal(new Set(await page.locator(".rows text").allTextContents()).size, 60);
  await press("150%");
  await page.setViewportSize(phone);
  await page.locator(".rows text").first().click();
  await page.waitForFunction(() => document.querySelector(".details h2")?.getBoundingClientRect().bottom < innerHeight);
  await checkLoading();
}

try {
  await { small, pages, mesh, star, large, hubs, sidecars, traffic, token, proxied, refreshes }[scenario]();
} catch (error) {
  faults.push((await page.locator("body").innerText()).replace(/\s+/g, " "), error.stack);
}
await browser.close();
assert.deepEqual(faults, []);

// What a user does in the console. console_test.go starts it.

import assert from "node:assert/strict";
import axe from "axe-core";
import { chromium } from "playwright-core";

const [executablePath, origin, scenario, pictures] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic", "--no-proxy-server"] });
const desktop = { width: 1280, height: 760 }, phone = { width: 390, height: 844 };
const page = await browser.newPage({ viewport: desktop });
page.setDefaultTimeout(60000);

const faults = [];
page.on("pageerror", (error) => faults.push(error.message));
page.on("console", (message) => message.text().includes("Content Security Policy") && faults.push(message.text()));
page.on("request", (request) => (request.method() === "GET" && request.url().startsWith(origin)) || faults.push(request.url()));

let steps = 0;
const cause = (what) => console.log(`step ${++steps}: ${what}`);
const see = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor({ state: "attached" });
const open = (name) => page.getByRole("navigation").getByRole("link", { name }).click();
const count = async (selector, n) => {
  await page.locator(selector).nth(n - 1).waitFor({ state: "attached" });
  await page.locator(selector).nth(n).waitFor({ state: "detached" });
};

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

async function small() {
  await page.goto(origin);
  await see(".figures", "Routes applied12 of 12");
  await count(".group.good", 3);
  await count(".gateway.good", 6);
  cause("a node dies");
  await see(".group.waiting", "group-3: 1 of 2 nodes connected");

  // By keyboard alone: past the tabs into the map, to another group, to one of its links.
  for (let i = 0; i < 9; i++) await page.keyboard.press("Tab");
  await page.keyboard.press("ArrowLeft");
  await see(".side", /group-3\/node-2\s*departed/);
  await count(".side a", 2);
  await inspect("map");
  for (const key of ["/", "Tab", "Enter"]) await page.keyboard.press(key);
  await see("main", "It works");
  await inspect("explain");
  await page.getByLabel("Name").fill("org/none/app");
  await page.getByLabel("From group").fill("group-1");
  await page.keyboard.press("Enter");
  await see("main", "It does not work");

  for (const [view, rows] of [["Nodes", 6], ["Links", 3], ["Routes", 10], ["Names", 5]]) {
    await open(view);
    await see("h1", view);
    await count("tbody tr", rows);
    await inspect(view.toLowerCase());
  }
  cause("a node announces a hostile name");
  await see("td", "<img src=x>/\\u202e/app");
  await page.getByRole("searchbox").fill("group-2 app-1");
  await count("tbody tr", 1);
  await page.locator("tbody a").click();
  await count("tbody tr", 2);
  await page.locator("tbody a").first().click();
  await see("main", "It works");

  await open("Cluster");
  await see(".figures", "Failure tolerance1");
  cause("the leader dies");
  await see(".figures", /Leadercp-[23]Failure tolerance0/);
  await see("tr", /cp-1.*unhealthy/);
  await inspect("cluster");
  await open("Events");
  await see("tr", /cp-[23] leads in term/);
  await inspect("events");
  cause("the quorum is lost");
  await see("#alert", "no leader");
  await open("Map");
  await count(".group", 3);
  cause("this replica dies");
  await see("#alert", "does not answer");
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
  await see("main", "The first 200");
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
  await see("main", "No node has registered");
}

try {
  await { small, large, token }[scenario]();
} catch (error) {
  faults.push(error.stack, await page.locator("body").innerText());
}
await browser.close();
assert.deepEqual(faults, []);

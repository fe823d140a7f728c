// The map of `tidegate dev mesh`: each of its faults, and how the picture looks at its limits. The tests run in order.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { assertAccessible, assertTablesFit, DESKTOP, json, launch, open, PHONE } from "./browser.mjs";
import { freePorts, Sandbox, waitFor } from "./processes.mjs";

const sandbox = new Sandbox();
let browser, page, url;

const box = (name) => page.locator(`.map li[data-name="${name}"]`);
const clients = async () => Object.fromEntries((await json(page, `${url}/map`)).demo.clients.map((group) => [group.name, group]));

/** Presses a button of the demo. Then nothing reloads the page. */
async function cause(label, target) {
  await page.getByRole("combobox", { name: label }).selectOption(target);
  await page.getByRole("button", { name: label }).click();
  await page.getByRole("button", { name: /^Repair/ }).waitFor();
}

async function repair() {
  await page.getByRole("button", { name: /^Repair/ }).click();
  await page.getByRole("button", { name: /^Repair/ }).waitFor({ state: "detached" });
}

async function assertNothingFailed() {
  for (const group of Object.values(await clients())) assert.ok(group.served > 0 && group.failed === 0, JSON.stringify(group));
}

/** What makes a picture unreadable: text that is small, cut or overlapping, and lines that are crowded or miss their boxes. */
function flaws() {
  const rectangle = (element) => element.getBoundingClientRect();
  const found = document.documentElement.scrollWidth > innerWidth ? ["the page is too wide"] : [];
  for (const text of document.querySelectorAll(".map li a > span, .map text")) {
    if (Number.parseFloat(getComputedStyle(text).fontSize) < 11) found.push(`small: ${text.textContent}`);
  }
  for (const name of document.querySelectorAll(".map li a:first-child > span, .map li a > span:last-child:not(:has(.marks))")) {
    if (name.scrollWidth > name.clientWidth + 1) found.push(`cut: ${name.textContent}`);
  }
  const labels = [...document.querySelectorAll(".map text, .map li")];
  const overlap = (a, b) => a.left < b.right - 1 && b.left < a.right - 1 && a.top < b.bottom - 1 && b.top < a.bottom - 1;
  for (const [at, one] of labels.entries()) {
    const other = labels.slice(at + 1).find((other) => overlap(rectangle(one), rectangle(other)));
    if (other) found.push(`overlap: ${one.textContent} and ${other.textContent}`);
  }
  if (innerWidth > 1000 && rectangle(document.querySelector(".routes")).width < 80) found.push("the routes are crowded");
  const rows = [...document.querySelectorAll("[aria-label=Providers] a:not(:first-child)")];
  for (const [at, path] of [...document.querySelectorAll(".routes path")].entries()) {
    const end = path.getPointAtLength(path.getTotalLength()).matrixTransform(path.getScreenCTM());
    const { top, bottom, left } = rectangle(rows[at]);
    if (Math.abs(end.y - (top + bottom) / 2) > 1.5 || Math.abs(end.x - left) > 2.5) found.push(`misses: ${rows[at].title}`);
  }
  return found;
}

before(async () => {
  const mesh = await sandbox.dev("mesh", "--port", `${await freePorts(100)}`);
  url = new URL(mesh.console).origin;
  browser = await launch();
  page = await open(browser, url);
  await page.goto(mesh.console);
});

afterEach(() => assert.deepEqual(page.problems.splice(0), []));

after(async () => {
  await browser?.close();
  await sandbox.close();
});

test("the link opens the map, every region has traffic, and each part leads to its page", async () => {
  assert.equal(page.url(), `${url}/map`);
  for (const region of ["ap", "eu", "us"]) await page.locator(`[aria-label=Providers] a[title^="${region} to"]`).first().waitFor();
  assert.equal(await page.locator(".map .leader").count(), 1);
  await page.locator(".brackets a.ok").nth(2).waitFor();
  await assertAccessible(page);
  const links = await page.locator(".map a").evaluateAll((all) => all.map((link) => link.getAttribute("href")));
  const other = await page.context().newPage();
  for (const link of new Set(links)) {
    await other.goto(url + link);
    assert.notEqual(await other.locator("h1").innerText(), "Not found", link);
    if (link.includes("#")) assert.equal(await other.locator(":target").count(), 1, link);
  }
  await other.close();
});

test("a stopped edge appears in its region without a reload", async () => {
  await page.goto(`${url}/map?region=us`);
  await cause("Stop an edge", "edge-us-2");
  assert.equal(page.url(), `${url}/map?region=us`);
  await box("us").getByText("edge-us-2").waitFor();
  assert.match(await page.locator(".faults").innerText(), /disconnected without notice in us: edge-us-2/);
  await repair();
  await box("us").getByText("2 edges", { exact: true }).waitFor();
  await page.goto(`${url}/map`);
});

test("a region that is cut off keeps serving, and is seen from the others", async () => {
  await cause("Cut off a region", "eu");
  await box("eu").getByText("No contact").waitFor();
  await page.locator(".brackets a.bad").nth(1).waitFor();
  await page.locator(".map .leader").waitFor();
  await assertNothingFailed();
  await repair();
  await box("eu").getByText("Serving").waitFor();
});

test("a key over its limit is limited in all regions together, and nobody else is", async () => {
  await cause("Use up a key's quota", "runaway");
  const { runaway, ...others } = await waitFor("it is limited", () => clients().then((all) => all.runaway?.limited >= 20 && all));
  const { seconds } = (await json(page, `${url}/map`)).demo;
  assert.ok(runaway.served > 0 && runaway.served <= 30 + seconds / 2, JSON.stringify({ runaway, seconds }));
  for (const group of Object.values(others)) assert.equal(group.limited + group.failed, 0);
  await repair();
});

test("a provider that hangs is marked, and no request fails", async () => {
  await cause("Hang a provider", "gulfstream");
  await page.locator('.map li:is(.warn, .bad)[data-name="gulfstream"]').waitFor();
  await assertNothingFailed();
  await repair();
});

test("a region without egress gets the blame, and its clients move", async () => {
  await cause("Break the egress of", "ap");
  await box("ap").getByText("Withdrawn").waitFor();
  await page.getByText("sent to us").waitFor();
  assert.doesNotMatch(await box("brightwater").getAttribute("class"), /bad/);
  // Without color, a fault has a word and a dashed line.
  await box("brightwater").getByText("Unreachable").waitFor();
  const dashes = (state) =>
    page
      .locator(`.routes path.${state}`)
      .first()
      .evaluate((path) => getComputedStyle(path).strokeDasharray);
  assert.deepEqual([await dashes("ok"), await dashes("bad")], ["none", "5px, 5px"]);
});

test("the Overview has room for a long state in all three regions", async () => {
  const other = await open(browser, url, { ...DESKTOP, storageState: await page.context().storageState() });
  await other.goto(url);
  const states = other.getByRole("region", { name: "Providers by region" }).locator(".state");
  assert.equal(await states.count(), 15);
  await states.evaluateAll((all) => all.map((state) => state.replaceChildren("8 of 14 down")));
  await assertTablesFit(other);
  await other.close();
});

for (const [look, options] of [
  ["light, on a desktop", { ...DESKTOP, colorScheme: "light" }],
  ["dark, on a phone", { ...PHONE, colorScheme: "dark" }],
]) {
  test(`it is readable with 1, 3 and 10 regions, 100 edges and 30 providers: ${look}`, async () => {
    const other = await open(browser, url, { ...options, storageState: await page.context().storageState() });
    const live = await (await other.request.get(`${url}/map`)).text();
    for (const name of ["demo", "one-region", "large"]) {
      // The console's unit tests keep these pictures up to date.
      const picture = name === "demo" ? "$&" : readFileSync(join(import.meta.dirname, `maps/${name}.html`), "utf8");
      const body = live.replace(/<div class="map.*?(?=<p class="note">)/s, picture).replace(" data-live", "");
      await other.route(`${url}/map?${name}`, (route) => route.fulfill({ body, contentType: "text/html; charset=utf-8" }));
      await other.goto(`${url}/map?${name}`);
      if (process.env.SCREENSHOTS) {
        await other.screenshot({ path: join(process.env.SCREENSHOTS, `map-${name}-${options.colorScheme}.png`), fullPage: true });
      }
      assert.deepEqual(await other.evaluate(flaws), [], name);
      await assertAccessible(other);
    }
    await other.close();
  });
}

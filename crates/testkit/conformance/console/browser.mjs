// Chromium, and what every page of the console must satisfy in it.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import AxeBuilder from "@axe-core/playwright";
import { chromium } from "playwright-core";
import { TIMEOUT_MS } from "./processes.mjs";

export const DESKTOP = { viewport: { width: 1280, height: 860 } };
export const PHONE = { viewport: { width: 390, height: 844 } };

/** The name and path of each kind of page. */
export const PAGES = {
  overview: "/",
  map: "/map",
  health: "/health",
  "uptime-report": "/health?target=99.9",
  provider: "/health/kelpforge",
  models: "/models",
  model: "/models/tidal/harbor",
  compare: "/compare?model=tidal/harbor&model=tidal/abyss&model=northsea/skiff-3",
  media: "/media",
  rankings: "/rankings",
  experiments: "/experiments",
  capacity: "/capacity",
  batches: "/batches",
  files: "/files",
  playground: "/playground",
  usage: "/usage",
  statement: "/statement",
  credits: "/credits",
  budgets: "/budgets",
  requests: "/requests",
  keys: "/keys",
  team: "/team?organisation=acme&workspace=search",
  people: "/people",
  policies: "/policies",
  settings: "/settings",
  ...Object.fromEntries(["provider", "server", "model", "team", "guardrail"].map((task) => [`add-${task}`, `/add/${task}`])),
  endpoints: "/settings/endpoints",
  "provider-form": "/settings/providers/edit?name=kelpforge",
  "guardrail-form": "/settings/guardrails/edit",
  cluster: "/cluster",
  setup: "/setup",
  changes: "/changes",
  "sign-in": "/sign-in",
};

export function launch() {
  const executablePath = process.env.CHROMIUM ?? execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
  return chromium.launch({ executablePath, args: ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"] });
}

/** A page with its own cookies. `page.problems` collects script errors, policy violations, dialogs and requests to other origins. */
export async function open(browser, url, options = DESKTOP) {
  const context = await browser.newContext(options);
  context.setDefaultTimeout(TIMEOUT_MS);
  const page = await context.newPage();
  const { origin } = new URL(url);
  page.problems = [];
  const report = (problem) => page.url().startsWith(origin) && page.problems.push(problem);
  page.on("pageerror", (error) => report(error.message));
  page.on("console", (message) => /Content.Security.Policy|Trusted/.test(message.text()) && report(message.text()));
  page.on("dialog", (dialog) => report(`dialog: ${dialog.message()}`) && dialog.dismiss());
  page.on("request", (request) => request.isNavigationRequest() || request.url().startsWith(origin) || report(request.url()));
  return page;
}

export async function assertAccessible(page) {
  const { violations } = await new AxeBuilder({ page }).setLegacyMode().analyze();
  const found = violations.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`);
  assert.deepEqual(found, [], page.url());
}

/** Fails if a table must be scrolled sideways. */
export async function assertTablesFit(page) {
  const isCut = (table) => table.parentElement.scrollWidth > table.parentElement.clientWidth + 1;
  // The folded data of a chart has a column for each series, and may scroll.
  for (const table of await page.locator("main table:not(details table)").all()) {
    assert.ok(!(await table.evaluate(isCut)), `${page.url()} hides a part of: ${await table.locator("tr").first().innerText()}`);
  }
}

/** `PAGES`, and those whose address is found on another page. */
export async function allPages(page, url) {
  await page.goto(`${url}/changes`);
  const revision = await page.locator("tbody a").first().innerText();
  const [key] = (await json(page, `${url}/keys`)).keys;
  return { ...PAGES, revision: `/changes/${revision}`, key: `/keys/${key.id}` };
}

/** A view as JSON, with the page's cookies. */
export async function json(page, url) {
  const response = await page.request.get(`${url}${url.includes("?") ? "&" : "?"}format=json`);
  assert.equal(response.status(), 200, await response.text());
  return (await response.json()).data;
}

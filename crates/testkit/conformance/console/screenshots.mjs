// Takes screenshots of a demo mesh in which one provider is down.
//
//   node screenshots.mjs           those of the manual, into docs/console/
//   node screenshots.mjs FOLDER    every page in light, in dark and at phone width; and of a new server with one provider

import { join } from "node:path";
import { allPages, DESKTOP, json, launch, open, PAGES, PHONE } from "./browser.mjs";
import { BINARY, freePorts, responds, Sandbox, tidegate, waitFor } from "./processes.mjs";

const LOOKS = { light: DESKTOP, dark: { ...DESKTOP, colorScheme: "dark" }, phone: PHONE };
const MANUAL = ["experiments-light", "health-light", "models-light", "rankings-dark", "request-light"];
const DOCS = join(import.meta.dirname, "../../../../docs/console");
const [folder] = process.argv.slice(2);
const sandbox = new Sandbox();
const browser = await launch();

/** `tidegate serve` with OpenAI's models at an address where nothing listens, and without any request. */
async function newServer() {
  const port = await freePorts(5);
  const [listen, address, admin, ops, nowhere] = [0, 1, 2, 3, 4].map((offset) => `127.0.0.1:${port + offset}`);
  const [url, directory] = [`http://${address}`, ["--data-dir", sandbox.path("serve")]];
  const options = ["serve", ...directory, "--listen", listen, "--console", address, "--admin", admin, "--ops", ops];
  await sandbox.start(BINARY, options, () => responds(`http://${ops}/readyz`));
  const page = await open(browser, url);
  await page.goto(tidegate("console", "link", ...directory));
  await page.screenshot({ path: join(folder, "first-run.png"), fullPage: true });
  await page.locator("[name=provider]").selectOption("openai");
  await page.getByLabel("Provider credential").fill("made-up");
  await page.getByLabel("Base URL").fill(`http://${nowhere}/v1`);
  await page.getByRole("button", { name: "Add provider" }).click();
  await page.getByRole("button", { name: "Create key" }).click();
  await page.locator("#secret").waitFor();
  for (const [name, path] of Object.entries(PAGES).filter(([, path]) => !/kelpforge|tidal/.test(path))) {
    await page.goto(url + path);
    await page.screenshot({ path: join(folder, `${name}-new.png`), fullPage: true });
  }
}

/** The README's picture, of the README's command. */
async function mapWithFault() {
  const own = new Sandbox();
  try {
    const mesh = await own.dev("mesh", "--port", `${await freePorts(100)}`);
    const url = new URL(mesh.console).origin;
    const page = await open(browser, url, { viewport: { width: 1360, height: 700 } });
    await page.goto(mesh.console);
    const routes = async () => (await json(page, `${url}/map`)).providers.flatMap((provider) => provider.routes);
    await waitFor("every route is up", async () => (await routes()).filter((route) => route.state === "up").length === 15, 120_000);
    await fetch(`${mesh.demo}?kind=hang&target=kelpforge`, { method: "POST" });
    await page.locator('.map li.bad[data-name="kelpforge"]').waitFor({ timeout: 120_000 });
    await page.screenshot({ path: join(DOCS, "map.png") });
    await page.close();
  } finally {
    await own.close();
  }
}

try {
  if (!folder) await mapWithFault();
  console.log("starting a mesh");
  const mesh = await sandbox.dev("mesh", "--edges", "1", "--traffic", "15", "--port", `${await freePorts(100)}`);
  const url = new URL(mesh.console).origin;
  const first = await open(browser, url);
  await first.goto(mesh.console);
  const storageState = await first.context().storageState();

  console.log("waiting for traffic, then for an outage");
  const health = () => json(first, `${url}/health`);
  await waitFor("latencies are known", async () => (await health()).providers.every((row) => row.regions[0].first_token_p50_ms));
  console.log("starting a split, and waiting for its report and for a quality incident");
  await fetch(`${mesh.sims}/driftwood/fault?script=bad-calls=schema-mismatch`, { method: "POST" });
  await first.goto(`${url}/models/tidal/harbor`);
  await first.getByRole("link", { name: "Try in a split" }).first().click();
  await first.locator("[name='spec.share']").fill("0.3");
  await first.getByRole("button", { name: "Review the change" }).click();
  await first.getByLabel("Reason").fill("Compare a cheaper model");
  await first.getByRole("button", { name: /^Apply/ }).click();
  const conclusion = async () => (await json(first, `${url}/experiments`)).experiments[0]?.conclusion.kind;
  await waitFor("the split has a conclusion", async () => ["good_enough", "worse"].includes(await conclusion()), 600_000);
  await waitFor("tool calls are broken", async () => (await health()).quality_incidents.length > 0, 300_000);
  await fetch(`${mesh.sims}/kelpforge/fault?script=status=503`, { method: "POST" });
  await waitFor("the provider is down", async () => (await health()).incidents.some((row) => row.ongoing), 120_000);
  const retried = await waitFor("a request failed over", async () => (await json(first, `${url}/requests?outcome=retried`)).requests[0]);
  const pages = { ...(await allPages(first, url)), request: `/requests/${retried.id}` };

  for (const [look, options] of Object.entries(LOOKS)) {
    const page = await open(browser, url, { ...options, storageState });
    for (const [name, path] of Object.entries(pages).filter(([name]) => folder || MANUAL.includes(`${name}-${look}`))) {
      const file = folder ? join(folder, `${name}-${look}.png`) : join(DOCS, `${name}.png`);
      await page.goto(url + path);
      await page.screenshot({ path: file, fullPage: Boolean(folder) });
      console.log(file);
    }
    await page.close();
  }

  await first.goto(`${url}/settings/guardrails/edit`);
  await first.getByLabel("Name").first().fill("personal-data");
  await first.getByLabel("action").selectOption("mask");
  for (const detector of ["email", "iban"]) await first.getByLabel(detector, { exact: true }).check();
  await first.getByLabel("A text to try").fill("Refund ann@example.org at DE89 3704 0044 0532 0130 00.");
  await first.getByRole("button", { name: "Try it" }).click();
  await first.getByText("Masked").waitFor();
  await first.screenshot({ path: join(folder ?? DOCS, "settings.png") });
  if (folder) await newServer();
} finally {
  await browser.close();
  await sandbox.close();
}

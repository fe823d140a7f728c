// Takes screenshots of a demo mesh in which one provider is down.
//
//   node screenshots.mjs           those of the manual, into docs/console/
//   node screenshots.mjs FOLDER    every page in light, in dark and at phone width

import { join } from "node:path";
import { allPages, DESKTOP, json, launch, open, PHONE } from "./browser.mjs";
import { freePorts, Sandbox, waitFor } from "./processes.mjs";

const LOOKS = { light: DESKTOP, dark: { ...DESKTOP, colorScheme: "dark" }, phone: PHONE };
const MANUAL = ["health-light", "models-light", "rankings-dark", "request-light"];
const [folder] = process.argv.slice(2);
const sandbox = new Sandbox();
const browser = await launch();
try {
  console.log("starting a mesh");
  const mesh = await sandbox.dev("mesh", "--port", `${await freePorts(100)}`);
  const url = new URL(mesh.console).origin;
  const first = await open(browser, url);
  await first.goto(mesh.console);
  const storageState = await first.context().storageState();

  console.log("waiting for traffic, then for an outage");
  const health = () => json(first, `${url}/health`);
  await waitFor("latencies are known", async () => (await health()).providers.every((row) => row.regions[0].first_token_p50_ms));
  await fetch(`${mesh.sims}/kelpforge/fault?script=status=503`, { method: "POST" });
  await waitFor("the provider is down", async () => (await health()).incidents.some((row) => row.ongoing));
  const retried = await waitFor("a request failed over", async () => (await json(first, `${url}/requests?outcome=retried`)).requests[0]);
  const pages = { ...(await allPages(first, url)), request: `/requests/${retried.id}` };

  for (const [look, options] of Object.entries(LOOKS)) {
    const page = await open(browser, url, { ...options, storageState });
    for (const [name, path] of Object.entries(pages).filter(([name]) => folder || MANUAL.includes(`${name}-${look}`))) {
      const file = folder ? join(folder, `${name}-${look}.png`) : join(import.meta.dirname, `../../../../docs/console/${name}.png`);
      await page.goto(url + path);
      await page.screenshot({ path: file, fullPage: Boolean(folder) });
      console.log(file);
    }
    await page.close();
  }
} finally {
  await browser.close();
  await sandbox.close();
}

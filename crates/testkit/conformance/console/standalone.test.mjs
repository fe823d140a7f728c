// The console of a standalone edge, with the edge's export in ClickHouse.

import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { assertAccessible, json, launch, open } from "./browser.mjs";
import { BINARY, chat, freePorts, newKey, responds, Sandbox, tidegate, waitFor } from "./processes.mjs";

const APP = "it's \\ <b>an app</b>";
const sandbox = new Sandbox();
let browser, page, url, clickhouse, recent;

before(async () => {
  const port = await freePorts(20);
  const at = (offset) => `127.0.0.1:${port + offset}`;
  url = `http://${at(3)}/a/b`;
  clickhouse = `http://${at(4)}`;
  await sandbox.start(BINARY, ["dev", "providers", "--address", at(0)], () => responds(`http://${at(0)}/readyz`));
  const [search, support] = [newKey(), newKey()];
  const config = sandbox.write("edge.yaml", {
    listeners: [{ address: at(1) }],
    operations: { address: at(2) },
    limits: { unready_before_drain: "0s" },
    console: { listen: at(3), url, session_key: "env:SESSION_KEY", clickhouse: { url: clickhouse } },
    ledger: { directory: sandbox.path("ledger"), export: { directory: sandbox.path("export") } },
    providers: {
      brightwater: {
        base_url: `http://${at(10)}/v1`,
        allow_plain_http: true,
        allow_private_addresses: true,
        credentials: ["env:SIMULATED_KEY"],
      },
    },
    models: { "tidal/harbor": {} },
    endpoints: [
      {
        provider: "brightwater",
        model: "tidal/harbor",
        upstream_model: "harbor",
        prices: { prompt: 2, completion: 8 },
        context_length: 9000,
      },
    ],
    keys: { search: { digest: search.digest }, support: { digest: support.digest } },
  });
  const startEdge = () => sandbox.start(BINARY, ["edge", "--config", config], () => responds(`http://${at(2)}/readyz`));
  const signIn = async () => {
    await waitFor("the console listens", () => responds(new URL("/livez", url)));
    await page.goto(tidegate("console", "link", "--config", config));
  };
  browser = await launch();
  page = await open(browser, url);

  const first = await startEdge();
  for (const { key } of [search, search, support]) {
    assert.equal((await chat(`http://${at(1)}`, key, {}, { "x-title": APP })).status, 200);
  }
  await signIn();
  recent = (await json(page, `${url}/requests`)).requests;
  await first.stop();

  const engine = [join(import.meta.dirname, "clickhouse.py"), `${port + 4}`, sandbox.path("export/*.jsonl.zst")];
  await sandbox.start(process.env.CHDB_PYTHON ?? "python3", engine, () => responds(`${clickhouse}/`));
  await startEdge();
  await signIn();
});

after(async () => {
  await browser?.close();
  await sandbox.close();
});

test("the archive has each request once, as the edge had it", async () => {
  assert.equal(recent.length, 3);
  assert.deepEqual((await json(page, `${url}/requests`)).requests, recent);
  assert.deepEqual((await json(page, `${url}/requests?source=archive`)).requests, recent);
});

test("the archive filters and pages, and a filter is never SQL", async () => {
  const search = (query) => json(page, `${url}/requests?source=archive&${new URLSearchParams(query)}`);
  for (const [query, count] of [
    [{ key: recent[0].key }, 1],
    [{ outcome: "completed", model: "tidal/harbor" }, 3],
    [{ outcome: "retried" }, 0],
    [{ address: "127.0.0.1" }, 3],
    [{ address: "203.0.113.7" }, 0],
    [{ slower: 60 }, 0],
    [{ to: "2020-01-01" }, 0],
    [{ model: "' OR 1=1 -- \\\t\n" }, 0],
  ]) {
    assert.equal((await search(query)).requests.length, count, JSON.stringify(query));
  }
  const { next_cursor: cursor } = await search({ limit: 2 });
  assert.deepEqual((await search({ limit: 2, cursor })).requests, recent.slice(2));
});

test("an archived request has a page with its line items", async () => {
  await page.goto(`${url}/requests?source=archive`);
  await assertAccessible(page);
  await page.locator("tbody a").first().click();
  assert.equal(await page.locator("dt:text('App') + dd").innerText(), APP);
  assert.equal(await page.getByRole("region", { name: "Line items" }).locator("tbody tr").count(), 2);
});

test("an archive from before the column of addresses has the same requests", async () => {
  for (const query of ["DROP VIEW tidegate.import", "ALTER TABLE tidegate.requests DROP COLUMN client_address"]) {
    assert.equal((await fetch(`${clickhouse}/?${new URLSearchParams({ query })}`)).status, 200, query);
  }
  const { requests } = await json(page, `${url}/requests?source=archive`);
  assert.deepEqual(
    requests.map(({ id, client_address }) => [id, client_address ?? null]),
    recent.map(({ id }) => [id, null]),
  );
});

test("where a file is the source of truth, no page has a form that changes something", async () => {
  for (const path of ["/keys", "/health/brightwater", "/models/tidal/harbor", "/budgets"]) {
    assert.equal((await page.goto(url + path)).status(), 200, path);
    assert.equal(await page.locator("main form[method=post]").count(), 0, path);
  }
  assert.deepEqual(page.problems, []);
});

test("a form follows its row when a page refreshes", async () => {
  let loads = 0;
  await page.route(`${url}/batches`, async (route) => {
    const response = await route.fetch();
    const form = `<form action="cancel"><input type="hidden" name="batch" value="${loads++ === 0 ? "old" : "new"}"></form>`;
    await route.fulfill({ response, body: (await response.text()).replace(/data-live[^>]*>/, (tag) => tag + form) });
  });
  await page.goto(`${url}/batches`);
  await page.locator("[name=batch][value=new]").waitFor({ state: "attached" });
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

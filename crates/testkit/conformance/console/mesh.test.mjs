// The console of a running mesh, under a path prefix. The tests run in order.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { allPages, assertAccessible, assertTablesFit, DESKTOP, json, launch, open, PAGES, PHONE } from "./browser.mjs";
import { signIn, startIdentityProvider } from "./identity-provider.mjs";
import { chat, freePorts, Sandbox, tidegate, waitFor } from "./processes.mjs";

const MARKUP = "<img src=x onerror=alert(1)>";
const sandbox = new Sandbox();
let browser, identity, mesh, url, eu, us, sre, member, key;

const admin = (...options) => JSON.parse(tidegate(...options, "--json", "--control", mesh.control, "--identity", mesh.identity));
const fault = (script) => fetch(`${mesh.sims}/kelpforge/fault${script}`, { method: "POST" });

async function signedIn(login, path = "/") {
  const page = await open(browser, url);
  await page.goto(url + path);
  await signIn(page, login);
  return page;
}

async function submit(scope, button) {
  await scope.getByLabel("Reason").fill("a test");
  await scope.getByRole("button", { name: button, exact: true }).click();
}

before(async () => {
  const port = await freePorts(102);
  url = `http://127.0.0.1:${port + 100}/a/b`;
  identity = await startIdentityProvider(port + 101, `${url}/sign-in/callback`);
  const settings = sandbox.write("console.json", {
    listen: `127.0.0.1:${port + 100}`,
    url,
    edge_url: `http://127.0.0.1:${port + 40}`,
    session_key: "env:SESSION_KEY",
    status_page: true,
    demo: true,
    oidc: { issuer: identity.issuer, client_id: "tidegate", client_secret: "env:CLIENT_SECRET" },
    bindings: [
      { role: "operator", groups: ["sre"] },
      { role: "member", groups: ["search"], workspace: "search" },
    ],
  });
  mesh = await sandbox.dev("mesh", "--port", `${port}`, "--edges", "1", "--traffic", "4", "--console-config", settings);
  [eu, us] = mesh.edges.map((edge) => edge.http);
  browser = await launch();
});

afterEach(() => {
  for (const page of [sre, member]) assert.deepEqual(page?.problems.splice(0) ?? [], []);
});

after(async () => {
  await browser?.close();
  identity?.stop();
  await sandbox.close();
});

test("OpenID Connect signs in people with a binding, and returns to the page that they wanted", async () => {
  sre = await signedIn("sre", "/health?range=1h");
  assert.equal(sre.url(), `${url}/health?range=1h`);
  assert.match(await sre.locator(".account").innerText(), /Test sre\s+operator/);
  member = await signedIn("search");
  const stranger = await signedIn("sales");
  assert.match(await stranger.locator("main").innerText(), /has no role here/);
  assert.equal((await stranger.request.get(`${url}/usage?format=json`)).status(), 401);
  assert.equal((await stranger.goto(`${url}/status`)).status(), 200);
  await assertAccessible(stranger);
});

test("the Overview says why requests fail, without a reload", async () => {
  const overview = await signedIn("sre");
  const banner = overview.locator(".notice.bad", { hasText: "Requests fail in eu: the rate limit at Kelpforge is reached." });
  await fault("?script=status=429");
  await waitFor("the banner is there", async () => {
    await chat(eu, mesh.key, { provider: { only: ["kelpforge"] } });
    return banner.count();
  });
  await fault("");
  assert.match(await banner.innerText(), /tidal\/harbor.*429 rate_limit_exceeded/s);
  assert.equal(await overview.locator(".notice.ok").count(), 0);
  await assertAccessible(overview);
  await overview.close();
  await waitFor("it serves again", async () => (await chat(eu, mesh.key, { provider: { only: ["kelpforge"] } })).status === 200);
});

test("a broken provider turns red without a reload, and can be drained", async () => {
  const row = sre.locator("[data-provider=kelpforge]");
  await row.locator(".state.ok").first().waitFor();
  await sre.evaluate(() => Object.assign(window, { notReloaded: true }));
  await fault("?script=status=500");
  await waitFor("the row is red", async () => {
    await chat(eu, mesh.key, { provider: { order: ["kelpforge"] } });
    return row.locator(".state.bad").count();
  });
  assert.ok(await sre.evaluate(() => window.notReloaded));

  await row.getByRole("link").click();
  await submit(sre.locator("#override"), "Drain");
  await sre.getByText("kelpforge is drained in all regions").waitFor();
  await fault("");
  const only = { provider: { only: ["kelpforge"] } };
  await waitFor("the other region does not use it", async () => (await chat(us, mesh.key, only)).status !== 200);
  await submit(sre.locator(".notice"), "Lift");
  await waitFor("it serves again", async () => (await chat(us, mesh.key, only)).status === 200);
  await sre.goto(`${url}/changes`);
  assert.match(await sre.locator("main").innerText(), /Test sre/);
});

test("a drained region says who drained it, and Enter in its reason ends the drain", async () => {
  await sre.goto(`${url}/cluster`);
  await submit(sre.locator("form.change[action*=drain]"), "Drain");
  const notice = sre.locator(".notice", { hasText: "is drained" });
  assert.match(await notice.innerText(), /·\s+\S+/);
  await notice.getByRole("textbox").fill("repaired");
  await notice.getByRole("textbox").press("Enter");
  await notice.waitFor({ state: "detached" });
});

test("a member creates a key, uses it in another region and finds the request, also a rejected one", async () => {
  await member.goto(`${url}/keys`);
  await member.getByLabel("Name", { exact: true }).fill(MARKUP);
  await member.getByLabel("Models").fill("tidal/harbor, tidal/reef-mini");
  await submit(member.locator("#new-key"), "Create key");
  key = await member.locator("#secret pre").innerText();
  await assertAccessible(member);
  await waitFor("the key works", async () => (await chat(us, key, { user: MARKUP }, { "x-title": MARKUP })).status === 200);
  assert.ok((await chat(eu, key, { model: "tidal/abyss" })).status >= 400);

  const rows = member.locator("tbody tr");
  await waitFor("both are listed", async () => (await member.goto(`${url}/requests`)) && (await rows.count()) >= 2);
  assert.match(await rows.first().innerText(), /Rejected: 40\d.*tidal\/abyss/s);
  await rows.filter({ hasText: "Completed" }).getByRole("link").first().click();
  assert.equal(await member.locator("dt:text('App') + dd").innerText(), MARKUP);
  assert.equal(await member.locator("dt:text('Region') + dd").innerText(), "us");
  await member.getByRole("region", { name: "Timeline" }).getByText("200 success").waitFor();
  assert.equal(await member.locator("img").count(), 0);
  await assertAccessible(member);

  const foreign = await chat(eu, mesh.key);
  assert.equal((await sre.goto(`${url}/requests/${foreign.id}`)).status(), 200);
  assert.equal((await member.goto(`${url}/requests/${foreign.id}`)).status(), 404);
});

test("the playground streams two models from the edge, shows their output as text, and stores no key", async () => {
  await member.goto(`${url}/playground?model=tidal/harbor&model=tidal/reef-mini`);
  const toConsole = [];
  member.on("request", (request) => request.url().startsWith(url) && !request.url().includes("/assets/") && toConsole.push(request.url()));
  await member.getByLabel("API key").fill(key);
  await member.getByRole("button", { name: "Run" }).click();
  for (const column of await member.locator("[data-column]").all()) {
    await column.getByRole("link", { name: "Show this request" }).waitFor();
    assert.notEqual(await column.locator("[data-output]").innerText(), "");
    assert.match(await column.locator("[data-figure=cost]").innerText(), /^\$0\.\d+$/);
  }
  // The edge's error repeats the name of the model.
  await member.getByLabel("Model 1").fill(MARKUP);
  await member.getByRole("button", { name: "Run" }).click();
  await member.locator("[data-output].failed").getByText(MARKUP).waitFor();
  await member.getByRole("link", { name: "Show this request" }).waitFor();
  assert.deepEqual(new Set(member.problems.splice(0)), new Set([`${eu}/v1/chat/completions`]));
  assert.deepEqual(toConsole, []);
  assert.ok(!JSON.stringify(await member.context().storageState()).includes(key));
  assert.equal(await member.evaluate(() => sessionStorage.length), 0);
});

test("the page, its JSON and CSV, `tidegate usage` and the records of requests have the same total", async () => {
  const [{ id }] = (await json(member, `${url}/keys`)).keys;
  const picodollars = (usd) => BigInt(usd.replace(/^(\d+)\.?(\d*)$/, (_, whole, part) => whole + part.padEnd(12, "0")));
  const view = `${url}/usage?by=key&key=${id}&demo=off`;
  // The first list may lack a slow edge, or the playground's last request.
  const records = await waitFor("both regions have reported all 4 charges", async () => {
    const { requests } = await json(sre, `${url}/requests?key=${id}`);
    const charges = requests.map((request) => picodollars(request.charged_usd)).filter(Boolean);
    const sum = charges.reduce((sum, charge) => sum + charge, 0n);
    return charges.length === 4 && picodollars((await json(sre, view)).total.charged_usd) === sum && sum;
  });
  await sre.goto(view);
  const totals = [
    await sre.locator("#total data").last().getAttribute("value"),
    (await (await sre.request.get(`${view}&format=csv`)).text()).trim().split(",").at(-1),
    admin("usage", "--by", "key", "--period", "all", "--key", id)[0].charged_usd,
  ];
  assert.deepEqual(totals.map(picodollars), [records, records, records]);
});

test("a revoked key stops working", async () => {
  await member.goto(`${url}/keys`);
  await member.getByRole("link", { name: MARKUP }).click();
  await assertAccessible(member);
  await member.getByRole("button", { name: "Revoke…" }).click();
  await member.getByText("This cannot be taken back.").waitFor();
  await assertAccessible(member);
  await submit(member.locator("form[action*=revoke]"), "Revoke");
  await waitFor("the edge rejects it", async () => (await chat(eu, key)).status === 401);
});

test("an operator changes a workspace's budget by plan and apply", async () => {
  await sre.goto(url + PAGES.team);
  await sre.getByLabel("Budget per day").fill("1234");
  await sre.getByRole("button", { name: "Review the change" }).click();
  await sre.locator("ins").getByText("1234").waitFor();
  await submit(sre, "Apply");
  await sre.getByRole("region", { name: "Teams" }).getByText("1,234").waitFor();
});

test("the uptime report has room for the outage, also with a vendor's long request IDs", async () => {
  const outage = sre
    .getByRole("region", { name: "Incidents by time" })
    .getByRole("row", { name: /Kelpforge/ })
    .first();
  // An outage is reported within two minutes.
  await waitFor("it is reported", async () => (await sre.goto(url + PAGES["uptime-report"])) && outage.count(), 150_000);
  await assertTablesFit(sre);
  await outage.getByRole("cell", { name: /@kelpforge/ }).evaluate((cell) => cell.append(`req_${"0123456789abcdef".repeat(3)}`));
  await assertTablesFit(sre);
});

// Contrast depends on the theme, and the layout on the width.
for (const [name, options] of [
  ["light, on a desktop", { ...DESKTOP, colorScheme: "light" }],
  ["dark, on a phone", { ...PHONE, colorScheme: "dark" }],
]) {
  test(`every page is accessible and fits the screen: ${name}`, async () => {
    const page = await open(browser, url, { ...options, storageState: await sre.context().storageState() });
    for (const path of Object.values(await allPages(page, url))) {
      assert.equal((await page.goto(url + path)).status(), 200, path);
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${path} is too wide`);
      await assertTablesFit(page);
      await assertAccessible(page);
    }
    assert.deepEqual(page.problems, []);
    await page.close();
  });
}

test("filters work by keyboard and without JavaScript", async () => {
  const page = await open(browser, url, { javaScriptEnabled: false, storageState: await sre.context().storageState() });
  await page.goto(`${url}/models`);
  await page.getByRole("searchbox").fill("skiff");
  await page.keyboard.press("Enter");
  await page.waitForURL(/q=skiff/);
  assert.equal(await page.locator("tbody tr").count(), 1);
});

test("a sign-in link works without the identity provider", async () => {
  identity.stop();
  const page = await open(browser, url);
  await page.goto(tidegate("console", "link", "--config", sandbox.path("dev/control-1.yaml")));
  assert.equal((await page.goto(`${url}/cluster`)).status(), 200);
  assert.equal(page.url(), `${url}/cluster`);
});

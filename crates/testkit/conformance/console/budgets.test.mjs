// The Budgets page of one `tidegate serve`: people, sign-in mappings and prepaid customers, also after a restart.
// Every response costs $1. The tests run in order. With SCREENSHOTS=FOLDER, they write screenshots there.

import assert from "node:assert/strict";
import { createPrivateKey, sign } from "node:crypto";
import { after, before, test } from "node:test";
import { assertAccessible, assertTablesFit, json, launch, open } from "./browser.mjs";
import { newSigningKey, signIn, startIdentityProvider } from "./identity-provider.mjs";
import { listen, readBody, sendJson } from "./loopback.mjs";
import { BINARY, chat, freePorts, responds, Sandbox, tidegate, waitFor } from "./processes.mjs";

const SPENT = { cy: 4, dee: 3, eli: 2, fay: 1 };
const sandbox = new Sandbox();
const signingKey = newSigningKey("first");
let at, browser, identity, page, provider, server, startServer;

const url = (path = "") => at("console") + path;
const command = (...words) => tidegate(...words, "--data-dir", sandbox.path("data"));
const status = async (key) => (await chat(at("api"), key, { model: "house/chat", max_tokens: 10 })).status;
const groupOf = (login) => ({ pat: "platform", ivy: "interns", ian: "interns" })[login] ?? "engineers";

function tokenOf(login) {
  const claims = { iss: identity.issuer, aud: "cli", sub: login, groups: [groupOf(login)], exp: Math.floor(Date.now() / 1000) + 600 };
  const signed = [{ alg: "RS256", kid: "first" }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${signed}.${sign("sha256", Buffer.from(signed), createPrivateKey({ key: signingKey, format: "jwk" })).toString("base64url")}`;
}

async function signInAs(login) {
  const opened = await open(browser, url());
  await opened.goto(url("/sign-in"));
  await signIn(opened, login);
  return opened;
}

async function respond(request, response) {
  const choices = [{ index: 0, finish_reason: "stop", message: { role: "assistant", content: "pong" } }];
  await readBody(request);
  sendJson(response, { id: "c", created: 1, model: "m", choices, usage: { prompt_tokens: 1, completion_tokens: 10, total_tokens: 11 } });
}

/** By the name of each budget per user: what its users have spent of which amount, in dollars. */
async function usersOfBudgets() {
  const rows = (await json(page, url("/budgets"))).filter((row) => row.per_user);
  const figures = (user) => `${user.name} ${Math.round(user.used_micro_usd / 1e6)}/${user.limit_micro_usd / 1e6}`;
  return Object.fromEntries(rows.map((row) => [row.name, row.users.map(figures)]));
}

const EXPECTED = {
  "company: groups interns": ["ivy 2/2"],
  "company: groups engineers": ["cy 4/500", "dee 3/500", "eli 2/500", "fay 1/500"],
  engineering: ["cy 4/5", "dee 3/5", "eli 2/5", "ivy 2/5", "fay 1/5"],
};

function assertAllAreListed(found) {
  const sorted = (budgets) => Object.fromEntries(Object.entries(budgets).map(([name, users]) => [name, users.toSorted()]));
  assert.deepEqual(sorted(found), sorted(EXPECTED));
  assert.deepEqual(Object.keys(found), ["company: groups interns", "engineering", "company: groups engineers"], "the fullest first");
}

before(async () => {
  const names = ["api", "console", "admin", "ops", "identity", "provider"];
  const first = await freePorts(names.length);
  const port = (name) => first + names.indexOf(name);
  at = (name) => `http://127.0.0.1:${port(name)}`;
  const people = { keys: [signingKey], groupsOf: (login) => [groupOf(login)], emailOf: (login) => `${login}@example.org` };
  identity = await startIdentityProvider(port("identity"), url("/sign-in/callback"), people);
  provider = await listen(port("provider"), respond);
  const mapping = (groups, limit) => ({ claims: { groups }, workspace: "engineering", policy: { limits: [limit] } });
  const file = sandbox.write("server.yaml", {
    console: {
      oidc: { issuer: identity.issuer, client_id: "tidegate", client_secret: "env:CLIENT_SECRET" },
      bindings: [
        { role: "operator", groups: ["platform"] },
        { role: "member", groups: ["interns"], workspace: "engineering" },
      ],
    },
    providers: { house: { base_url: `${at("provider")}/v1`, credentials: ["env:SIMULATED_KEY"] } },
    models: { "house/chat": {} },
    endpoints: [{ provider: "house", model: "house/chat", context_length: 1000, prices: { prompt: 0, completion: 100_000 } }],
    organisations: { acme: {}, customer: {} },
    workspaces: { engineering: { organisation: "acme", limits: [{ spend_per_month: 5, per_user: true }] } },
    issuers: {
      company: {
        issuer: identity.issuer,
        audiences: ["cli"],
        mappings: [mapping("interns", { spend_total: 2 }), mapping("engineers", { spend_per_month: 500 })],
      },
    },
  });
  const ports = Object.entries({ listen: "api", console: "console", admin: "admin", ops: "ops" });
  const options = ports.flatMap(([flag, name]) => [`--${flag}`, `127.0.0.1:${port(name)}`]);
  const isReady = async () => (await responds(url("/livez"))) && responds(`${at("ops")}/readyz`);
  startServer = () => sandbox.start(BINARY, ["serve", "--config", file, "--data-dir", sandbox.path("data"), ...options], isReady);
  server = await startServer();
  browser = await launch();
  page = await signInAs("pat");
});

after(async () => {
  await browser?.close();
  identity?.stop();
  provider?.stop();
  await sandbox.close();
});

test("the people of workspaces and mappings are listed at once, and lead to a list of all", async () => {
  await waitFor("tokens are accepted", async () => (await status(tokenOf("ivy"))) === 200);
  assert.deepEqual([await status(tokenOf("ivy")), await status(tokenOf("ivy"))], [200, 402]);
  for (const [login, dollars] of Object.entries(SPENT)) {
    for (let request = 0; request < dollars; request++) assert.equal(await status(tokenOf(login)), 200);
  }
  assertAllAreListed(await usersOfBudgets());

  await page.goto(url("/budgets"));
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/budgets.png`, fullPage: true });
  await assertTablesFit(page);
  await assertAccessible(page);
  await page.getByRole("link", { name: "and 2 more" }).click();
  await page.getByRole("link", { name: "fay", exact: true }).waitFor();
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/budget-users.png`, fullPage: true });
  await assertAccessible(page);
});

test("a restart forgets nobody, nor which mapping they have", async () => {
  await waitFor("the totals have everything", async () => Number((await json(page, url("/usage"))).total.charged_usd) === 12);
  await waitFor("their tokens are stored", () => Object.keys(SPENT).every((login) => command("people", "list").includes(login)));
  await server.stop();
  server = await startServer();
  await waitFor(
    "the edge has connected",
    async () => (await (await page.request.get(url("/budgets?format=json"))).json()).missing.length === 0,
  );
  assertAllAreListed(await usersOfBudgets());

  const { people } = await json(page, url("/people"));
  const { budget } = people.find((person) => person.id.endsWith("#ivy"));
  assert.deepEqual([budget.used_micro_usd, budget.amount_micro_usd], [2_000_000, 2_000_000]);
  const file = await (await page.request.get(url("/budgets?format=csv"))).text();
  assert.match(file, /^mapping,company: groups interns,total,.*,2,2,.*#ivy,ivy$/m);
});

test("a member sees the budget of their own mapping, and no other person", async () => {
  const ian = await signInAs("ian");
  await ian.goto(url("/budgets"));
  const shown = await ian.locator("main").innerText();
  assert.match(shown, /Limits that apply to you.*Sign-in tokens.*\$2\.00, total/s);
  assert.doesNotMatch(shown, /\b(ivy|cy|dee)\b/);
});

test("a first top-up lists the customer", async () => {
  const prepaid = async () => (await json(page, url("/budgets"))).filter((row) => row.period === "prepaid").map((row) => row.name);
  assert.deepEqual(await prepaid(), []);
  command("credits", "add", "customer", "5", "--id", "payment-1");
  assert.deepEqual(await prepaid(), ["customer"]);
});

test("a known payment ID adds nothing, and a refund beyond the balance says so", async () => {
  const add = async (amount, id) => {
    await page.goto(url("/credits?organisation=customer"));
    await page.getByLabel("US dollars").fill(amount);
    await page.getByLabel("ID of the payment").fill(id);
    await page.getByLabel("Reason").fill("a test");
    await page.getByRole("button", { name: "Add entry" }).click();
  };
  await add("5", "payment-1");
  assert.match(await page.getByRole("alert").innerText(), /has its entry already/);
  assert.equal(await page.getByLabel("ID of the payment").inputValue(), "payment-1");
  await add("-6", "refund-1");
  assert.match(await page.locator("main").innerText(), /its requests are rejected.*The balance is \$5.00, and becomes −\$1.00/s);
  await add("-2", "refund-1");
  assert.doesNotMatch(await page.locator("main").innerText(), /rejected/);
  await page.getByRole("button", { name: "Refund" }).click();
  await page.getByRole("cell", { name: "refund-1" }).waitFor();
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/credits.png`, fullPage: true });
});

test("what a key has spent at another gateway is part of its budget", async () => {
  const limit = { spend_total: 10, already_spent: 7, already_spent_until: "2999-01-01" };
  command("keys", "create", "--name", "moved", "--organisation", "acme", "--policy", sandbox.write("moved.json", { limits: [limit] }));
  const used = async () => (await json(page, url("/budgets"))).find((row) => row.name === "moved")?.used_micro_usd;
  await waitFor("the earlier spend", async () => (await used()) === 7_000_000);
});

// A company on one `tidegate serve`, with a real OpenID provider: the common tasks, spend by person, grants, and the words of one server.
// Every response costs $1. The tests run in order. With SCREENSHOTS=FOLDER, they write the manual's screenshots there.

import assert from "node:assert/strict";
import { createPrivateKey, sign } from "node:crypto";
import { after, before, test } from "node:test";
import { allPages, assertAccessible, assertTablesFit, DESKTOP, json, launch, open, PHONE } from "./browser.mjs";
import { newSigningKey, signIn, startIdentityProvider } from "./identity-provider.mjs";
import { listen, readBody, sendJson } from "./loopback.mjs";
import { BINARY, chat, freePorts, responds, Sandbox, tidegate, waitFor } from "./processes.mjs";

const GROUPS = {
  pat: "platform",
  fay: "finance",
  lea: "leads",
  ann: "engineers",
  bob: "engineers",
  sam: "sellers",
  vic: "viewers",
  oda: "heads",
};
const sandbox = new Sandbox();
const signingKey = newSigningKey("first");
const pages = {};
const keys = {};
let at, browser, identity, provider;

const url = (path = "") => at("console") + path;
const command = (...words) => tidegate(...words, "--data-dir", sandbox.path("data"));
const emailOf = (login) => `${login}@example.org`;
const pageOf = (login) => url(`/people/${encodeURIComponent(`${identity.issuer}#${login}`)}`);
const click = (page, name) => page.getByRole("button", { name, exact: true }).click();
const text = async (login, path) => (await pages[login].request.get(url(path))).text();
const status = async (key) => (await chat(at("api"), key, { model: "house/chat", max_tokens: 10 })).status;
const described = (key) => fetch(`${at("api")}/v1/key`, { headers: { authorization: `Bearer ${key}` } });
const becomes = (key, expected) => waitFor(`the key gets ${expected}`, async () => (await described(key)).status === expected);
const limitsOf = async (key) => (await (await described(key)).json()).data.tidegate.limits;
const mayUse = (key, usd) => waitFor(`the budget is $${usd}`, async () => (await limitsOf(key)).some((one) => one.limit === usd));
const day = (fromToday) => new Date(Date.now() + fromToday * 86_400_000).toISOString().slice(0, 10);

async function screenshot(page, name) {
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png`, fullPage: true });
}

function post(login, path, form) {
  const options = { form: { reason: "a test", nonce: `${Math.random()}`, ...form }, headers: { "sec-fetch-site": "same-origin" } };
  return pages[login].request.post(url(path), { ...options, maxRedirects: 0 });
}

async function signInAs(login) {
  pages[login] = await open(browser, url());
  await pages[login].goto(url("/sign-in"));
  await signIn(pages[login], login);
}

async function newKey(login, name) {
  const [key] = (await (await post(login, "/keys", { name, team: "workspace:engineering" })).text()).match(/tg_live_\w{40,}/);
  await becomes(key, 200);
  return key;
}

/** Sends a task's form with a mistake, finds all that was typed again, and corrects it. Fields go by their labels. */
async function doTask(name, fields, mistake, message) {
  const page = pages.pat;
  const field = (label) => page.getByLabel(new RegExp(`^${label}`));
  const fill = async (values) => {
    for (const [label, value] of Object.entries(values)) {
      if (value === true) await field(label).check();
      else if (await field(label).evaluate((one) => one.tagName === "SELECT")) await field(label).selectOption(value);
      else await field(label).fill(value);
    }
  };
  const { revision } = JSON.parse(command("control", "status", "--json"));
  await page.goto(url("/settings"));
  await page.getByRole("link", { name, exact: true }).click();
  await fill(fields);
  await screenshot(page, `task-${page.url().match(/\/add\/(\w+)/)[1]}`);
  await fill(mistake);
  await click(page, name);
  assert.match(await page.getByRole("alert").innerText(), message);
  assert.equal(JSON.parse(command("control", "status", "--json")).revision, revision);
  for (const [label, value] of Object.entries({ ...fields, ...mistake })) {
    const kept = await field(label).evaluate((one) => (one.type === "checkbox" ? one.checked : one.value));
    assert.equal(kept, label === "Provider credential" ? "" : value, label);
  }
  await assertAccessible(page);
  await fill(fields);
  await click(page, name);
  assert.doesNotMatch(page.url(), /\/add\//, await page.locator("main").innerText());
}

async function respond(request, response) {
  const choices = [{ index: 0, finish_reason: "stop", message: { role: "assistant", content: "pong" } }];
  const completion = { id: "c", created: 1, model: "m", choices, usage: { prompt_tokens: 1, completion_tokens: 10, total_tokens: 11 } };
  const body = request.method === "GET" ? { object: "list", data: [{ id: "Qwen/Qwen3-32B", max_model_len: 32768 }] } : completion;
  await readBody(request);
  sendJson(response, body);
}

before(async () => {
  const names = ["api", "console", "admin", "ops", "identity", "provider"];
  const first = await freePorts(names.length);
  const port = (name) => first + names.indexOf(name);
  at = (name) => `http://127.0.0.1:${port(name)}`;
  const people = { keys: [signingKey], groupsOf: (login) => [GROUPS[login]], emailOf };
  identity = await startIdentityProvider(port("identity"), url("/sign-in/callback"), people);
  provider = await listen(port("provider"), respond);
  const bindings = [
    ...["operator", "key-admin", "secret-admin"].map((role) => ({ role, groups: ["platform"] })),
    { role: "finance", groups: ["finance"] },
    { role: "viewer", groups: ["viewers"] },
    { role: "owner", groups: ["heads"], organisation: "acme" },
    { role: "owner", groups: ["leads"], workspace: "engineering" },
    { role: "member", groups: ["engineers"], workspace: "engineering" },
    { role: "owner", groups: ["sellers"], workspace: "sales" },
  ];
  const file = sandbox.write("server.yaml", {
    console: { oidc: { issuer: identity.issuer, client_id: "tidegate", client_secret: "env:CLIENT_SECRET" }, bindings },
    organisations: { acme: {} },
    workspaces: { sales: { organisation: "acme" } },
    issuers: {
      company: { issuer: identity.issuer, audiences: ["cli"], mappings: [{ claims: { groups: "sellers" }, workspace: "sales" }] },
    },
  });
  const ports = Object.entries({ listen: "api", console: "console", admin: "admin", ops: "ops" });
  const options = ports.flatMap(([flag, name]) => [`--${flag}`, `127.0.0.1:${port(name)}`]);
  await sandbox.start(BINARY, ["serve", "--config", file, "--data-dir", sandbox.path("data"), ...options], () => responds(url("/livez")));
  await waitFor("the server is ready", () => responds(`${at("ops")}/readyz`));
  browser = await launch();
  await signInAs("pat");
});

after(async () => {
  await browser?.close();
  identity?.stop();
  provider?.stop();
  await sandbox.close();
});

test("each common task is one form, which an error keeps", async () => {
  const vendor = { "Provider \\(": "(other)", "Provider credential": "made-up", Name: "house", Address: `${at("provider")}/v1` };
  await doTask("Add a provider", vendor, { Address: "house.example.org" }, /URL|http/);
  const server = { Name: "gpu", Software: "vllm", Address: at("provider"), "Input price": "0.10", "Output price": "0" };
  await doTask("Add your own model server", server, { "Input price": "0,10" }, /Input price.*not an amount/);
  const model = { Provider: "house", "The provider's name": "m", "The name that clients": "house/chat", "Context length": "100000" };
  const prices = { "Input price": "0", "Output price": "100000" };
  await doTask("Add a model with its price", { ...model, ...prices }, { "Context length": "100k" }, /Context length.*whole number/);
  const team = { "Name of the team": "engineering", "Budget of the team": "9", "Budget of each person": "2", "Owners may grant": "20" };
  await doTask("Add a team with a budget", { ...team, Contact: emailOf("lea") }, { "Name of the team": "Sales" }, /sales/);
  const guardrail = { "Apply it to": "workspace:engineering", Guardrail: "no-cards", "Card numbers": true, "What happens": "block" };
  await doTask("Apply a guardrail", guardrail, { Guardrail: "no cards!" }, /name/);

  for (const login of Object.keys(GROUPS).slice(1)) await signInAs(login);
  keys.service = await newKey("lea", "search-service");
  await waitFor("the model is served", async () => (await status(keys.service)) === 200);
  assert.equal((await chat(at("api"), keys.service, { model: "gpu/qwen3-32b" })).status, 200);
  const card = { model: "gpu/qwen3-32b", messages: [{ role: "user", content: "4111 1111 1111 1111" }] };
  await waitFor("a card number is blocked", async () => (await chat(at("api"), keys.service, card)).status === 400);
});

test("a person's spend includes revoked keys, and the error of their budget says whose it is", async () => {
  const revoked = await newKey("ann", "laptop");
  keys.ann = await newKey("ann", "laptop");
  keys.bob = await newKey("bob", "laptop");
  assert.deepEqual([await status(revoked), await status(keys.ann), await status(keys.bob)], [200, 200, 200]);
  assert.match(command("keys", "create", "--name", "spare", "--workspace", "engineering", "--person", "BOB@example.org"), /tg_live_/);
  command("keys", "revoke", revoked.slice(8, 18), "--wait");
  const body = JSON.stringify({ model: "house/chat", max_tokens: 10, messages: [{ role: "user", content: "Hello" }] });
  const rejected = await fetch(`${at("api")}/v1/chat/completions`, {
    method: "POST",
    headers: { authorization: `Bearer ${keys.ann}` },
    body,
  });
  assert.equal(rejected.status, 402);
  assert.match((await rejected.json()).error.message, /belongs to ann@example.org.*resets at \d{4}-.*Contact: lea@example.org/);

  await waitFor("the command has her spend", () => /ann@example.org .* 2$/m.test(command("usage", "--by", "person", "--period", "all")));
  const statement = await waitFor("the statement has all", async () => {
    const found = await json(pages.fay, url("/statement?by=person,key"));
    return Math.round(found.total.charged_usd) === 4 && found;
  });
  await pages.fay.goto(url("/statement?by=person,key"));
  await screenshot(pages.fay, "statement");
  const [first] = statement.subtotals;
  assert.deepEqual([first.person_name, Number(first.charged_usd)], [emailOf("ann"), 2]);
  assert.equal(Number((await json(pages.lea, pageOf("ann"))).this_month.charged_usd), 2);
  assert.equal((await json(pages.lea, url(`/requests?person=${encodeURIComponent(`${identity.issuer}#bob`)}`))).requests.length, 1);
});

test("only finance, admins and the team's owner see another person's name", async () => {
  const views = ["/usage?by=person", "/statement?by=person", "/statement?by=key", "/statement/focus", "/requests", "/people", "/budgets"];
  const paths = views.flatMap((path) =>
    ["html", "json", "csv"].map((format) => `${path}${path.includes("?") ? "&" : "?"}format=${format}`),
  );
  const sees = {};
  for (const login of Object.keys(GROUPS)) {
    const all = await Promise.all([...paths, "/statement/focus", pageOf("bob").slice(url().length)].map((path) => text(login, path)));
    sees[login] = all.some((shown) => shown.includes(emailOf("bob")));
  }
  assert.deepEqual(sees, { pat: true, fay: true, lea: true, bob: true, vic: true, oda: true, ann: false, sam: false });
  assert.match(await text("fay", "/statement/focus"), /x_PersonName.*bob@example.org/s);
  assert.doesNotMatch(await (await fetch(`${at("ops")}/metrics`)).text(), /example\.org|Test (ann|bob)/);
});

test("an owner grants one person more, within the ceiling and the team's budget", async () => {
  const grant = (by, to, amount, until = day(1)) =>
    post(by, "/people/grant", { person: `${identity.issuer}#${to}`, budget: "day engineering", amount, until });
  const rejections = [
    ["lea", "ann", "20.01"],
    ["lea", "ann", "5", day(-1)],
    ["lea", "lea", "5"],
    ["pat", "nobody", "5"],
    ["ann", "ann", "5"],
    ["bob", "ann", "5"],
    ["sam", "ann", "5"],
    ["fay", "ann", "5"],
  ];
  for (const rejected of rejections) assert.match(`${(await grant(...rejected)).status()}`, /^4/, `${rejected}`);
  assert.deepEqual((await json(pages.lea, pageOf("ann"))).grants, []);
  const edited = async (form) => (await post("oda", "/team/plan?organisation=acme&workspace=engineering", form)).status();
  assert.deepEqual([await edited({ "limit.1": "1000" }), await edited({ spend_per_month: "10" })], [403, 200]);

  await pages.lea.goto(pageOf("ann"));
  await pages.lea.getByLabel("Amount on top").fill("1");
  await pages.lea.getByLabel("Last day").fill(day(1));
  await pages.lea.getByLabel(/^Reason/).fill("a migration");
  await click(pages.lea, "Grant");
  await mayUse(keys.ann, 3);
  await mayUse(keys.bob, 2);
  await screenshot(pages.lea, "person");
  assert.deepEqual([await status(keys.ann), await status(keys.ann)], [200, 402]);
  assert.match(await text("pat", "/changes?q=migration"), /lea@example.org.*Grant \$1 .*person ann@example.org/);

  command("people", "grant", "ANN@example.org", "--workspace", "engineering", "--amount", "20", "--until", day(0));
  await waitFor("she is served again", async () => (await status(keys.ann)) === 200);
  const statuses = [];
  while (statuses.length < 4) statuses.push(await status(keys.ann));
  assert.deepEqual(statuses, [200, 200, 200, 402], "the team has $9");

  const soon = new Date(Date.now() + 5000).toISOString();
  command("people", "grant", emailOf("bob"), "--workspace", "engineering", "--amount", "1", "--until", soon);
  await mayUse(keys.bob, 3);
  await mayUse(keys.bob, 2);
});

test("no export is cut off", async () => {
  for (let number = 0; number < 120; number++) {
    const claims = {
      iss: identity.issuer,
      aud: "cli",
      sub: `seller-${number}`,
      groups: ["sellers"],
      exp: Math.floor(Date.now() / 1000) + 600,
    };
    const signed = [{ alg: "RS256", kid: "first" }, claims]
      .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
      .join(".");
    const signature = sign("sha256", Buffer.from(signed), createPrivateKey({ key: signingKey, format: "jwk" })).toString("base64url");
    assert.equal(await status(`${signed}.${signature}`), 200);
  }
  for (const path of ["/people?", "/requests?", "/statement?by=person&", "/usage?by=person&"]) {
    const people = async () => new Set((await text("sam", `${path}format=csv`)).match(/seller-\d+/g)).size;
    await waitFor(`${path} has everybody`, async () => (await people()) === 120);
  }
  const filtered = async (login) => (await pages[login].request.get(url("/usage?key=jwt:company:seller-1"))).status();
  assert.deepEqual([await filtered("sam"), await filtered("ann")], [200, 403]);
});

test("disabling names the keys that stop and keeps those of services; a name can then be erased", async () => {
  assert.throws(() => command("people", "disable", "nobody@example.org"), /nobody@example.org/);
  await pages.pat.goto(url("/people"));
  await pages.pat.getByLabel("E-mail address, name or ID").fill("Lea@Example.org");
  await pages.pat.getByLabel(/^Reason/).fill("has left");
  await click(pages.pat, "Disable…");
  assert.match(await pages.pat.locator("main").innerText(), /for teams.*search-service/);
  await click(pages.pat, "Disable");
  assert.match(command("people", "disable", "BOB@example.org", "--wait"), /laptop/);
  assert.deepEqual([(await described(keys.bob)).status, (await described(keys.service)).status], [401, 200]);
  assert.ok((await json(pages.pat, pageOf("lea"))).disabled);

  const { total } = await json(pages.fay, url("/statement?by=person"));
  assert.throws(() => command("people", "erase", emailOf("ann")), /disable/i);
  command("people", "erase", emailOf("bob"));
  for (const path of ["/people?format=csv", "/statement?by=person,key&format=csv", "/statement/focus", "/requests?format=csv", "/keys"]) {
    assert.doesNotMatch(await text("pat", path), /bob@example.org|Test bob/, path);
  }
  assert.deepEqual((await json(pages.fay, url("/statement?by=person"))).total, total);
  assert.match(await text("fay", "/statement?by=person"), /erased-/);
  command("people", "enable", `${identity.issuer}#bob`);
  assert.doesNotMatch(await text("fay", "/statement?by=person"), /erased-/);
});

test("no page speaks of a mesh or hides a part of a table, and a phone shows the newest health", async () => {
  const page = pages.pat;
  const paths = Object.entries(await allPages(page, url())).filter(
    ([name, path]) => !/kelpforge|tidal|search/.test(path) && !/-form/.test(name),
  );
  const found = [];
  for (const path of [...paths.map(([, path]) => path), "/health/house", "/models/house/chat", pageOf("ann").slice(url().length)]) {
    assert.equal((await page.goto(url(path))).status(), 200, path);
    const lines = (await page.locator("body").innerText()).split("\n");
    found.push(...lines.filter((line) => /\b(mesh(es)?|edges?|leaders?|local)\b/i.test(line)).map((line) => `${path}: ${line}`));
    await assertTablesFit(page);
  }
  assert.deepEqual(found, []);
  await assertAccessible(page);
  assert.ok(!(await page.getByRole("link", { name: "Experiments" }).isVisible()));

  await page.setViewportSize(PHONE.viewport);
  await page.goto(url("/health"));
  for (const part of await page.locator(".matrix tbody tr").first().locator("svg, .state").all()) {
    const box = await part.boundingBox();
    assert.ok(box.x + box.width <= PHONE.viewport.width, await part.evaluate((one) => one.outerHTML));
  }
  await page.setViewportSize(DESKTOP.viewport);
  assert.deepEqual(page.problems, []);
});

// A person is one subject for tokens, personal keys and console sessions. A control node, an edge and a real OpenID provider; needs no browser.
// Every response costs $1. The tests run in order.

import assert from "node:assert/strict";
import { createPrivateKey, sign } from "node:crypto";
import { writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { confirmSignIn, newSigningKey, startIdentityProvider } from "./identity-provider.mjs";
import { listen, readBody, sendJson } from "./loopback.mjs";
import { BINARY, chat, freePorts, responds, Sandbox, tidegate, waitFor } from "./processes.mjs";

const sandbox = new Sandbox();
const signingKey = newSigningKey("first");
const groups = { ann: ["team-interns"], bob: ["team-staff"], cat: ["team-guests"], dan: ["team-staff"], root: ["admins"] };
let at, identity, provider, control, edge, declared, ann, annsKey, userinfoFails;

const admin = (...options) => JSON.parse(tidegate(...options, "--json", "--control", at("admin"), "--data-dir", sandbox.path("c1")));
const status = async (key, model = "house/small") => (await chat(at("api"), key, { model, max_tokens: 10 })).status;
const described = (key) => fetch(`${at("api")}/v1/key`, { headers: { authorization: `Bearer ${key}` } });
const becomes = (key, expected) => waitFor(`the edge responds ${expected}`, async () => (await described(key)).status === expected);
const remaining = async (key) => (await (await described(key)).json()).data.limit_remaining;

function tokenOf(sub) {
  const claims = { iss: identity.issuer, aud: "cli", sub, groups: groups[sub], exp: Math.floor(Date.now() / 1000) + 600 };
  const text = [{ alg: "RS256", kid: "first" }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${text}.${sign("sha256", Buffer.from(text), createPrivateKey({ key: signingKey, format: "jwk" })).toString("base64url")}`;
}

/** A console session. `request` is a POST if it gets a form. */
async function signIn(login) {
  const { cookie, page } = await confirmSignIn(`${at("console")}/sign-in/oidc`, login);
  const request = (path, form) =>
    fetch(at("console") + path, {
      method: form ? "POST" : "GET",
      body: form && new URLSearchParams({ reason: "a test", nonce: `${Math.random()}`, ...form }),
      headers: { cookie, "sec-fetch-site": "same-origin" },
      redirect: "manual",
    });
  const newKey = async () => {
    const [key] = (await (await request("/keys", { name: "mine", team: "workspace:eng" })).text()).match(/tg_live_\w{40,}/);
    await becomes(key, 200);
    return key;
  };
  return { page, request, newKey, isValid: async () => (await request("/usage?format=json")).status === 200 };
}

/** A stream that lasts until it is cut. */
async function openStream(key) {
  const body = JSON.stringify({ model: "house/small", stream: true, messages: [{ role: "user", content: "Hello" }] });
  const response = await fetch(`${at("api")}/v1/chat/completions`, { method: "POST", headers: { authorization: `Bearer ${key}` }, body });
  assert.equal(response.status, 200);
  return response;
}

async function respond(request, response) {
  const body = await readBody(request);
  const head = { id: "c", created: 1, model: "m" };
  if (!body.includes('"stream":true')) {
    const choices = [{ index: 0, finish_reason: "stop", message: { role: "assistant", content: "pong" } }];
    const usage = { prompt_tokens: 1, completion_tokens: 10, total_tokens: 11 };
    return sendJson(response, { ...head, choices, usage });
  }
  response.writeHead(200, { "content-type": "text/event-stream" });
  const chunk = `data: ${JSON.stringify({ ...head, choices: [{ index: 0, delta: { content: "more" } }] })}\n\n`;
  const timer = setInterval(() => response.write(chunk), 50);
  response.on("close", () => clearInterval(timer));
}

const address = (name) => at(name).replace("http://", "");
// A process is ready before its console is.
const consoleListens = () => waitFor("the console listens", () => responds(`${at("console")}/livez`));
const consoleSection = (more) => ({
  listen: address("console"),
  url: at("console"),
  session_key: "env:SESSION_KEY",
  oidc: { issuer: identity.issuer, client_id: "tidegate", client_secret: "env:CLIENT_SECRET" },
  ...more,
});

async function startControl({ bindExisting = false, danIs = "owner" } = {}) {
  const bindings = [
    { role: "key-admin", groups: ["admins"] },
    { role: "member", groups: ["team-*"], workspace: "eng" },
    { role: danIs, subjects: ["dan"], workspace: "eng" },
    { role: "member", subjects: ["bob"], workspace: "new" },
  ];
  const file = sandbox.write("control.yaml", {
    name: "c1",
    data_dir: sandbox.path("c1"),
    cluster: { id: "one", founder: "c1" },
    ...Object.fromEntries(["raft", "sync", "admin"].map((name) => [name, { listen: address(name) }])),
    operations: { address: address("controlOperations") },
    sealing: { key_file: sandbox.path("kek.pub") },
    console: consoleSection({ bindings, bind_existing_keys: bindExisting }),
  });
  control = await sandbox.start(BINARY, ["control", "--config", file], () => responds(`${at("controlOperations")}/readyz`));
  await consoleListens();
}

const edgeFile = (more) =>
  sandbox.write("edge.yaml", {
    listeners: [{ address: address("api") }],
    operations: { address: address("operations") },
    limits: { unready_before_drain: "0s", auth_failures_per_minute: 0 },
    ledger: { directory: sandbox.path(more.control ? "ledger" : "standalone") },
    ...more,
  });

async function startEdge(more = { control: { endpoints: [at("sync")], kek: sandbox.path("kek"), state_dir: sandbox.path("state") } }) {
  edge = await sandbox.start(BINARY, ["edge", "--config", edgeFile(more)], () => responds(`${at("operations")}/readyz`));
  if (more.console) await consoleListens();
}

before(async () => {
  const names = ["raft", "sync", "admin", "controlOperations", "console", "api", "operations", "identity", "provider"];
  const first = await freePorts(names.length);
  const port = (name) => first + names.indexOf(name);
  at = (name) => `http://127.0.0.1:${port(name)}`;
  const onRequest = (context) => {
    if (userinfoFails && context.path === "/me") context.status = 500;
  };
  const options = { keys: [signingKey], groupsOf: (login) => groups[login], onRequest };
  identity = await startIdentityProvider(port("identity"), `${at("console")}/sign-in/callback`, options);
  provider = await listen(port("provider"), respond);
  const models = ["house/small", "house/large"];
  const budget = { limits: [{ spend_per_day: 3 }] };
  const mappings = [
    { claims: { groups: "team-interns" }, workspace: "eng", policy: { allowed_models: ["house/small"], ...budget } },
    { claims: { groups: "team-staff" }, workspace: "eng" },
    { claims: { groups: "team-guests" }, policy: budget },
  ];
  declared = {
    providers: { up: { base_url: `${at("provider")}/v1`, credentials: ["env:SIMULATED_KEY"] } },
    models: Object.fromEntries(models.map((model) => [model, {}])),
    endpoints: models.map((model) => ({ provider: "up", model, context_length: 100000, prices: { prompt: 0, completion: 100000 } })),
    organisations: { acme: {} },
    workspaces: { eng: { organisation: "acme" } },
    issuers: { company: { issuer: identity.issuer, audiences: ["cli"], mappings } },
  };
  tidegate("kek", "new", "--out", sandbox.path("kek"));
  writeFileSync(sandbox.path("kek.pub"), tidegate("kek", "public", sandbox.path("kek")));
  await startControl();
  admin("apply", "-f", sandbox.write("mesh.yaml", declared), "--yes", "--immediate");
  await startEdge();
  await becomes(tokenOf("ann"), 200);
});

after(async () => {
  identity?.stop();
  provider?.stop();
  await sandbox.close();
});

test("keys and tokens share a budget and a list of models, and a revoked key's spend counts after a restart", async () => {
  ann = await signIn("ann");
  const revoked = await ann.newKey();
  annsKey = await ann.newKey();
  assert.deepEqual([await status(annsKey, "house/large"), await status(tokenOf("ann"), "house/large")], [403, 403]);
  assert.deepEqual([await status(revoked), await status(tokenOf("ann")), await status(annsKey)], [200, 200, 200]);
  assert.deepEqual([await status(annsKey), await status(tokenOf("ann"))], [402, 402]);
  admin("keys", "revoke", revoked.slice(8, 18), "--wait");
  await edge.stop();
  await startEdge();
  await becomes(tokenOf("ann"), 200);
  const used = async (key) => (await (await described(key)).json()).data.tidegate.limits[0].used;
  assert.deepEqual([await used(tokenOf("ann")), await used(await ann.newKey())], [3, 3]);
});

test("they share it also if the mapping has no workspace", async () => {
  await waitFor("a token is served", async () => (await status(tokenOf("cat"))) === 200);
  const key = await (await signIn("cat")).newKey();
  await waitFor("the key knows of it", async () => (await remaining(key)) === 2);
  assert.deepEqual(
    [await status(key), await status(tokenOf("cat")), await status(key), await status(tokenOf("cat"))],
    [200, 200, 402, 402],
  );
});

test("a key follows the groups of the last sign-in", async () => {
  groups.ann = [];
  assert.match((await signIn("ann")).page, /has no role here/);
  await becomes(annsKey, 403);
  groups.ann = ["team-staff"];
  ann = await signIn("ann");
  await waitFor("she may use the other model", async () => (await status(annsKey, "house/large")) === 200);
});

test("a key keeps no access after a sign-in whose claims are incomplete or too large to store", async () => {
  const many = Array.from({ length: 300 }, (_, number) => `${number}`.padEnd(1000, "x"));
  for (const [fails, more] of [
    [true, []],
    [false, many],
  ]) {
    [userinfoFails, groups.ann] = [fails, ["team-interns", ...more]];
    await signIn("ann");
    await becomes(annsKey, 403);
    [userinfoFails, groups.ann] = [false, ["team-staff"]];
    ann = await signIn("ann");
    await becomes(annsKey, 200);
  }
});

test("disabling a person ends their session, token, key and streams, and enabling undoes it", async () => {
  const [bob, credentials] = [await signIn("bob"), [annsKey, tokenOf("ann")]];
  const streams = await Promise.all(credentials.map(openStream));
  const { keys, confirmed } = admin("people", "disable", "jwt:company:ann", "--wait", "--kill-streams");
  assert.deepEqual([keys.length, confirmed], [2, 1]);
  assert.deepEqual([await status(annsKey), await status(credentials[1]), await ann.isValid()], [401, 401, false]);
  for (const stream of streams) assert.match(await stream.text(), /was revoked/);
  assert.match((await signIn("ann")).page, /is disabled here/);
  assert.deepEqual([await status(tokenOf("bob")), await bob.isValid()], [200, true]);

  const root = await signIn("root");
  assert.match(await (await root.request("/people?q=ann")).text(), /Test ann.*Disabled/);
  assert.equal((await root.request("/people/enable", { person: `${identity.issuer}#ann` })).status, 303);
  for (const credential of credentials) {
    await becomes(credential, 200);
    let text = "";
    for await (const chunk of (await openStream(credential)).body) {
      text += Buffer.from(chunk);
      if (text.split('"more"').length > 4) break;
    }
    assert.doesNotMatch(text, /was revoked/);
  }
  assert.deepEqual([await ann.isValid(), await (await signIn("ann")).isValid()], [false, true]);
});

test("a key that is not personal becomes so only by `bind_existing_keys`", async () => {
  const key = await (await signIn("dan")).newKey();
  groups.dan = ["team-interns"];
  for (const bindExisting of [false, true]) {
    await control.stop();
    await startControl({ bindExisting, danIs: "member" });
    await signIn("dan");
    assert.equal(admin("people", "show", "jwt:company:dan").keys.length, Number(bindExisting));
  }
  await waitFor("the key obeys his mapping", async () => (await status(key, "house/large")) === 403);
});

test("a member of a team that is newer than their sign-in gets no key that would not work", async () => {
  const earlier = await signIn("bob");
  const workspaces = { ...declared.workspaces, new: { organisation: "acme" } };
  admin("apply", "-f", sandbox.write("mesh.yaml", { ...declared, workspaces }), "--yes", "--immediate");
  const form = { name: "mine", team: "workspace:new" };
  assert.match(await (await earlier.request("/keys?scope=workspace:new", form)).text(), /You joined this team after your last sign-in/);
  const [key] = (await (await (await signIn("bob")).request("/keys?scope=workspace:new", form)).text()).match(/tg_live_\w{40,}/);
  await becomes(key, 200);
});

test("an edge keeps rejecting a disabled person after a restart without the control plane", async () => {
  admin("people", "disable", "jwt:company:ann", "--wait");
  await control.stop();
  await edge.stop();
  await startEdge();
  await becomes(tokenOf("bob"), 200);
  assert.deepEqual([await status(annsKey), await status(tokenOf("ann"))], [401, 401]);
});

test("a standalone edge disables a person in its file", async () => {
  await edge.stop();
  const file = { ...declared, console: consoleSection({ bindings: [{ role: "viewer", groups: ["team-*"] }] }) };
  await startEdge(file);
  const session = await signIn("bob");
  await becomes(tokenOf("bob"), 200);
  assert.ok(await session.isValid());
  edgeFile({ ...file, issuers: { company: { ...declared.issuers.company, disabled_subjects: ["bob"] } } });
  await becomes(tokenOf("bob"), 401);
  assert.deepEqual([await session.isValid(), await status(tokenOf("ann"))], [false, 200]);
});

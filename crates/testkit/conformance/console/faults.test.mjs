// What the Overview of a real mesh says during each fault, how soon, and that it turns green again.
//
// Most faults take a minute to be over, so only one runs unless TIDEGATE_WHOLE is set. TIDEGATE_FAULTS takes a regular expression of names.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { BINARY, freePorts, responds, Sandbox, tidegate, waitFor } from "./processes.mjs";

const NAMED_WITHIN_MS = 15_000;
/** A provider is degraded until its failure rate has faded, which takes over 2 minutes after errors. */
const GREEN_WITHIN_MS = 300_000;
const sandbox = new Sandbox();
const processes = {};
let port, cookie, key;
let served = 0;

const at = (offset) => `127.0.0.1:${port + offset}`;
const admin = (...options) => tidegate(...options, "--control", `http://${at(23)}`, "--data-dir", sandbox.path("c1"));
const script = (text = "") => fetch(`http://${at(0)}/sims/brightwater/fault${text && `?script=${text}`}`, { method: "POST" });

const start = {
  redis: () => sandbox.start("redis-server", ["--port", `${port + 1}`, "--bind", "127.0.0.1", "--save", ""], () => true),
  node: (n) => {
    const own = (offset) => at(10 + 10 * n + offset);
    const config = sandbox.write(`c${n}.yaml`, {
      name: `c${n}`,
      region: "eu",
      data_dir: sandbox.path(`c${n}`),
      raft: { listen: own(1), peers: n > 1 ? [at(21)] : [] },
      sync: { listen: own(2) },
      admin: { listen: own(3) },
      sealing: { key_file: sandbox.path("kek.pub") },
      console: { listen: own(5), url: `http://${own(5)}`, session_key: "env:SESSION_KEY" },
    });
    return sandbox.start(BINARY, ["control", "--config", config], () => responds(`http://${own(5)}/livez`));
  },
  edge: (n) => {
    const config = sandbox.write(`edge-${n}.yaml`, {
      region: "eu",
      listeners: [{ address: at(1 + n) }],
      operations: { address: at(3 + n) },
      limits: { unready_before_drain: "0s" },
      quota: { redis: { address: at(1) } },
      ledger: { directory: sandbox.path(`ledger-${n}`) },
      control: { endpoints: [22, 32, 42].map((offset) => `http://${at(offset)}`), name: `edge-${n}`, kek: sandbox.path("kek") },
    });
    return sandbox.start(BINARY, ["edge", "--config", config], () => responds(`http://${at(3 + n)}/readyz`));
  },
};

function apply() {
  const endpoint = { provider: "brightwater", upstream_model: "harbor", prices: { prompt: 2, completion: 8 }, context_length: 9000 };
  const file = sandbox.write("mesh.yaml", {
    providers: { brightwater: { name: "Brightwater", base_url: `http://${at(10)}/v1`, credentials: ["env:SIMULATED_KEY"] } },
    models: { "tidal/harbor": {} },
    endpoints: [{ ...endpoint, model: "tidal/harbor" }],
  });
  admin("apply", "-f", file, "--yes", "--immediate", "--reason", "a test");
}

/** Only an edge can know that it lacks a file. */
function applyRejected() {
  const spec = { base_url: `https://${at(9)}/v1`, credentials: ["none"], tls: { extra_roots: [sandbox.path("missing.pem")] } };
  const endpoint = { provider: "second", model: "tidal/harbor", prices: { prompt: 2, completion: 8 }, context_length: 9000 };
  const upserts = [
    { kind: "provider", name: "second", spec },
    { kind: "endpoint", name: "tidal/harbor@second", spec: endpoint },
  ];
  return call("POST", "/apply", { upserts, immediate: true });
}

async function call(method, path, fields) {
  const body = JSON.stringify({ ...fields, reason: "a test" });
  const token = readFileSync(sandbox.path("c1/secrets/admin-token"), "utf8").trim();
  const headers = { "content-type": "application/json", authorization: `Bearer ${token}` };
  const response = await fetch(`http://${at(23)}/admin/v1${path}`, { method, headers, body });
  assert.equal(response.status, 200, await response.text());
}

/** Edges retry a rejected credential only after 10 minutes, unless it is replaced. The provider accepts only the first secret. */
async function replaceCredential() {
  for (const secret of ["another-key", "simulated-provider-key"]) {
    await call("PUT", "/credentials", { provider: "brightwater", credential: "SIMULATED_KEY", secret });
  }
}

const provider = (text) => [() => script(text), () => script()];
const processesOf = (names, restart) => [
  () => Promise.all(names.map((name) => processes[name].stop("SIGKILL"))),
  () => Promise.all(names.map(async (name) => (processes[name] = await restart(Number(name.at(-1)))))),
];

/** What the Overview must say, how the fault begins, and how it ends. */
const FAULTS = {
  "provider returns 500": [/errors at Brightwater|Brightwater is .*(to it fail|have failed)/, ...provider("status=500")],
  "provider resets connections": [/errors at Brightwater|Brightwater is .*(to it fail|have failed)/, ...provider("reset")],
  "provider hangs": [/no response in time from Brightwater|Brightwater is .*(does not respond|have hung)/, ...provider("hang")],
  "provider stalls streams": [/Brightwater is .*(does not respond|have hung)/, ...provider("stall=2")],
  "provider cuts streams": [/streams from Brightwater break off|Brightwater is .*(to it fail|have failed)/, ...provider("cut=2")],
  "provider returns malformed JSON": [/errors at Brightwater|Brightwater is .*(to it fail|have failed)/, ...provider("malformed")],
  "provider returns 429": [/rate limit/, ...provider("status=429")],
  "credential rejected": [/credential/, () => script("status=401"), () => script().then(replaceCredential)],
  "last provider drained": [
    /drained/,
    () => admin("drain", "provider", "brightwater", "--reason", "a test"),
    () => admin("drain", "provider", "brightwater", "--lift", "--reason", "a test"),
  ],
  "Redis killed": [/Redis does not respond/, ...processesOf(["redis"], start.redis)],
  "edge killed": [/Edges that have disconnected without notice.*: edge-2/, ...processesOf(["edge2"], start.edge)],
  "quorum lost": [/has no quorum/, ...processesOf(["node2", "node3"], start.node)],
  "configuration rejected": [
    /Edges that reject the newest configuration/,
    applyRejected,
    () =>
      call("DELETE", "/resources/endpoint/tidal/harbor@second?immediate=true&force=true").then(() =>
        call("DELETE", "/resources/provider/second?immediate=true&force=true"),
      ),
  ],
};

/** The class and the text of each notice of the verdict. */
async function verdict() {
  const page = await (await fetch(`http://${at(25)}/`, { headers: { cookie } })).text();
  const notices = page.matchAll(/<div class="notice (\w+)">.*?<p class="text">(.*?)(?:<small|<\/p>)/g);
  return [...notices].map(([, color, html]) => ({ color, text: html.replace(/<.*?>/g, "").trim() }));
}

const isGreen = async () => (await verdict()).map(({ color }) => color).join() === "ok";

/** Hung requests count again when their clients give up, after 20 s. The notice that this brings must not pass for that of the next fault. */
function waitForLastingGreen() {
  let since = Date.now();
  const hasLasted = async () => {
    if (!(await isGreen())) since = Date.now();
    return Date.now() - since >= 25_000;
  };
  return waitFor("it stays green", hasLasted, GREEN_WITHIN_MS);
}

/** Five streams a second, in turn to each edge, until the function that it returns is called. */
function traffic() {
  const stop = new AbortController();
  const send = (n) =>
    fetch(`http://${at(2 + (n % 2))}/v1/chat/completions`, {
      method: "POST",
      headers: { authorization: `Bearer ${key}` },
      body: JSON.stringify({ model: "tidal/harbor", stream: true, max_tokens: 20, messages: [{ role: "user", content: "Hello" }] }),
      signal: AbortSignal.any([stop.signal, AbortSignal.timeout(20_000)]),
    }).then((response) => response.text().then(() => (served += Number(response.ok))));
  const running = (async () => {
    for (let n = 0; !stop.signal.aborted; n += 1) {
      send(n).catch(() => {});
      await pause(200);
    }
  })();
  return () => stop.abort() ?? running;
}

let stopTraffic;
let hasHadFault = false;

before(async () => {
  port = await freePorts(50);
  await sandbox.start(BINARY, ["dev", "providers", "--reliable", "--address", at(0)], () => responds(`http://${at(0)}/readyz`));
  tidegate("kek", "new", "--out", sandbox.path("kek"));
  writeFileSync(sandbox.path("kek.pub"), tidegate("kek", "public", sandbox.path("kek")));
  processes.redis = await start.redis();
  for (const n of [1, 2, 3]) processes[`node${n}`] = await start.node(n);
  admin("control", "init", "--cluster-id", "test");
  for (const name of ["c2", "c3"]) tidegate("control", "join", "--data-dir", sandbox.path(name));
  apply();
  const policy = sandbox.write("policy.json", { on_store_down: "closed", limits: [{ requests_per_minute: 100_000 }] });
  key = admin("keys", "create", "--name", "app", "--policy", policy);
  for (const n of [1, 2]) processes[`edge${n}`] = await start.edge(n);
  const signedIn = await fetch(tidegate("console", "link", "--config", sandbox.path("c1.yaml")), { redirect: "manual" });
  cookie = signedIn.headers.get("set-cookie").split(";")[0];
  stopTraffic = traffic();
  // Until then, an edge cannot tell a silent provider from a slow one.
  await waitFor("the edges know the provider's usual times", () => served >= 60);
});

after(async () => {
  await stopTraffic?.();
  await sandbox.close();
});

const chosen = new RegExp(process.env.TIDEGATE_FAULTS ?? (process.env.TIDEGATE_WHOLE ? "" : "edge killed"));
for (const [name, [cause, begin, end]] of Object.entries(FAULTS).filter(([name]) => chosen.test(name))) {
  test(`the Overview names the cause, and turns green again: ${name}`, async (context) => {
    await (hasHadFault ? waitForLastingGreen() : waitFor("it is green", isGreen));
    hasHadFault = true;
    await begin();
    const began = Date.now();
    let notices, named, namedMs;
    try {
      named = await waitFor("it names the cause", async () => {
        notices = await verdict();
        return notices.find(({ text }) => cause.test(text));
      });
      namedMs = Date.now() - began;
    } finally {
      await end();
    }
    assert.ok(notices.every(({ color }) => color !== "ok"));
    const ended = Date.now();
    await waitFor("it is green again", isGreen, GREEN_WITHIN_MS);
    const [first, last] = [namedMs, Date.now() - ended].map((ms) => (ms / 1000).toFixed(1));
    context.diagnostic(`after ${first} s: "${named.text}"; green ${last} s after the end`);
    // The default run shares its machine, so it judges no time.
    if (process.env.TIDEGATE_WHOLE) assert.ok(namedMs <= NAMED_WITHIN_MS, `${first} s`);
  });
}

test("the Overview counts the requests that wait for a model's only provider", { skip: !chosen.test("requests wait") }, async (context) => {
  await (hasHadFault ? waitForLastingGreen() : waitFor("it is green", isGreen));
  await script("hang");
  try {
    await waitFor("it counts them", async () => (await verdict()).some(({ text }) => /^\d+ requests wait for Brightwater/.test(text)));
  } finally {
    await script();
  }
  const ended = Date.now();
  await waitFor("it is green again", isGreen, GREEN_WITHIN_MS);
  context.diagnostic(`green ${((Date.now() - ended) / 1000).toFixed(1)} s after the end`);
});

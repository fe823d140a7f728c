// An empty `tidegate serve`, set up and run only through the console. The tests run in order.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { request as forward } from "node:http";
import { after, afterEach, before, test } from "node:test";
import { assertAccessible, json, launch, open } from "./browser.mjs";
import { listen, readBody } from "./loopback.mjs";
import { BINARY, chat, freePorts, responds, Sandbox, tidegate, waitFor } from "./processes.mjs";

const SECRET = "simulated-provider-key";
const sandbox = new Sandbox();
const alerts = [];
let browser, page, port, server, receiver, key;

const at = (offset) => `127.0.0.1:${port + offset}`;
const url = (path = "") => `http://${at(2)}${path}`;
const send = (fields, headers) => chat(`http://${at(1)}`, key, fields, headers);
const click = (name) => page.getByRole("button", { name, exact: true }).click();
const script = (text = "") => fetch(`http://${at(0)}/sims/brightwater/fault${text}`, { method: "POST" });

async function serve() {
  const options = ["--data-dir", sandbox.path("data"), "--listen", at(1), "--console", at(2), "--admin", at(3), "--ops", at(4)];
  server = await sandbox.start(BINARY, ["serve", ...options], () => responds(url("/livez")));
  const link = await waitFor("there is a link", () => {
    try {
      return tidegate("console", "link", "--data-dir", sandbox.path("data"));
    } catch {
      return false;
    }
  });
  await page.goto(link);
}

/** Fills in fields by their names. A list checks boxes. */
async function fill(fields) {
  for (const details of await page.locator("form details").all()) await details.evaluate((one) => one.setAttribute("open", ""));
  for (const [name, value] of Object.entries(fields)) {
    const field = page.locator(`form.card [name="${name}"]`).last();
    if (Array.isArray(value)) for (const one of value) await page.locator(`[name="${name}"][value="${one}"]`).check();
    else if (await field.evaluate((one) => one.tagName === "SELECT")) await field.selectOption(value);
    else await field.fill(value);
  }
}

async function review(fields) {
  await fill(fields);
  await click("Review the change");
  assert.equal(await page.locator("h1").innerText(), "Review the change", await page.locator("main").innerText());
}

async function confirm() {
  await page.getByLabel("Reason").fill("a test");
  await click("Apply");
}

/** Creates a resource through its form, and returns the YAML that its page offers. */
async function create(section, fields) {
  await page.goto(url(`/settings/${section}/edit`));
  await review(fields);
  await confirm();
  await page.getByText("Saved.").waitFor();
  return page.getByRole("region", { name: "YAML" }).innerText();
}

const testConnection = (result) =>
  waitFor(`the connection test says ${result}`, async () => {
    await click("Test the connection");
    return (await page.getByRole("region", { name: "Results by edge" }).innerText()).includes(result);
  });

before(async () => {
  port = await freePorts(20);
  await sandbox.start(BINARY, ["dev", "providers", "--reliable", "--address", at(0)], () => responds(`http://${at(0)}/readyz`));
  // A webhook's receiver, and the simulated provider with a list of models that needs its credential, as real ones do.
  receiver = await listen(port + 5, async (request, response) => {
    const { url: path, method, headers } = request;
    if (path === "/v1/models" && headers.authorization !== `Bearer ${SECRET}`) return response.writeHead(401).end();
    if (path.startsWith("/v1/")) {
      const relay = (reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers));
      return request.pipe(
        forward({ host: "127.0.0.1", port: port + 10, path, method, headers }, relay).on("error", () => response.destroy()),
      );
    }
    alerts.push({ path, body: JSON.parse(await readBody(request)) });
    response.end();
  });
  browser = await launch();
  page = await open(browser, url());
  await serve();
});

afterEach(() => {
  const toEdge = (problem) => problem === `http://${at(1)}/v1/chat/completions`;
  assert.deepEqual(
    page.problems.splice(0).filter((problem) => !toEdge(problem)),
    [],
  );
});

after(async () => {
  await browser?.close();
  receiver?.stop();
  await sandbox.close();
});

test("a provider is added with its plan, and its connection test tells a wrong secret from a right one", async () => {
  assert.equal(page.url(), url("/setup"));
  await assertAccessible(page);
  await page.goto(url("/settings/providers/edit"));
  await fill({ name: "brightwater", secret: "wrong", "spec.base_url": "not an address" });
  await click("Review the change");
  assert.match(await page.getByRole("alert").innerText(), /base_url/);
  assert.equal(await page.locator("[name=name]").inputValue(), "brightwater");
  await assertAccessible(page);
  await review({ secret: "wrong-secret", "spec.base_url": `http://${at(5)}/v1` });
  assert.ok(!(await page.content()).includes("wrong-secret"));
  await assertAccessible(page);
  await confirm();
  await testConnection("Failed");
  await page.getByLabel("New secret").fill(SECRET);
  await page.getByLabel("Reason").fill("a test");
  await click("Replace");
  await testConnection("Passed");
  await assertAccessible(page);
  await fill({ "spec.base_url": `http://${at(10)}/v1` });
  await click("Review the change");
  assert.match(await page.getByRole("alert").innerText(), /would go to a new destination/);
  await review({ secret: SECRET });
  await confirm();
});

test("a model and its price lead to the first response, and the playground holds a conversation", async () => {
  await create("models", { name: "tidal/harbor" });
  const endpoint = { "spec.model": "tidal/harbor", "spec.provider": "brightwater", "spec.upstream_model": "harbor" };
  await create("endpoints", {
    ...endpoint,
    "spec.prices.prompt": "2000.5",
    "spec.prices.completion": "8000",
    "spec.context_length": "9000",
  });
  await page.goto(url("/keys"));
  await page.getByLabel("Name", { exact: true }).fill("first");
  await page.getByLabel("Cost tags").fill("project=atlas");
  await page.getByLabel("Reason").fill("a test");
  await click("Create key");
  key = await page.locator("#secret pre").innerText();
  assert.match(await page.getByRole("region", { name: "curl" }).innerText(), new RegExp(`${at(1)}/v1/chat.*tidal/harbor`, "s"));
  await waitFor("the key works", async () => (await send()).status === 200);

  await page.getByText("System prompt and parameters").click();
  await page.getByLabel("System prompt").fill("Be brief.");
  await page.getByLabel("Most output tokens").fill("7");
  await click("Run");
  await page.locator("#prompt").fill("And then?");
  const [request] = await Promise.all([page.waitForRequest((one) => one.postData()?.includes("And then?")), click("Reply")]);
  const { messages, max_tokens } = request.postDataJSON();
  assert.deepEqual([messages.map(({ role }) => role).join(), max_tokens], ["system,user,assistant,user", 7]);
  await waitFor("the checklist is done", async () => (await json(page, url("/setup"))).has_response);

  await page.goto(url("/playground"));
  await page.getByLabel("API key").fill(key);
  await click("Add a model");
  await page.getByLabel("Model 3").waitFor();
  assert.equal(await page.getByLabel("API key").inputValue(), key);
});

test("the playground shows a cut response, reasoning and a refusal as such, and keeps them after Back", async () => {
  const texts = (kind) => page.locator(`[data-output] .${kind}`).allInnerTexts();
  const run = async () => {
    await click("Run");
    await page.getByRole("link", { name: "Show this request" }).waitFor();
  };
  await page.goto(url("/playground"));
  await page.getByLabel("API key").fill(`${key.slice(0, 12)}…`);
  assert.ok(await page.getByLabel("API key").evaluate((input) => input.validity.patternMismatch));
  await page.getByLabel("API key").fill(key);
  await page.getByText("System prompt and parameters").click();
  await page.getByLabel("Most output tokens").fill("2");
  await run();
  assert.match((await texts("ending")).join(), /^Cut off/);

  const chunks = [{ delta: { reasoning: "Let me see" } }, { delta: { refusal: "I cannot" } }, { delta: {}, finish_reason: "stop" }];
  const body = chunks.map((choice) => `data: ${JSON.stringify({ choices: [choice] })}\n\n`).join("");
  const headers = { "access-control-allow-origin": "*" };
  await page.route("**/v1/chat/completions", (route) => route.fulfill({ body, headers }), { times: 1 });
  await run();
  await waitFor("the conversation is saved", () => page.evaluate(() => JSON.stringify(history.state).includes("I cannot")));
  await page.goto(url("/models"));
  await page.goBack();
  await page.getByRole("button", { name: "Reply" }).waitFor();
  assert.deepEqual([await texts("reasoning"), await texts("refusal"), await texts("ending")], [["Let me see"], ["I cannot"], []]);
  assert.ok(!JSON.stringify(await page.evaluate(() => history.state)).includes(key));
  await assertAccessible(page);
});

test("a key is renamed, restricted, disabled and enabled", async () => {
  const becomes = (status) => waitFor(`the key gets ${status}`, async () => (await send()).status === status);
  const edit = async (label, value) => {
    await page.getByLabel(label).fill(value);
    await click("Review the change");
    await assertAccessible(page);
    await confirm();
  };
  await page.goto(url("/keys"));
  await page.getByRole("link", { name: "first", exact: true }).click();
  await edit(/^Name$/, "renamed");
  assert.equal(await page.locator("h1").innerText(), "renamed");
  await edit(/^Name$/, "first");

  await edit("Allowed models", "tidal/harbr");
  assert.match(await page.getByRole("alert").innerText(), /tidal\/harbr/);
  assert.equal(await page.getByLabel("Allowed models").inputValue(), "tidal/harbr");
  await edit("Allowed models", "tidal/harbor");
  assert.deepEqual((await json(page, page.url())).policy.allowed_models, ["tidal/harbor"]);
  await edit("Allowed models", "");

  await click("Disable…");
  await page.getByLabel("Reason").fill("a test");
  await click("Disable");
  await becomes(401);
  await page.locator("form[action$=enable]").getByLabel("Reason").fill("a test");
  await click("Enable");
  await becomes(200);
  await page.goto(url("/changes?q=first"));
  assert.match(await page.locator("main").innerText(), /disabled: true → false.*name: first → renamed/s);
});

test("a form whose first response is lost still shows the new secret, and makes one key", async () => {
  await page.goto(url("/keys"));
  await page.getByLabel("Name", { exact: true }).fill("twice");
  await page.getByLabel("Reason").fill("a test");
  const form = await page.locator("#new-key form").evaluate((one) => Object.fromEntries(new FormData(one)));
  const lost = await page.request.post(url("/keys"), { form, headers: { "sec-fetch-site": "same-origin" } });
  await page.getByRole("button", { name: "Create key" }).dblclick();
  assert.ok((await lost.text()).includes(await page.locator("#secret pre").innerText()));
  assert.equal((await json(page, url("/keys?q=twice"))).keys.length, 1);
});

test("a refused deletion links to what blocks it, and that of a provider says what is lost", async () => {
  await page.goto(url("/settings/models/edit?name=tidal/harbor"));
  await click("Delete…");
  await page.getByRole("link", { name: /^Open the endpoint/ }).click();
  assert.equal(await page.locator('[name="spec.upstream_model"]').inputValue(), "harbor");

  await create("providers", { name: "spare", secret: SECRET, "spec.base_url": `http://${at(5)}/v1` });
  await click("Delete…");
  assert.match(await page.locator("main").innerText(), /secrets are deleted, so this cannot be taken back/);
  await confirm();
});

test("a drained provider sets no price, and its page follows a drain that is made elsewhere", async () => {
  const command = (...words) => tidegate(...words, "--reason", "a test", "--data-dir", sandbox.path("data"));
  const offer = async () => (await json(page, url("/compare?model=tidal/harbor")))[0];
  await create("providers", { name: "bargain", secret: SECRET, "spec.base_url": `http://${at(10)}/v1` });
  const endpoint = { "spec.model": "tidal/harbor", "spec.provider": "bargain", "spec.context_length": "9000" };
  await create("endpoints", { ...endpoint, "spec.upstream_model": "harbor", "spec.prices.prompt": "1", "spec.prices.completion": "2" });
  assert.equal((await offer()).prompt_usd_per_million, "1");

  await page.goto(url("/health/bargain"));
  command("drain", "provider", "bargain");
  await page.getByText("bargain is drained").waitFor();
  assert.deepEqual([(await offer()).prompt_usd_per_million, (await offer()).drained], ["2000.5", false]);
  await page.goto(url("/map"));
  await page.getByText("has 1 drained endpoint").waitFor();
});

test("one revision is taken back, and a later one stays", async () => {
  const classes = async () => (await json(page, url("/settings/classes"))).map(({ name }) => name);
  await create("classes", { name: "wrong", "spec.models": "tidal/harbor" });
  await create("classes", { name: "later", "spec.models": "tidal/harbor" });
  const takeBack = async (name) => {
    await page.goto(url(`/changes?q=${name}`));
    await page.getByRole("region", { name: "Audit entries" }).getByRole("link", { name }).last().click();
    await click("Review taking it back");
  };
  await takeBack("class wrong");
  assert.match(await page.locator("main").innerText(), /delete class wrong/);
  await assertAccessible(page);
  await page.getByLabel("Reason").fill("a test");
  await click("Take it back");
  assert.deepEqual(await classes(), ["later"]);
  await takeBack("class wrong");
  assert.match(await page.locator("main").innerText(), /Nothing can be taken back/);
  await page.goto(url("/settings/classes/edit?name=later"));
  await click("Delete…");
  await confirm();
});

test("a cheaper alternative leads to a split and its report", async () => {
  await create("models", { name: "tidal/reef-mini" });
  const endpoint = { "spec.model": "tidal/reef-mini", "spec.provider": "brightwater", "spec.upstream_model": "reef-mini" };
  await create("endpoints", { ...endpoint, "spec.prices.prompt": "1", "spec.prices.completion": "3", "spec.context_length": "9000" });
  await page.goto(url("/models/tidal/harbor"));
  await page.getByRole("link", { name: "Try in a split" }).click();
  await review({ "spec.share": "1" });
  await confirm();
  await waitFor("the split has a request", async () => (await send()).model === "tidal/reef-mini");
  await waitFor("it is reported", async () => (await json(page, url("/experiments"))).experiments[0].candidate.requests > 0);
  await page.goto(url("/experiments"));
  assert.match(await page.getByRole("region", { name: "Report of try-reef-mini" }).innerText(), /Cost per conversation.*Not enough data/s);
  await assertAccessible(page);
  const printed = tidegate("experiments", "try-reef-mini", "--data-dir", sandbox.path("data"));
  assert.match(printed, /100% of the conversations with tidal\/harbor go to tidal\/reef-mini.*Monthly saving: not enough data/s);
  await page.getByRole("link", { name: "Change…" }).click();
  await click("Delete…");
  await confirm();
  await waitFor("the split has ended", async () => (await send()).model === "tidal/harbor");
});

test("each other kind has a form, and its YAML is a file that changes nothing", async () => {
  const files = [
    await create("servers", { name: "gpus", "spec.inherits": "vllm", "spec.base_url": `http://${at(11)}/v1`, secret: SECRET }),
    await create("classes", { name: "coding", "spec.models": "tidal/harbor" }),
    await create("mcp", { name: "tickets", "spec.base_url": `http://${at(6)}/mcp` }),
    await create("guardrail-services", { name: "checker", "spec.service": "presidio", "spec.base_url": `http://${at(7)}` }),
    await create("organisations", { name: "acme", "spec.fee.markup_percent": "10" }),
    await create("workspaces", { name: "search", "spec.organisation": "acme" }),
    await create("role-bindings", { name: "search", "spec.role": "member", "spec.groups": "search", "spec.workspace": "search" }),
    await create("issuers", {
      name: "company",
      "spec.issuer": `http://${at(8)}`,
      "spec.audiences": "tidegate",
      "spec.mappings": "- claims: { groups: search }\n  workspace: search",
    }),
  ];
  for (const yaml of files) {
    writeFileSync(sandbox.path("copied.yaml"), yaml);
    const plan = JSON.parse(tidegate("diff", "-f", sandbox.path("copied.yaml"), "--json", "--data-dir", sandbox.path("data")));
    assert.deepEqual(plan.changes, [], yaml);
  }
  await page.goto(url("/settings/mcp/edit?name=tickets"));
  await click("Delete…");
  await confirm();
  await page.getByText("There are none yet").waitFor();
  await page.goto(url("/changes?q=tickets"));
  assert.equal(await page.getByRole("region", { name: "Audit entries" }).locator("tbody tr").count(), 2);
});

test("a guardrail is tried before it is saved, and its findings are shown", async () => {
  await page.goto(url("/settings/guardrails/edit"));
  await fill({ name: "mail", "spec.action": "mask", "spec.detect": ["email"], sample: "Write to ann@example.org" });
  await click("Try it");
  assert.match(await page.getByRole("status").last().innerText(), /Masked.*email/s);
  assert.doesNotMatch(await page.locator("pre.wrap").innerText(), /ann@/);
  await review({});
  await confirm();
  await create("defaults", { "spec.rules.guardrails": "mail", "spec.rules.request_tags": "feature" });
  await waitFor("a request is marked", async () => {
    await send({ messages: [{ role: "user", content: "Write to ann@example.org" }] });
    return (await json(page, url("/requests?outcome=flagged"))).requests.length;
  });
  await page.goto(url("/policies"));
  assert.match(await page.getByRole("region", { name: "Findings by guardrail" }).innerText(), /mail\s+mask\s+email/);
});

test("a webhook gets a test event, and an alert that names the model when spend is unusual", async () => {
  await create("webhooks", { name: "chat", "spec.base_url": `http://${at(5)}/hooks`, secret: "T1/B2" });
  await testConnection("Passed");
  assert.equal(alerts[0].path, "/hooks/T1/B2");
  await create("defaults", { "spec.rules.alerts": "chat", "spec.rules.spend_alert_minimum": "0.01" });
  const alert = await waitFor("the alert arrives", async () => (await send()) && alerts.find(({ body }) => body.type === "spend.unusual"));
  assert.match(alert.body.text, /first.*tidal\/harbor/);
});

test("the statement and its FOCUS file have the tags and the total of the usage", async () => {
  assert.equal((await send({}, { "x-tidegate-tags": "other=x" })).status, 400);
  assert.equal((await send({}, { "x-tidegate-tags": "feature=search" })).status, 200);
  const statement = await waitFor("the tagged request is counted", async () => {
    const found = await json(page, url("/statement?by=tag:project&by=tag:feature&by=model"));
    return found.rows.some(({ names }) => names.join() === "atlas,search,tidal/harbor") && found;
  });
  const picodollars = (usd) => BigInt(usd.replace(/^(-?\d+)\.?(\d*)$/, (_, whole, part) => whole + part.padEnd(12, "0")));
  const file = await (await page.request.get(url(`/statement/focus?month=${statement.month}`))).text();
  const [head, ...lines] = file.trim().split("\n");
  // The columns that are read here come before any that has a comma.
  const rows = lines.map((line) => Object.fromEntries(line.split(",").map((field, at) => [head.split(",")[at], field])));
  assert.equal(
    rows.reduce((sum, row) => sum + picodollars(row.BilledCost), 0n),
    picodollars(statement.total.charged_usd),
  );
  assert.deepEqual(new Set(rows.map((row) => row.ListUnitPrice)), new Set(["2000.5", "8000", "1", "3"]));
  assert.deepEqual((await json(page, url("/statement?by=user&by=key"))).total, statement.total);
  const input = rows.filter((row) => ["2000.5", "1"].includes(row.ListUnitPrice));
  assert.equal(
    input.reduce((sum, row) => sum + Number(row.ConsumedQuantity), 0),
    statement.total.prompt_tokens,
  );
  assert.ok(file.includes('"{""project"":""atlas"",""feature"":""search""}"'));
});

test("a failed request is found by its key's name, without the provider's message, after a restart", async () => {
  await script("?script=status=500");
  assert.ok((await send()).status >= 500);
  await script();
  const search = async () => (await json(page, url("/requests?q=FIR&outcome=failed&kind=chat"))).requests;
  const [{ id }] = await waitFor("it is listed", async () => (await search()).length && search());
  const { error } = await json(page, url(`/requests/${id}`));
  assert.ok(error.message && error.provider_message);
  await page.goto(url(`/requests?q=${id}`));
  await page.getByRole("region", { name: "Endpoints that were considered" }).waitFor();
  await server.stop();
  await serve();
  assert.equal((await search())[0].id, id);
  await page.goto(url(`/requests?q=${id}`));
  assert.equal(await page.locator("dt:text('The client got') + dd").innerText(), error.message);
  assert.equal(await page.locator("dt:text('The provider said')").count(), 0);
  await page.getByRole("heading", { name: "Attempts" }).waitFor();
  await page.getByText("Its routing decision was only in memory").waitFor();
  await assertAccessible(page);
});

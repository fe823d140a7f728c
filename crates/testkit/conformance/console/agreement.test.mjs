// Each fault of `tidegate dev mesh`, while it lasts and after its repair: all pages and commands agree with each other, and with what the
// demo's clients got. The tests run in order. With SCREENSHOTS, that folder gets every page during each fault.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { DESKTOP, json, launch, open, PAGES, PHONE } from "./browser.mjs";
import { BINARY, freePorts, Sandbox, waitFor } from "./processes.mjs";

const WATCHED = ["overview", "map", "health", "cluster", "requests", "status"];
const sandbox = new Sandbox();
let browser, page, mesh, url;

const demo = async (query = "") => (await fetch(mesh.demo + query, { method: query ? "POST" : "GET" })).json();

function run(...options) {
  const { status, stdout, stderr } = spawnSync(BINARY, options, { env: {}, encoding: "utf8" });
  return { status, text: stdout + stderr };
}

/** What every surface says now. */
async function look() {
  const read = async (path) => (await page.request.get(`${url}${path}?format=json`)).json();
  const [overview, map, health, cluster, status] = await Promise.all(["/", "/map", "/health", "/cluster", "/status"].map(read));
  const edgeIn = (region) => mesh.edges.find((edge) => edge.region === region).ops;
  return {
    overview: overview.data,
    missing: overview.missing.join(" "),
    map: map.data.faults.map((fault) => fault.message),
    links: Object.fromEntries(map.data.links.map((link) => [link.regions.join("/"), link.state])),
    health: health.data,
    cluster: cluster.data.problems,
    verdict: status.verdict,
    clients: Object.fromEntries((await demo()).clients.map((group) => [group.name, group])),
    control: () => run("control", "status", "--control", mesh.control, "--identity", mesh.identity).text,
    status: (region) => run("status", "--url", edgeIn(region), "--timeout", "0"),
  };
}

/** Provider health and the status page claim nothing of this region's providers. */
async function assertProvidersUnknownIn(region) {
  for (const path of ["/health", "/status"]) {
    const cells = (await (await page.request.get(url + path)).text()).split(`data-region="${region}"`).slice(1);
    assert.ok(cells.length > 0 && cells.every((cell) => cell.split("</td>")[0].includes(">Unknown<")), path);
  }
}

/** Holds whatever the fault is. */
function assertAgreement({ overview, map, health, cluster, verdict, clients }) {
  assert.deepEqual(overview.gateway_problems, cluster);
  const onMap = (sentence) => map.some((message) => message.startsWith(sentence));
  for (const sentence of [...cluster, ...overview.failing.map((one) => one.sentence)]) assert.ok(onMap(sentence), `${sentence} ${map}`);
  const sentences = (troubles) => troubles.map((trouble) => trouble.sentence);
  assert.deepEqual(sentences(overview.outages), sentences(health.outages));
  assert.equal(verdict === "requests_fail", overview.failing.length > 0);
  if (overview.failing.length > 0) assert.ok(Object.values(clients).some((group) => group.failed + group.waiting > 0));
}

/** The surfaces are read a moment apart, and learn of a fault within seconds. So this waits until all assertions hold at once. */
async function eventually(what, check) {
  let last;
  const holds = async () => {
    try {
      const seen = await look();
      assertAgreement(seen);
      await check(seen);
      return true;
    } catch (error) {
      last = error;
      return false;
    }
  };
  await waitFor(what, holds, 180_000).catch((error) => assert.fail(`${error.message}: ${last.stack}`));
}

function assertWell({ overview, missing, map, links, verdict, status }) {
  assert.deepEqual([map, overview.gateway_problems, overview.limited, verdict], [[], [], null, "operational"]);
  assert.doesNotMatch(missing, /No response/);
  assert.deepEqual(new Set(Object.values(links)), new Set(["up"]));
  for (const region of ["ap", "eu", "us"]) assert.equal(status(region).status, 0);
}

function assertAllServed({ clients, overview }) {
  for (const region of ["ap", "eu", "us"]) assert.ok(clients[region].served > 0 && clients[region].failed === 0, JSON.stringify(clients));
  assert.deepEqual(overview.failing, []);
}

async function photograph(fault) {
  for (const [look, options] of Object.entries({ desktop: DESKTOP, phone: PHONE })) {
    const other = await open(browser, url, { ...options, storageState: await page.context().storageState() });
    for (const name of WATCHED) {
      await other.goto(url + (PAGES[name] ?? `/${name}`));
      assert.ok(await other.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
      await other.screenshot({ path: join(process.env.SCREENSHOTS, `${fault}-${name}-${look}.png`), fullPage: true });
    }
    await other.close();
  }
}

async function during(kind, target, check) {
  await demo(`?kind=${kind}&target=${target}`);
  try {
    await eventually("all tell the fault", check);
    if (process.env.SCREENSHOTS) await photograph(`${kind}-${target}`);
  } finally {
    await demo(`?kind=${kind}&target=${target}&end=true`);
  }
  await eventually("all are well again", assertWell);
}

async function submit(form, button) {
  await form.getByLabel("Reason").fill("a test");
  await form.getByRole("button", { name: button, exact: true }).click();
}

before(async () => {
  mesh = await sandbox.dev("mesh", "--port", `${await freePorts(100)}`);
  url = new URL(mesh.console).origin;
  browser = await launch();
  page = await open(browser, url);
  await page.goto(mesh.console);
  await page.goto(`${url}/changes`);
  await eventually("all are well", assertWell);
});

afterEach(() => assert.deepEqual(page.problems.splice(0), []));

after(async () => {
  await browser?.close();
  await sandbox.close();
});

test("a stopped control node is no broken link, and its edges are not missing", async () => {
  const { name, region } = (await json(page, `${url}/cluster`)).cluster.members.find((member) => member.name === "control-2");
  await during("stop", name, async (seen) => {
    assert.deepEqual(seen.cluster, [`Control node \`${name}\` does not respond in ${region}. Check its process and its disk.`]);
    assert.deepEqual(Object.values(seen.links).sort(), ["unknown", "unknown", "up"]);
    assert.doesNotMatch(seen.missing, /No response/);
    assert.equal(seen.verdict, "operational");
    assertAllServed(seen);
    assert.match(seen.control(), /`control-2` does not respond/);
    assert.equal(seen.status(region).status, 0);
    await assertProvidersUnknownIn(region);
  });
});

test("a region that is cut off is unknown, and its FOCUS file says that it is incomplete", async () => {
  const nameOfFile = async () => (await page.request.get(`${url}/statement/focus`)).headers()["content-disposition"];
  await during("cut", "ap", async (seen) => {
    assert.match(seen.cluster.join("\n"), /^No control node or edge of ap responds[^\n]*$/);
    assert.deepEqual(seen.links, { "ap/eu": "down", "ap/us": "down", "eu/us": "up" });
    assert.match(seen.missing, /No response from the edges in ap\./);
    assert.equal(seen.verdict, "region_unknown");
    assertAllServed(seen);
    assert.match(seen.control(), /no control node or edge of ap responds/);
    assert.match(seen.status("ap").text, /the control plane was last heard/);
    await assertProvidersUnknownIn("ap");
    assert.match(await nameOfFile(), /focus-\d{4}-\d\d-incomplete\.csv/);
  });
  await waitFor("the file is whole", async () => /focus-\d{4}-\d\d\.csv/.test(await nameOfFile()));
});

test("a stopped edge is named with its region", async () => {
  await during("stop", "edge-us-2", (seen) => {
    assert.deepEqual(seen.cluster, ["Edges that have disconnected without notice in us: edge-us-2."]);
    assert.equal(seen.verdict, "operational");
  });
});

test("a stopped Redis is named with its region", async (context) => {
  if (mesh.store !== "redis") return context.skip("the demo has found no Redis");
  await during("stop", "redis-us", (seen) => {
    assert.match(seen.cluster.join("\n"), /^Redis does not respond in us, for 2 of 2 edges/);
    assertAllServed(seen);
    assert.match(seen.status("us").text, /the quota store is not responding/);
    assert.equal(seen.status("eu").status, 0);
  });
});

test("a key over its limit is named, and is no failure", async () => {
  await during("quota", "runaway", (seen) => {
    const rejected = Number(seen.overview.limited.match(/(\d+) of runaway\.$/)[1]);
    assert.ok(rejected >= 20 && rejected <= seen.clients.runaway.limited, `${rejected} ${JSON.stringify(seen.clients.runaway)}`);
    assert.match(seen.map.join("\n"), /^Requests that rate limits[^\n]* of runaway\.$/);
    assert.equal(seen.verdict, "operational");
    assertAllServed(seen);
  });
});

test("a provider that hangs gets the blame in every region, and no request fails", async () => {
  await during("hang", "kelpforge", (seen) => {
    const blamed = seen.overview.outages.map((outage) => `${outage.provider} ${outage.region}`);
    assert.deepEqual(blamed.sort(), ["kelpforge ap", "kelpforge eu", "kelpforge us"]);
    assert.match(seen.map.join("\n"), /Kelpforge is (partly )?down in ap, eu and us\./);
    assert.deepEqual([seen.cluster, seen.verdict], [[], "provider_down"]);
    assert.match(seen.status("eu").text, /Kelpforge is down in eu/);
    assertAllServed(seen);
  });
});

test("a region without egress gets the blame, and no provider does", async () => {
  await during("egress", "ap", (seen) => {
    const [outage, ...others] = seen.overview.outages;
    assert.deepEqual([outage.region, outage.provider, outage.cause, others], ["ap", "", "our_network", []]);
    assert.ok(seen.map.some((message) => message.startsWith("Our network fails in ap")));
    assert.equal(seen.clients.ap.sent_to, "us");
    const { served, failed } = seen.clients.ap;
    assert.ok(!outage.impact || outage.impact.saved <= served + failed, "it has no figures of the hang before");
    assert.match(seen.status("ap").text, /network fails in ap/);
    assert.equal(seen.status("eu").status, 0);
  });
});

test("the balancer takes the clients of a drained region elsewhere, and back, and none of them fails", async () => {
  const ofEu = async () => (await demo()).clients.find((group) => group.name === "eu");
  const { failed } = await ofEu();
  await page.goto(`${url}/cluster`);
  const form = page.locator("form.change[action*=drain]");
  await form.getByLabel("Region").selectOption("eu");
  await submit(form, "Drain");
  await waitFor("they go to us", async () => (await ofEu()).sent_to === "us");

  const notice = page.locator(".notice", { hasText: "is drained" });
  await notice.getByRole("textbox").fill("repaired");
  await notice.getByRole("button", { name: "End the drain" }).click();
  await waitFor("they are back", async () => (await ofEu()).sent_to === null);
  assert.equal((await ofEu()).failed, failed);
});

test("Revert ends a running rollout, and takes its change back", async () => {
  const names = async () => (await page.request.get(`${url}/settings/names?format=json`)).text();
  const models = await (await page.request.get(`${url}/playground?format=json`)).json();
  await page.goto(`${url}/settings/names/edit`);
  await page.locator("form.card [name=name]").fill("company/staged");
  await page.locator("[name='spec.model']").fill(models.data[0]);
  await page.getByRole("button", { name: "Review the change" }).click();
  await submit(page, "Apply");
  assert.match(await names(), /company\/staged/);

  await page.goto(`${url}/cluster`);
  await submit(page.locator("form[action*=revert]"), "Revert");
  await page.getByRole("region", { name: "Staged rollouts" }).getByText("reverted").waitFor();
  assert.doesNotMatch(await names(), /company\/staged/);
  await eventually("all are well", assertWell);
});

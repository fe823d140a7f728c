// An edge without API keys, its company's identity provider, and people who use `tidegate login`.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { API, confirmSignIn, newSigningKey, startIdentityProvider } from "./identity-provider.mjs";
import { BINARY, freePorts, responds, Sandbox, waitFor } from "./processes.mjs";

export class Company {
  sandbox = new Sandbox();
  keys = [newSigningKey("first")];
  /** The grant types of the tokens that were issued. */
  grants = [];
  /** The forms that the provider has received. */
  forms = [];

  async start() {
    this.port = await freePorts(20);
    const at = (offset) => `127.0.0.1:${this.port + offset}`;
    [this.url, this.operations, this.issuer] = [1, 2, 3].map((offset) => `http://${at(offset)}`);
    await this.sandbox.start(BINARY, ["dev", "providers", "--reliable", "--address", at(0)], () => responds(`http://${at(0)}/readyz`));
    const endpoint = { provider: "brightwater", upstream_model: "harbor", prices: { prompt: 2, completion: 8 }, context_length: 128000 };
    const intern = { allowed_models: ["tidal/small"], limits: [{ requests_per_minute: 1, burst: 1 }] };
    const mappings = [
      { claims: { groups: "engineer*" }, workspace: "engineering" },
      { claims: { groups: "intern*" }, workspace: "school", policy: intern },
      { claims: { "/kubernetes.io/namespace": "search" }, workspace: "engineering" },
      { claims: { scp: "llm.use", email: "*@example.org" }, workspace: "engineering" },
    ];
    const issuer = (audience, login) => ({
      issuer: this.issuer,
      audiences: [audience],
      email_verification: "waived",
      login,
      mappings,
    });
    this.config = this.sandbox.write("edge.yaml", {
      listeners: [{ address: at(1) }],
      operations: { address: at(2) },
      limits: { unready_before_drain: "0s", auth_failures_per_minute: 0 },
      ledger: { directory: this.sandbox.path("ledger") },
      providers: { brightwater: { base_url: `http://${at(10)}/v1`, credentials: ["env:SIMULATED_KEY"] } },
      models: { "tidal/harbor": {}, "tidal/small": {} },
      endpoints: ["tidal/harbor", "tidal/small"].map((model) => ({ ...endpoint, model })),
      organisations: { acme: {} },
      workspaces: { engineering: { organisation: "acme" }, school: { organisation: "acme" } },
      issuers: {
        company: issuer("cli", { client_id: "cli" }),
        api: issuer(API, { client_id: "cli-api" }),
        desktop: issuer("desktop", { client_id: "desktop", client_secret: "not confidential" }),
      },
    });
    await this.startProvider();
    await this.startEdge();
    await waitFor("the edge has the keys", async () => (await this.fetches("fetched")) >= 3);
  }

  async startProvider() {
    const onRequest = ({ path, status, oidc }) => {
      if (oidc?.body) this.forms.push(oidc.body);
      if (path === "/token" && status === 200) this.grants.push(oidc.params.grant_type);
    };
    this.provider = await startIdentityProvider(this.port + 3, undefined, { keys: this.keys, onRequest });
  }

  async startEdge() {
    this.edge = await this.sandbox.start(BINARY, ["edge", "--config", this.config], () => responds(`${this.operations}/readyz`));
  }

  /** How many fetches of the issuers' keys had this outcome. */
  async fetches(outcome) {
    const lines = (await (await fetch(`${this.operations}/metrics`)).text()).split("\n");
    const counted = lines.filter((line) => line.includes('feature="issuer_keys"') && line.includes(`"${outcome}"`));
    return counted.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
  }

  /** The usage totals, as rows of these dimensions. */
  async usage(by) {
    return (await run(BINARY, ["usage", "--url", this.operations, "--by", by, "--period", "all", "--csv"], {}).ended).stdout;
  }

  person = (name) => new Person(this, name);

  async close() {
    this.provider?.stop();
    await this.sandbox.close();
  }
}

class Person {
  constructor(company, name) {
    Object.assign(this, { company, name, home: company.sandbox.path(name) });
    this.file = `${this.home}/.local/state/tidegate/logins.json`;
    mkdirSync(this.home, { recursive: true });
  }

  tidegate = (...options) => run(BINARY, options, { HOME: this.home }).ended;

  async login({ issuer = "company", declines = false, options = [], env = {} } = {}) {
    const { output, ended } = run(BINARY, ["login", `${this.company.url}/v1`, "--issuer", issuer, ...options], { HOME: this.home, ...env });
    const address = await waitFor("the address is shown", () => output.stderr.match(/^ {2}(http\S+)\n/m)?.[1] ?? output.status);
    if (output.status === undefined) await confirmSignIn(address, declines ? undefined : this.name);
    return ended;
  }

  async token() {
    const { status, stdout, stderr } = await this.tidegate("token");
    if (status !== 0) throw new Error(stderr);
    return stdout.trim();
  }

  get session() {
    return JSON.parse(readFileSync(this.file, "utf8"))[this.company.url];
  }

  /** Changes the stored session, which lets time pass for it. */
  edit(fields) {
    writeFileSync(this.file, JSON.stringify({ [this.company.url]: { ...this.session, ...fields } }));
  }
}

/** Starts a command. `output` grows while it runs, and `ended` resolves to it. */
export function run(command, options, env, cwd) {
  const child = spawn(command, options, { env, cwd, stdio: ["ignore", "pipe", "pipe"], timeout: 120_000 });
  const output = { stdout: "", stderr: "" };
  for (const stream of ["stdout", "stderr"]) child[stream].on("data", (chunk) => (output[stream] += chunk));
  return { output, ended: once(child, "close").then(([status]) => Object.assign(output, { status })) };
}

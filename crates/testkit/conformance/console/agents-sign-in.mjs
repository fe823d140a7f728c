// Claude Code and Codex get their tokens from `tidegate token`, as docs/guides/sign-in.md describes. Each begins with a token that must be refreshed.
//
//   npm install --prefix FOLDER --ignore-scripts @anthropic-ai/claude-code @openai/codex
//   node agents-sign-in.mjs FOLDER
//
// It runs in a network namespace that has loopback only.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { Company, run } from "./company.mjs";
import { BINARY, waitFor } from "./processes.mjs";

if (!process.env.TIDEGATE_LOOPBACK_ONLY) {
  const alone = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc", ...(process.geteuid() === 0 ? [] : ["--map-root-user"])];
  const env = { PATH: process.env.PATH, TIDEGATE_BIN: BINARY, TIDEGATE_LOOPBACK_ONLY: "1" };
  process.exit(spawnSync("unshare", [...alone, ...process.argv], { env, stdio: "inherit" }).status ?? 1);
}
execFileSync("ip", ["link", "set", "lo", "up"]);

const MODEL = "tidal/harbor";
const PROMPT = 'Greet me. <sim-answers>[{"say": "Signed in and served."}]</sim-answers>';
const installed = resolve(process.argv[2], "node_modules");
const company = new Company();

function write(file, text) {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}

const AGENTS = {
  claude(home) {
    const env = { ANTHROPIC_BASE_URL: company.url, ANTHROPIC_MODEL: MODEL, ANTHROPIC_DEFAULT_HAIKU_MODEL: MODEL };
    write(`${home}/.claude/settings.json`, JSON.stringify({ apiKeyHelper: `tidegate token ${company.url}`, env }));
    return [`${installed}/@anthropic-ai/claude-code-linux-${process.arch}/claude`, ["--print", PROMPT]];
  },
  codex(home) {
    const settings = `model = "${MODEL}"
      model_provider = "tidegate"
      check_for_update_on_startup = false
      analytics.enabled = false
      [model_providers.tidegate]
      name = "Tidegate"
      base_url = "${company.url}/v1"
      wire_api = "responses"
      auth = { command = "tidegate", args = ["token", "${company.url}"], timeout_ms = 30000 }`;
    write(`${home}/.codex/config.toml`, settings);
    return [`${installed}/.bin/codex`, ["exec", "--skip-git-repo-check", "--sandbox", "danger-full-access", PROMPT]];
  },
};

try {
  await company.start();
  for (const [name, setUp] of Object.entries(AGENTS)) {
    const person = company.person(`engineer-${name}`);
    assert.equal((await person.login()).status, 0);
    person.edit({ token: "expired", expires_at: 0, refresh_at: 0 });
    const quiet = { CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC: "1", DISABLE_AUTOUPDATER: "1", NO_COLOR: "1" };
    const env = { HOME: person.home, PATH: `${dirname(BINARY)}:${process.env.PATH}`, ...quiet };
    const [program, options] = setUp(person.home);
    const { status, stdout, stderr } = await run(program, options, env, person.home).ended;
    assert.deepEqual([status, stdout.trim()], [0, "Signed in and served."], stdout + stderr);
    const row = await waitFor("the usage is booked", async () => (await company.usage("key,workspace")).match(`.*${person.name}.*`));
    console.log(`${execFileSync(program, ["--version"], { env, encoding: "utf8" }).trim()}: served, booked as ${row}`);
  }
} finally {
  await company.close();
}

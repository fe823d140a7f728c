// Starts and stops what the tests talk to.

import { execFileSync, spawn, spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

export const BINARY = process.env.TIDEGATE_BIN ?? join(import.meta.dirname, "../../../../target/debug/tidegate");
export const TIMEOUT_MS = 120_000;

// Without the keys of real providers, which `tidegate dev` would use.
const ENVIRONMENT = {
  PATH: process.env.PATH,
  SESSION_KEY: "s".repeat(32),
  CLIENT_SECRET: "client secret",
  SIMULATED_KEY: "simulated-provider-key",
};

/** Polls until `condition` returns something true, and returns that. */
export async function waitFor(what, condition, timeoutMs = TIMEOUT_MS) {
  for (const deadline = Date.now() + timeoutMs; Date.now() < deadline; await pause(200)) {
    const result = await condition();
    if (result) return result;
  }
  throw new Error(`timeout while waiting until ${what}`);
}

/** The first of `count` free ports, below the range that the system gives to outgoing connections. */
export async function freePorts(count) {
  const isFree = (port) =>
    new Promise((resolve) => {
      const server = createServer().on("error", () => resolve(false));
      server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
    });
  return waitFor(`${count} ports are free`, async () => {
    const first = randomInt(20_000, 32_000);
    return (await Promise.all(Array.from({ length: count }, (_, at) => isFree(first + at)))).every(Boolean) && first;
  });
}

export const tidegate = (...options) => execFileSync(BINARY, options, { env: ENVIRONMENT, encoding: "utf8" }).trim();

export function newKey() {
  const { stdout, stderr } = spawnSync(BINARY, ["key", "new"], { env: ENVIRONMENT, encoding: "utf8" });
  return { key: stdout.trim(), digest: stderr.match(/blake3:\w+/)[0] };
}

/** A temporary folder, and the processes that use it. */
export class Sandbox {
  folder = mkdtempSync(join(tmpdir(), "tidegate-console-"));
  #running = [];

  path = (name) => join(this.folder, name);

  write(name, value) {
    writeFileSync(this.path(name), JSON.stringify(value));
    return this.path(name);
  }

  /** Starts a process and waits until `isReady` returns something true. Returns that, and a function that stops the process. */
  async start(command, options, isReady) {
    const log = this.path(`${this.#running.length}.log`);
    const output = openSync(log, "w");
    const child = spawn(command, options, {
      env: { XDG_DATA_HOME: this.path("data-home"), ...ENVIRONMENT },
      stdio: ["ignore", output, output],
    });
    const logEnd = () => readFileSync(log, "utf8").slice(-4000);
    const ended = once(child, "exit");
    const stop = async (signal) => {
      if (!child.kill(signal)) return;
      let isLate = false;
      const timer = setTimeout(() => (isLate = child.kill("SIGKILL")), TIMEOUT_MS);
      await ended.finally(() => clearTimeout(timer));
      if (isLate) throw new Error(`${options.join(" ")} did not stop:\n${logEnd()}`);
    };
    this.#running.push(stop);
    const ready = await waitFor(`${options.join(" ")} is ready`, () => {
      const status = child.exitCode ?? child.signalCode;
      if (status !== null) throw new Error(`${options.join(" ")} exited with ${status}:\n${logEnd()}`);
      return isReady();
    });
    return { ready, stop };
  }

  /** Runs `tidegate dev …`, and returns its ready file. */
  async dev(...options) {
    const file = this.path("ready.json");
    const read = () => existsSync(file) && JSON.parse(readFileSync(file, "utf8"));
    return (await this.start(BINARY, ["dev", ...options, "--data-dir", this.path("dev"), "--ready-file", file], read)).ready;
  }

  async close() {
    await Promise.all(this.#running.map((stop) => stop()));
    rmSync(this.folder, { recursive: true });
  }
}

export const responds = (url) =>
  fetch(url).then(
    (response) => response.ok,
    () => false,
  );

/** Sends a chat request, and returns its status and id. */
export async function chat(edge, key, fields = {}, headers = {}) {
  const response = await fetch(`${edge}/v1/chat/completions`, {
    method: "POST",
    headers: { authorization: `Bearer ${key}`, ...headers },
    body: JSON.stringify({ model: "tidal/harbor", messages: [{ role: "user", content: "Hello" }], ...fields }),
  });
  const { id, model } = await response.json();
  return { status: response.status, id, model };
}

// Tokens in place of API keys: `tidegate login`, `token` and `logout`, and an edge's checks, with a real OpenID provider. Needs no browser.

import assert from "node:assert/strict";
import { createHash, createHmac, createPrivateKey, createPublicKey, sign } from "node:crypto";
import { statSync } from "node:fs";
import { dirname } from "node:path";
import { after, before, test } from "node:test";
import { Company } from "./company.mjs";
import { API, newSigningKey } from "./identity-provider.mjs";
import { waitFor } from "./processes.mjs";

const company = new Company();
const NAMES = ["engineer", "engineer-api", "engineer-leaving", "intern-a", "intern-b", "visitor", "engineer-declining"];
const [engineer, withAccessToken, leaving, internA, internB, visitor, declining] = NAMES.map(company.person);
const logins = new Map();

before(async () => {
  await company.start();
  // At the same time, because each waits for a polling interval of 5 s.
  const login = (person) => person.login({ issuer: person === withAccessToken ? "api" : "company", declines: person === declining });
  const people = [engineer, withAccessToken, leaving, internA, internB, visitor, declining];
  await Promise.all(people.map(async (person) => logins.set(person, await login(person))));
});
after(() => company.close());

const now = () => Math.floor(Date.now() / 1000);
const encoded = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
const part = (token, index) => JSON.parse(Buffer.from(token.split(".")[index], "base64url"));
const refreshes = () => company.grants.filter((grant) => grant === "refresh_token").length;

/** A token that the edge has not seen. By default it is valid. */
function made(claims = {}, { key = company.keys[0], header = {}, signature } = {}) {
  const all = { iss: company.issuer, aud: "cli", sub: "made", groups: ["engineer"], exp: now() + 600, jti: `${Math.random()}`, ...claims };
  const text = `${encoded({ alg: "RS256", kid: key.kid, ...header })}.${encoded(all)}`;
  return `${text}.${signature?.(text) ?? sign("sha256", Buffer.from(text), createPrivateKey({ key, format: "jwk" })).toString("base64url")}`;
}

async function ask(token, model = "tidal/harbor") {
  const body = JSON.stringify({ model, messages: [{ role: "user", content: "Hello" }] });
  const response = await fetch(`${company.url}/v1/chat/completions`, {
    method: "POST",
    headers: { authorization: `Bearer ${token}` },
    body,
  });
  return `${response.status} ${(await response.json()).error?.message ?? ""}`.trim();
}

test("a person signs in, and only they can read their tokens", async () => {
  assert.equal(logins.get(engineer).status, 0, logins.get(engineer).stderr);
  const token = await engineer.token();
  assert.equal(await ask(token), "200");
  assert.equal(statSync(engineer.file).mode & 0o777, 0o600);
  assert.equal(statSync(dirname(engineer.file)).mode & 0o777, 0o700);
  assert.ok(!JSON.stringify(logins.get(engineer)).includes(token));
});

test("the token with an accepted audience is sent", async () => {
  assert.equal(part(await engineer.token(), 1).aud, "cli");
  const token = await withAccessToken.token();
  assert.deepEqual([part(token, 0).typ, part(token, 1).aud, await ask(token)], ["at+jwt", API, "200"]);
});

test("the device flow proves its PKCE challenge", () => {
  const challenges = new Set(company.forms.map((form) => form.code_challenge));
  const polls = company.forms.filter((form) => form.device_code);
  assert.ok(polls.length > 0);
  for (const { code_verifier } of polls) assert.ok(challenges.has(createHash("sha256").update(code_verifier).digest("base64url")));
});

test("a browser signs in with PKCE and the client's secret", async () => {
  const [person, browser] = [company.person("engineer-desktop"), { issuer: "desktop", options: ["--browser"] }];
  const wrong = await person.login({ ...browser, env: { TIDEGATE_CLIENT_SECRET: "another" } });
  assert.match(wrong.stderr, /refused \(invalid_client.*TIDEGATE_CLIENT_SECRET/);
  const { status, stderr } = await person.login(browser);
  assert.equal(status, 0, stderr);
  assert.equal(await ask(await person.token()), "200");
});

test("a sign-in that fails says why and stores nothing", async () => {
  assert.match(logins.get(declining).stderr, /refused \(access_denied/);
  assert.match(logins.get(visitor).stderr, /does not accept your token: .*no access/);
  for (const person of [declining, visitor]) {
    const { status, stdout, stderr } = await person.tidegate("token");
    assert.deepEqual([logins.get(person).status, status, stdout], [1, 1, ""]);
    assert.match(stderr, /run `tidegate login/);
  }
  assert.match((await visitor.tidegate("login", company.url)).stderr, /--issuer`: the gateway has company, api/);
  assert.match((await visitor.tidegate("login", company.operations)).stderr, /offers no sign-in/);
  assert.match((await visitor.tidegate("login", "http://llm.example.org")).stderr, /must begin with `https/);
});

test("claims choose the workspace, the models and each person's limits", async () => {
  assert.match(await ask(await internA.token()), /^403 /);
  assert.equal(await ask(await internA.token(), "tidal/small"), "200");
  internA.edit({ refresh_at: 0 });
  assert.match(await ask(await internA.token(), "tidal/small"), /^429 /, "a new token does not reset the limit");
  assert.equal(await ask(await internB.token(), "tidal/small"), "200");
  const pod = { sub: "system:serviceaccount:search:indexer", aud: ["cli"], groups: undefined, "kubernetes.io": { namespace: "search" } };
  assert.equal(await ask(made(pod)), "200");
  const rows = ["jwt:company:intern-b,school", "jwt:company:engineer,engineering", `jwt:company:${pod.sub},engineering`];
  await waitFor("the usage is booked", () => company.usage("key,workspace").then((csv) => rows.every((row) => csv.includes(row))));
});

test("invalid tokens are rejected, each with its reason", async () => {
  const publicKey = createPublicKey({ key: company.keys[0], format: "jwk" }).export({ type: "spki", format: "pem" });
  const hmac = (text) => createHmac("sha256", publicKey).update(text).digest("base64url");
  const [header, , signature] = made().split(".");
  const scoped = { scp: "mcp.use llm.use", email: "ann@example.org" };
  const cases = [
    [made(), /^200$/],
    [made({ aud: "another" }), /^401 .*audience/],
    [made({ aud: undefined }), /^401 .*audience/],
    [made({ iss: `${company.issuer}/another` }), /^401 .*issuer/],
    [made({ exp: now() - 31 }), /^401 .*expired/],
    [made({ exp: undefined }), /^401 .*no expiry/],
    [made({ nbf: now() + 600 }), /^401 .*not valid yet/],
    [made({ sub: undefined }), /^401 .*identifies/],
    [made({ groups: ["visitor"] }), /^403 .*no access/],
    [made({ ...scoped, groups: [] }), /^200$/],
    [made({ ...scoped, groups: [], email_verified: false }), /^403 .*not verified/],
    [made({ ...scoped, groups: undefined, _claim_names: { groups: "src1" } }), /^403 .*left out a claim/],
    [made({}, { header: { alg: "none" }, signature: () => "" }), /^401 .*signature/],
    [made({}, { header: { alg: "HS256" }, signature: hmac }), /^401 .*HMAC/],
    [made({}, { header: { alg: "HS256", kid: "unknown" }, signature: hmac }), /^401 .*HMAC/],
    [made({}, { key: newSigningKey("first") }), /^401 .*signature/],
    [`${header}.${made({ sub: "another" }).split(".")[1]}.${signature}`, /^401 .*signature/],
  ];
  for (const [token, expected] of cases) assert.match(await ask(token), expected, JSON.stringify([part(token, 0), part(token, 1)]));
});

test("commands that run at the same time refresh once", async () => {
  const before = refreshes();
  await withAccessToken.token();
  assert.equal(refreshes(), before, "a fresh token is not refreshed");
  const old = withAccessToken.session;
  withAccessToken.edit({ refresh_at: 0, expires_at: 0 });
  const tokens = new Set(await Promise.all(Array.from({ length: 8 }, () => withAccessToken.token())));
  assert.deepEqual([tokens.size, tokens.has(old.token), refreshes()], [1, false, before + 1]);
  assert.notEqual(withAccessToken.session.refresh_token, old.refresh_token);
  assert.equal(await ask([...tokens][0]), "200");
});

test("signing out revokes the refresh token, and a revoked session says what to do", async () => {
  const copy = leaving.session;
  const { status, stderr } = await leaving.tidegate("logout");
  assert.deepEqual([status, stderr, leaving.session], [0, "", undefined]);
  leaving.edit({ ...copy, refresh_at: 0 });
  assert.match((await leaving.tidegate("token")).stderr, /has ended \(invalid_grant.*run `tidegate login http/);
  assert.equal(leaving.session, undefined);
});

test("the edge follows a rotation of the issuer's key", async () => {
  const [old] = company.keys;
  company.provider.stop();
  company.keys = [newSigningKey("second")];
  await company.startProvider();
  await waitFor("the new key is accepted", async () => (await ask(made())) === "200");
  assert.match(await ask(made({}, { key: old })), /^401 .*signing key/);
});

test("while the issuer is down, tokens are still verified, also after a restart", async () => {
  company.provider.stop();
  assert.equal(await ask(made()), "200");
  await company.edge.stop();
  await company.startEdge();
  await waitFor("the edge has missed the issuer", () => company.fetches("failed"));
  await waitFor("the kept keys are in use", async () => (await ask(made())) === "200");
  assert.match(await ask(made({}, { key: newSigningKey("second") })), /^401 /);
  assert.match(await ask(made({}, { key: newSigningKey("third") })), /^503 /);

  engineer.edit({ refresh_at: 0 });
  const due = await engineer.tidegate("token");
  assert.deepEqual([due.status, due.stdout.trim()], [0, engineer.session.token]);
  assert.match(due.stderr, /was not refreshed/);
  engineer.edit({ expires_at: 0 });
  const expired = await engineer.tidegate("token");
  assert.deepEqual([expired.status, expired.stdout], [1, ""]);
  assert.ok(engineer.session.refresh_token, "an outage does not sign anybody out");
});

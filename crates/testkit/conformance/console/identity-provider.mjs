// A real OpenID provider. It accepts any password, and a person's only group is their login name.

import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import Provider from "oidc-provider";

export async function startIdentityProvider(port, redirectUri) {
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const provider = new Provider(`http://127.0.0.1:${port}`, {
    clients: [{ client_id: "tidegate", client_secret: "client secret", redirect_uris: [redirectUri] }],
    jwks: { keys: [privateKey.export({ format: "jwk" })] },
    pkce: { required: () => true },
    claims: { profile: ["name", "groups"], email: ["email"] },
    findAccount: (_, id) => ({ accountId: id, claims: () => ({ sub: id, name: `Test ${id}`, groups: [id] }) }),
    ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
  });
  const server = provider.listen(port, "127.0.0.1");
  await once(server, "listening");
  return { issuer: provider.issuer, stop: () => server.close().closeAllConnections() };
}

/** From the console's sign-in page through the provider's forms. */
export async function signIn(page, login) {
  await page.getByRole("link", { name: "Sign in with your organization" }).click();
  await page.locator("[name=login]").fill(login);
  await page.locator("[name=password]").fill("any");
  await page.getByRole("button", { name: "Sign-in" }).click();
  await page.getByRole("button", { name: "Continue" }).click();
  await page.locator(".brand").waitFor();
}

// An issuer of OpenID Connect for tests: panva's certified oidc-provider. Whoever gives a name is signed in as that person.
//   node issuer.mjs MODULES SETTINGS    (JSON: host, port, certificate, key, clients, people)
import { createRequire } from "node:module";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import { pathToFileURL } from "node:url";

const [modules, file] = process.argv.slice(2);
const settings = JSON.parse(readFileSync(file));
const { Provider } = await import(pathToFileURL(createRequire(`${modules}/`).resolve("oidc-provider")));
const issuer = `https://${settings.host}:${settings.port}`;
// The tokens of some clients end soon.
const lasting = (context, token, client) => client.clientId === "hasty" ? 20 : 3600;

const provider = new Provider(issuer, {
  clients: settings.clients,
  claims: { openid: ["sub", "groups"], email: ["email", "email_verified"] },
  conformIdTokenClaims: false,
  cookies: { keys: ["tests"] },
  ttl: { AccessToken: lasting, IdToken: lasting, Session: 3600, Grant: 3600, Interaction: 600, RefreshToken: 3600 },
  issueRefreshToken: async () => true,
  findAccount: async (_, name) => ({
    accountId: name,
    claims: async () => ({ sub: name, ...settings.people[name] }),
  }),
  // Skip the consent screen.
  loadExistingGrant: async (context) => {
    const grant = new context.oidc.provider.Grant({
      clientId: context.oidc.client.clientId,
      accountId: context.oidc.session.accountId,
    });
    grant.addOIDCScope("openid email profile offline_access");
    await grant.save();
    return grant;
  },
});
provider.on("grant.success", (context) => console.log("grant", context.oidc.params.grant_type));
provider.on("grant.error", (context, error) => console.log("refused", context.oidc.params?.grant_type, error.error_detail ?? error.message));
const tls = { cert: readFileSync(settings.certificate), key: readFileSync(settings.key) };
createServer(tls, provider.callback()).listen(settings.port, settings.host, () => console.log(`ready ${issuer}`));

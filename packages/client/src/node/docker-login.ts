import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import { homedir } from "node:os";
import { join } from "node:path";
import { DekuperError, decodeText, msg, type RegistryLogin, subject, tryParseJson } from "@dekuper/protocol";

/** The name of Docker Hub in Docker's configuration. */
const DOCKER_HUB = "https://index.docker.io/v1/";
/** Time limit for a credential helper, in milliseconds. */
const HELPER_TIMEOUT_MS = 30_000;

interface DockerConfig {
  readonly auths?: Readonly<Record<string, { readonly auth?: string } | undefined>>;
  readonly credHelpers?: Readonly<Record<string, string | undefined>>;
  readonly credsStore?: string;
}

/**
 * Reads the login that `docker login HOST` stored on this machine, in Docker's configuration or in a credential helper
 * (https://docs.docker.com/reference/cli/docker/login/#credential-stores). Throws `LOGIN_MISSING`.
 */
export async function dockerLogin(
  host: string,
  env: Readonly<Record<string, string | undefined>> = process.env,
): Promise<RegistryLogin> {
  const path = join(env.DOCKER_CONFIG || join(homedir(), ".docker"), "config.json");
  const config = tryParseJson<DockerConfig>(
    await readFile(path)
      .then(decodeText)
      .catch(() => ""),
  );
  const { auths = {}, credHelpers = {}, credsStore } = config ?? {};
  const server = host === "docker.io" ? DOCKER_HUB : host;
  const helper = credHelpers[server] ?? credsStore;
  const stored = helper ? await queryCredentialHelper(helper, server, env) : undefined;
  const login = stored ?? decodeAuthField(auths[server]?.auth ?? auths[`https://${server}`]?.auth);
  if (login !== undefined) return login;
  throw new DekuperError("LOGIN_MISSING", msg`${subject("login")}Docker has no login for ${host}.`, {
    details: { field: "login", host, path },
    hint: `Run \`docker login ${host === "docker.io" ? "" : host}\`, with a token that may only read.`,
  });
}

/** Decodes Docker's `auth` field, which is `user:password` in base64. */
function decodeAuthField(auth: string | undefined): RegistryLogin | undefined {
  const [, username, password] = /^([^:]+):(.+)$/s.exec(Buffer.from(auth ?? "", "base64").toString()) ?? [];
  return username === undefined || password === undefined ? undefined : { username, password };
}

/** Queries a Docker credential helper. Returns undefined if it has no login that a provider can use. */
function queryCredentialHelper(
  name: string,
  server: string,
  env: Readonly<Record<string, string | undefined>>,
): Promise<RegistryLogin | undefined> {
  return new Promise((resolve) => {
    const options = { env: { ...process.env, ...env }, timeout: HELPER_TIMEOUT_MS };
    const helper = execFile(`docker-credential-${name}`, ["get"], options, (_, answer) => {
      const { Username: username, Secret: password } = tryParseJson<Record<string, string>>(answer) ?? {};
      // `<token>` marks a login that has to be renewed, which kubelets cannot do.
      resolve(username && password && username !== "<token>" ? { username, password } : undefined);
    });
    helper.stdin?.on("error", () => undefined).end(server);
  });
}

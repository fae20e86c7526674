import { readFile } from "node:fs/promises";
import { DekuperError, decodeFile, type RegistryLogin, tryParseJson } from "@dekuper/protocol";
import { z } from "zod";
import type { KubernetesApi } from "./api/kubernetes-api.ts";
import { type AgentImage, renderAgentPullSecret, repositoryOf } from "./objects/login.ts";

const optionalString = z.string().optional();
const dockerConfigSchema = z.object({
  auths: z.record(
    z.string(),
    z.object({ auth: optionalString, username: optionalString, password: optionalString }),
  ),
});

/**
 * Creates the pull secret for the agent's image in a namespace, if the image is private. The credentials file is read on
 * every call, so changing it needs no restart. Throws `CONFIG_INVALID`.
 */
export async function applyAgentPullSecret(
  api: Pick<KubernetesApi, "apply">,
  namespace: string,
  { agentImage, pullSecretFile }: AgentImage,
  signal: AbortSignal,
): Promise<void> {
  if (pullSecretFile === undefined) return;
  const login = await readRegistryLogin(pullSecretFile, repositoryOf(agentImage));
  await api.apply(renderAgentPullSecret(namespace, agentImage, login), signal);
}

/** Reads the credentials for a repository from a Docker `config.json`. The entry with the longest matching prefix wins. */
export async function readRegistryLogin(file: string, repository: string): Promise<RegistryLogin> {
  const invalid = (problem: string) => {
    const fix = "Make the pull secret with `kubectl create secret docker-registry`: see deploy/README.md.";
    return new DekuperError("CONFIG_INVALID", `pullSecretFile: ${file} ${problem}.`, { details: { fix } });
  };
  const bytes = await readFile(file).catch(({ code }: NodeJS.ErrnoException) => {
    throw invalid(`cannot be read (${code})`);
  });
  const content = decodeFile(bytes, file, "CONFIG_INVALID");
  const { auths } = dockerConfigSchema.safeParse(tryParseJson(content)).data ?? {};
  if (auths === undefined) throw invalid("is not in the format of Docker's config.json");
  const fitting = Object.entries(auths)
    .map(([server, entry]) => ({ ...entry, scope: imagePrefixOf(server) }))
    .filter(({ scope }) => `${repository}/`.startsWith(scope))
    .sort((one, other) => other.scope.length - one.scope.length);
  for (const { auth = "", ...plain } of fitting) {
    const [, username = plain.username, password = plain.password] =
      /^([^:]+):(.+)$/s.exec(Buffer.from(auth, "base64").toString()) ?? [];
    if (username && password) return { username, password };
  }
  throw invalid(`has no user and password for ${repository}`);
}

/** Converts a registry URL to a prefix of image names: `https://index.docker.io/v1/` becomes `docker.io/`. */
function imagePrefixOf(server: string): string {
  return repositoryOf(`${server.replace(/^https?:\/\//, "").replace(/(\/v[12])?\/*$/, "")}/`);
}

import { readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { DekuperError } from "@dekuper/protocol";
import { KubeConfig } from "@kubernetes/client-node";
import { parse } from "yaml";

/** Time after which credentials are read again, in milliseconds. */
const RELOAD_INTERVAL_MS = 10_000;

/**
 * Returns a getter that reloads the kubeconfig periodically, because tokens rotate. If a reload fails, the last config is
 * used.
 */
export function reloadingKubeconfig(path: string | undefined): () => KubeConfig {
  let [config, readAt] = [loadKubeconfig(path), Date.now()];
  return () => {
    if (Date.now() - readAt < RELOAD_INTERVAL_MS) return config;
    readAt = Date.now();
    try {
      const fresh = loadKubeconfig(path);
      // Reuse the old config if nothing changed, because it caches the tokens from its auth plugins.
      if (fresh.exportConfig() !== config.exportConfig()) config = fresh;
    } catch {
      // Another process may be writing the file.
    }
    return config;
  };
}

/** Loads the user's `tokenFile`, which @kubernetes/client-node ignores. As in kubectl, it takes precedence over `token`. */
function readTokenFile(config: KubeConfig, path: string): void {
  const { users } = parse(readFileSync(path, "utf8")) as {
    users?: { name: string; user?: { tokenFile?: string } }[];
  };
  const user = config.getCurrentUser();
  const file = users?.find(({ name }) => name === user?.name)?.user?.tokenFile;
  if (user && file) Object.assign(user, { token: readFileSync(resolve(dirname(path), file), "utf8").trim() });
}

/** Reads a kubeconfig file. Without a path, it uses the pod's own service account. */
export function loadKubeconfig(path: string | undefined): KubeConfig {
  const config = new KubeConfig();
  const invalid = (problem: string, cause?: unknown) =>
    new DekuperError("CONFIG_INVALID", `The kubeconfig${path === undefined ? "" : ` ${path}`} ${problem}.`, {
      cause,
      hint: "Give the path of a kubeconfig whose current context names the cluster.",
    });
  if (path === undefined && !process.env.KUBERNETES_SERVICE_HOST) {
    throw invalid("is named nowhere, and this is not a pod of a cluster");
  }
  try {
    if (path === undefined) config.loadFromCluster();
    else {
      config.loadFromFile(path);
      readTokenFile(config, path);
    }
  } catch (cause) {
    throw invalid(
      `cannot be read: ${String(cause instanceof Error ? cause.message : cause).split("\n")[0]}`,
      cause,
    );
  }
  if (config.getCurrentCluster() === null) throw invalid("names no current cluster");
  return config;
}

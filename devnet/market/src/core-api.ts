import { createRequire } from "node:module";
import type * as Client from "@kubernetes/client-node";

const load = createRequire(import.meta.url);

/** Loads the client only now: it has a thousand modules, and most tests and commands never ask a cluster. */
export function coreOf(kubeconfig: string): Client.CoreV1Api {
  const { CoreV1Api, KubeConfig }: typeof Client = load("@kubernetes/client-node");
  const config = new KubeConfig();
  config.loadFromFile(kubeconfig);
  return config.makeApiClient(CoreV1Api);
}

import type { LogStore } from "@dekuper/client/internal";
import type { Deployment } from "@dekuper/protocol";

/** Keeps a deployment's logs in the browser's cache, which the browser may clear. Pages without https have none. */
export function browserLogs({ chainId, taskRegistry, deploymentBlockHash }: Deployment): LogStore {
  const open = async () => caches.open("dekuper-chain-logs");
  const pathOf = (name: string) => `/chain-logs/${chainId}/${taskRegistry}/${deploymentBlockHash}/${name}`;
  return {
    load: async (name) => (await (await open()).match(pathOf(name)))?.text(),
    save: async (name, text) => (await open()).put(pathOf(name), new Response(text)),
  };
}

import type { LogStore } from "@dekuper/client/internal/market";
import type { Deployment } from "@dekuper/protocol";

/** Caches a market's chain logs in Cache Storage, which the browser may clear, and which is unavailable without https. */
export function browserChainLogStore({ chainId, taskRegistry, deploymentBlockHash }: Deployment): LogStore {
  const open = async () => caches.open("dekuper-chain-logs");
  const pathOf = (name: string) => `/chain-logs/${chainId}/${taskRegistry}/${deploymentBlockHash}/${name}`;
  return {
    load: async (name) => (await (await open()).match(pathOf(name)))?.text(),
    save: async (name, text) => (await open()).put(pathOf(name), new Response(text)),
  };
}

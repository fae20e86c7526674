import { DekuperError } from "@dekuper/protocol";
import type { Progress } from "@dekuper/provision/progress";
import { isAlive } from "../../../cli/src/plugin-api.ts";
import { CHAIN, CHAIN_PROXY, rpc, startChainProxy } from "./chain.ts";
import { DAPP, restartDapp } from "./dapp.ts";
import { untilReady } from "./processes.ts";
import { daemonNameOf, startDaemon } from "./provider.ts";
import type { NetworkState } from "./state.ts";

const PROXY_START_MS = 20_000;

/**
 * Restarts the parts of a running market that have ended, with their data and addresses. Returns false if none had. Throws
 * `COMPONENT_FAILED` if the chain has ended, because its state was in its memory.
 */
export async function restartEndedParts(
  state: NetworkState,
  progress: Progress,
  signal?: AbortSignal,
): Promise<boolean> {
  const { processes, providers, network, dappUrl } = state.require();
  const ended = new Map(processes.flatMap((part) => (isAlive(part.identity) ? [] : [[part.name, part]])));
  if (ended.size === 0 || state.isStopping) return false;
  if (ended.has(CHAIN))
    throw new DekuperError("COMPONENT_FAILED", "The local chain has ended, and its state is lost.", {
      details: { log: ended.get(CHAIN)?.logFile },
      hint: "`dekuper down` deletes the rest of this market, and `dekuper up` then starts a new one.",
    });
  const restart = async (name: string, start: () => Promise<void>): Promise<void> => {
    if (!ended.has(name)) return;
    progress.step(`${name} has ended; restarting it`);
    await start();
    progress.done(`${name} runs again`);
  };
  await restart(CHAIN_PROXY, async () => {
    const [rpcUrl = ""] = network.rpcUrls;
    const proxy = startChainProxy(rpcUrl, state.path("chain.log"), state.path("chain-states"));
    state.recordProcess(proxy);
    const answers = async () => Boolean(await rpc(rpcUrl, "eth_chainId", []));
    await untilReady(proxy, answers, { timeoutMs: PROXY_START_MS, signal });
  });
  await restart(DAPP, () =>
    restartDapp({ state, progress, signal, isLight: Boolean(network.light) }, dappUrl),
  );
  for (const provider of providers)
    await restart(daemonNameOf(provider), () => startDaemon(state, provider, { signal, mayBeUnready: true }));
  return true;
}

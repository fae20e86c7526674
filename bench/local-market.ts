import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { stopNetwork } from "../devnet/market/src/down.ts";
import { terminalProgress } from "../devnet/market/src/progress.ts";
import { NetworkState, type StartedNetwork } from "../devnet/market/src/state.ts";
import { startNetwork, type UpOptions } from "../devnet/market/src/up.ts";

/** A local network in a temporary folder. */
export interface LocalMarket extends AsyncDisposable {
  readonly state: NetworkState;
  readonly record: StartedNetwork;
}

/** Starts a whole market for one bench. Progress goes to stderr. Disposing stops and removes everything. */
export async function openLocalMarket(
  options: Pick<UpOptions, "providers" | "images" | "rpcUrl" | "deployerKey">,
): Promise<LocalMarket> {
  const state = new NetworkState(await mkdtemp(join(tmpdir(), "dkp-bench-")));
  const progress = terminalProgress();
  const stop = async () => {
    await stopNetwork(state, progress);
    await rm(state.dir, { recursive: true, force: true });
  };
  for (const signal of ["SIGINT", "SIGTERM"] as const)
    process.once(signal, () => void stop().finally(() => process.exit(1)));
  const record = await startNetwork({ ...options, state, progress });
  return { state, record, [Symbol.asyncDispose]: stop };
}

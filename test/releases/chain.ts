import { join } from "node:path";
import type { DetachedProcess } from "../../cli/src/base/processes.ts";
import { startChain } from "../../devnet/market/src/chain.ts";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";

/** Starts a chain with all of Anvil's methods. `dump` is the path of an earlier chain's dump, which it continues. */
export async function startOwnChain(dump?: string): Promise<AsyncDisposable & { readonly rpcUrl: string }> {
  await using stack = new AsyncDisposableStack();
  const folder = scratchFolder();
  const { rpcUrl } = await startChain({
    logFile: join(folder, "log"),
    statesFolder: folder,
    args: dump === undefined ? [] : ["--load-state", dump],
    onStarted: (process: DetachedProcess) => stack.defer(async () => void (await stopProcess(process, 0))),
  });
  const running = stack.move();
  return { rpcUrl, [Symbol.asyncDispose]: () => running.disposeAsync() };
}

import { join } from "node:path";
import { launchDapp } from "../../devnet/market/src/dapp.ts";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { buildDapp } from "../../packages/provision/src/app.ts";
import { noProgress } from "../../packages/provision/src/progress.ts";

/** Serves the dApp with this network file. Builds it first if its sources have changed. */
export async function serveDapp(network: unknown): Promise<{ url: string; stop(): Promise<void> }> {
  await buildDapp(noProgress);
  const folder = scratchFolder({ "network.json": JSON.stringify(network) });
  const { url, server, isReady } = await launchDapp(join(folder, "network.json"), join(folder, "log"));
  const stop = () => stopProcess(server);
  await isReady().catch(async (error: unknown) => {
    await stop();
    throw error;
  });
  return { url, stop };
}

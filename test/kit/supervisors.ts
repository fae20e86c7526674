import type { Network } from "@dekuper/protocol";
import { runsFolder } from "../../cli/src/base/folders.ts";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { backgroundSupervisorsIn } from "../../packages/client/src/node/host/locks.ts";

/** Kills a consumer's background supervisors, which would otherwise keep calling a market that is gone. */
export async function killSupervisors(stateDir: string, network: Network): Promise<void> {
  for (const identity of backgroundSupervisorsIn(runsFolder(stateDir, network)))
    await stopProcess({ name: "run", identity, logFile: "" }, 0);
}

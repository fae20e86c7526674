import { globSync, rmSync } from "node:fs";
import type { Network } from "@dekuper/protocol";
import { runsFolder } from "../../cli/src/base/folders.ts";
import { noticeFileOf, removeKilledSupervisor } from "../../cli/src/runs/supervisor/socket.ts";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { backgroundSupervisorsIn } from "../../packages/client/src/node/host/locks.ts";

/** Kills a consumer's background supervisors, which would otherwise keep calling a market that is gone. */
export async function killSupervisors(stateDir: string, network: Network): Promise<void> {
  const folder = runsFolder(stateDir, network);
  for (const identity of backgroundSupervisorsIn(folder))
    await stopProcess({ name: "run", identity, logFile: "" }, 0);
  // The next supervisor would take up the runs of a killed one.
  for (const file of globSync(noticeFileOf(folder, "*"))) if (removeKilledSupervisor(file)) rmSync(file);
}

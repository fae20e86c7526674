import { mkdirSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { bytesToHex, type Hex } from "viem";
import { SUPERVISOR_LOG_ENV_VAR } from "../../base/interrupt.ts";
import { CLI_ARGUMENTS } from "../../base/launcher.ts";
import { type ProcessIdentity, startDetached } from "../../base/processes.ts";
import type { CommandContext } from "../../context/context.ts";
import type { StandbyLaunch } from "../standby-launch.ts";
import { portableVariablesOf, supervisorIdentityOf, supervisorVariablesOf } from "./identity.ts";
import type { SupervisorBrief } from "./process.ts";
import { appendToLog } from "./run-log.ts";
import { type HandOver, noticeFileOf, sendToSupervisor } from "./socket.ts";

/** The process that has got some runs, and the file in which it tells what happens to them. */
export interface Receipt {
  readonly process: ProcessIdentity;
  readonly logFile: string;
  /** The log of the process, if this command has started it. It may not have claimed the runs yet. */
  readonly startLog?: string | undefined;
}

/** Gives runs to the account's background supervisor, with this shell's logins. Starts one if there is none. */
export async function handOver(
  context: CommandContext,
  ids: readonly Hex[],
  standby?: StandbyLaunch,
): Promise<Receipt> {
  const { folder, account } = await context.dekuper();
  const { network, stateDir, joinedFile } = await context.findNetwork();
  const env = portableVariablesOf({ ...process.env, ...context.env });
  const addresses = account.signers.map(({ key }) => key.account.address);
  const identity = supervisorIdentityOf(addresses, network, env);
  const logFile = join(folder, "supervisors", `${ids[0]}.log`);
  mkdirSync(dirname(logFile), { recursive: true, mode: 0o700 });
  appendToLog(logFile, `${new Date().toISOString()}: handed to the background supervisor.`);
  const runs: HandOver = { ids, env, logFile, standby };
  const running = await sendToSupervisor(noticeFileOf(folder, identity), runs);
  if (running !== undefined) return { process: running, logFile };
  const keys = account.signers.map(({ key }) => bytesToHex(key.reveal())) as [Hex, ...Hex[]];
  const paths = { stateDir: resolve(stateDir), joinedFile: joinedFile && resolve(joinedFile) };
  const brief: SupervisorBrief = { ...paths, network, identity, keys, runs };
  const startLog = join(folder, "supervisors", "supervisor.log");
  const started = startDetached({
    name: "The background supervisor",
    file: process.execPath,
    args: [...CLI_ARGUMENTS, "supervise"],
    logFile: startLog,
    ownEnv: { ...supervisorVariablesOf(env), [SUPERVISOR_LOG_ENV_VAR]: startLog },
    input: JSON.stringify(brief),
  });
  return { process: started.identity, logFile, startLog };
}

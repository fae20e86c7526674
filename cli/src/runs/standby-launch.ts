/** Starts the standby, which makes the next `dekuper run` of a folder fast: see program/standby.ts. */

import { statSync, utimesSync } from "node:fs";
import { join } from "node:path";
import type { RunHandle } from "@dekuper/client";
import { bytesToHex, type Hex } from "viem";
import { STANDBY_ENV_VAR } from "../base/interrupt.ts";
import { CLI_ARGUMENTS } from "../base/launcher.ts";
import { startDetached } from "../base/processes.ts";
import type { CommandContext } from "../context/context.ts";
import { TASK_FLAGS_ENV_VAR } from "../task/task-flags.ts";

/** The submissions of a loop start no further standby for this many milliseconds, because the last may be loading or busy. */
const START_INTERVAL_MS = 10_000;

/** All that another process needs to start a standby for a command. */
export interface StandbyLaunch {
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  readonly market: string | undefined;
  readonly logFile: string;
}

/** Returns undefined if the command can have no standby. */
export async function standbyLaunchOf(
  context: CommandContext,
  { admission }: RunHandle,
): Promise<StandbyLaunch | undefined> {
  // ssh may prompt for a passphrase, and a standby has no terminal.
  const usesSsh = admission.task?.inputFacts?.commits.some((address) => address.startsWith("git+ssh:"));
  if (context.standby === undefined || usesSsh) return undefined;
  const { folder, account } = await context.dekuper();
  const { network, key } = context.options;
  // It cannot prompt for a keystore's password, so pass the key in its environment, which only this user can read.
  const own = (key ?? context.env.DEKUPER_KEY) && {
    DEKUPER_KEY: bytesToHex(account.signers[0].key.reveal()),
  };
  const env = {
    ...(context.env as Record<string, string>),
    ...own,
    [STANDBY_ENV_VAR]: JSON.stringify(context.standby),
    [TASK_FLAGS_ENV_VAR]: "{}",
  };
  return { cwd: process.cwd(), env, market: network, logFile: join(folder, "supervisors", "standby.log") };
}

/** `kept` is the run whose machine is kept. Without one, the standby waits for the next submission of a loop. */
export function startStandby({ cwd, env, market, logFile }: StandbyLaunch, kept?: Hex): void {
  const args = [...CLI_ARGUMENTS, "standby", kept ?? "", ...(market ? ["--market", market] : [])];
  try {
    // A task file that names /dev/stdin then fails, instead of reading nothing.
    startDetached({
      name: "The standby",
      file: process.execPath,
      args,
      logFile,
      ownEnv: env,
      cwd,
      input: "",
    });
    utimesSync(logFile, new Date(), new Date());
  } catch {
    // Without a standby, commands run in their own process.
  }
}

/** Leaves a standby for the next run on a run's kept machine. */
export async function standByForRerun(context: CommandContext, run: RunHandle): Promise<void> {
  const launch = await standbyLaunchOf(context, run);
  if (launch !== undefined && context.held !== undefined) context.held.kept = run.id;
  else if (launch !== undefined) startStandby(launch, run.id);
}

/** Leaves a standby for the next submission of a shell loop. */
export async function standByForLoop(context: CommandContext, run: RunHandle): Promise<void> {
  const launch = await standbyLaunchOf(context, run);
  if (launch === undefined) return;
  if (context.held !== undefined) context.held.submittedAt = Date.now();
  else if (
    Date.now() - (statSync(launch.logFile, { throwIfNoEntry: false })?.mtimeMs ?? 0) >
    START_INTERVAL_MS
  )
    startStandby(launch);
}

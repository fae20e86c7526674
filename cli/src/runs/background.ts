/**
 * Keeps runs supervised after the foreground command exits, whether through `--detach`, Ctrl-C or a closed terminal. The
 * background supervisor gets their ids and this shell's logins, and reads all else from their records. Requests to stop,
 * extend or move a run are recorded there too, so it can finish those that a command leaves pending.
 */

import type { RunHandle } from "@dekuper/client";
import { formatPathList } from "@dekuper/client/internal/runs";
import { poll } from "@dekuper/client/internal/time";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import { CALLER_ATTACHED_ENV_VAR, Interrupt, isCancelledJob } from "../base/interrupt.ts";
import { isAlive } from "../base/processes.ts";
import type { CommandContext } from "../context/context.ts";
import { displayPath } from "./find-run.ts";
import { standbyLaunchOf } from "./standby-launch.ts";
import { handOver, type Receipt } from "./supervisor/hand-over.ts";

const POLL_INTERVAL_MS = 50;
/** How long a supervisor may take to notice that a run is free, in milliseconds. */
const TAKEOVER_MS = 5_000;
/** How long a command retries an unanswered stop, extend or move before a background supervisor takes over, in milliseconds. */
export const FOREGROUND_RETRY_TIMEOUT_MS = 15_000;

/** The process that supervises detached runs. Both fields are undefined if the runs have already ended. */
export interface SupervisorProcess {
  readonly pid: number | undefined;
  readonly logFile: string | undefined;
  /** True if that process was running already, and has just got these runs too. */
  readonly isShared: boolean;
}

async function startSupervisor(context: CommandContext, runs: readonly RunHandle[]): Promise<Receipt> {
  const [first] = runs as [RunHandle];
  const { local } = await context.dekuper();
  await local.assignFolders(runs.map(({ id }) => id));
  const standby = (await local.keepsMachine(first.id)) ? await standbyLaunchOf(context, first) : undefined;
  return handOver(
    context,
    runs.map(({ id }) => id),
    standby,
  );
}

/** Hands unsupervised runs to the background supervisor, and waits until it has taken them all. Throws if it exits first. */
export async function detach(
  context: CommandContext,
  runs: readonly RunHandle[],
  started?: Receipt,
): Promise<SupervisorProcess> {
  const { local } = await context.dekuper();
  const supervisions = () => Promise.all(runs.map(({ id }) => local.supervisionOf(id)));
  await Promise.all(runs.map((run) => run.release()));
  const before = await supervisions();
  const orphans = runs.filter((_, at) => before[at]?.needsProcess);
  const receipt = started ?? (orphans.length > 0 ? await startSupervisor(context, orphans) : undefined);
  // After a Ctrl-C, a supervisor takes the runs only once this process has let go, and may be another than the one it started.
  let graceEndsAt: number | undefined;
  const look = async () => {
    const isRunning = receipt !== undefined && isAlive(receipt.process);
    const now = await supervisions();
    if (now.every(({ isCovered }) => isCovered))
      return now.find(({ holder }) => holder?.pid !== undefined)?.holder ?? {};
    if (isRunning) return undefined;
    graceEndsAt ??= Date.now() + (started === undefined ? 0 : TAKEOVER_MS);
    if (Date.now() < graceEndsAt) return undefined;
    await local.requireWritable(); // reports a full disk, which the supervisor could not log
    throw new DekuperError(
      "COMPONENT_FAILED",
      "The background supervisor has ended, but the run continues.",
      {
        details: { log: receipt?.startLog ?? receipt?.logFile },
        hint: `\`dekuper attach ${runs[0]?.id.slice(0, 10)}\` supervises it here, and \`dekuper stop\` ends it.`,
      },
    );
  };
  const holder = await poll(look, { everyMs: POLL_INTERVAL_MS });
  return {
    pid: holder?.pid ?? receipt?.process.pid,
    logFile: receipt?.logFile ?? holder?.logFile,
    isShared: receipt !== undefined && receipt.startLog === undefined,
  };
}

/** Starts a background supervisor for runs whose controller was lost. Any command that notices the loss does this. */
export async function takeOver(context: CommandContext, ids: readonly Hex[]): Promise<void> {
  const dekuper = await context.dekuper();
  const runs = ids.map((id) => dekuper.handle(id));
  await detach(context, runs).catch(({ message, hint }: DekuperError) =>
    context.out.warn(`${message} ${hint}`),
  );
}

/** Starts a background supervisor for the results of runs that ended while this machine had none, as after a reboot. */
export async function collectResults(context: CommandContext): Promise<void> {
  const dekuper = await context.dekuper();
  const owed = await dekuper.local.resultsToCollect();
  if (owed.length === 0) return;
  await startSupervisor(
    context,
    owed.map(({ id }) => dekuper.handle(id)),
  );
  const names = formatPathList(owed.map(({ name }) => name));
  context.out.remark(`Downloading in the background what has finished meanwhile: ${names}.`);
}

/** Stops runs even though the command's signal has aborted. A background supervisor retries any stop that gets no response. */
async function stopRunsAfterInterrupt(context: CommandContext, runs: readonly RunHandle[]): Promise<void> {
  const dekuper = await context.dekuper();
  context.progress.step("stopping");
  const own = runs.map(({ id }) => dekuper.handle(id, { by: "command" }));
  await Promise.all(runs.map((run) => run.release()));
  await withBackgroundRetry(context, own, () =>
    Promise.all(own.map((run) => run.stop({ patienceMs: FOREGROUND_RETRY_TIMEOUT_MS }))),
  );
  context.progress.clear();
}

/** Returns the runs that are this command's own: those that it has launched, or that no other process supervises. */
async function ownRunsOf(context: CommandContext, runs: readonly RunHandle[]): Promise<RunHandle[]> {
  const { local } = await context.dekuper();
  await Promise.all(runs.map((run) => run.release()));
  const isOwn = async ({ id, admission }: RunHandle): Promise<boolean> =>
    admission.isNew || (await local.supervisionOf(id)).holder === undefined;
  const verdicts = await Promise.all(runs.map(isOwn));
  return runs.filter((_, at) => verdicts[at]);
}

/**
 * Runs `work`, which supervises runs in the foreground. On Ctrl-C, SIGTERM or a closed terminal, hands the runs to a
 * background supervisor. It stops them instead with `stopsOnExit`, or if a CI job is cancelled and has not asked to `detach`
 * them. `work` may add to `runs` as it submits them. `name`
 * returns the name to use in suggested commands.
 */
export async function superviseInForeground<Result>(
  context: CommandContext,
  {
    runs,
    name,
    stopsOnExit,
    detaches,
  }: {
    readonly runs: readonly RunHandle[];
    name(): Promise<string>;
    readonly stopsOnExit?: boolean | undefined;
    readonly detaches?: boolean | undefined;
  },
  work: (onFollowing: () => void) => Promise<Result>,
): Promise<Result> {
  const { out, progress, signal, env } = context;
  const isInterrupted = () => signal.reason instanceof Interrupt;
  const isAttached = !detaches || env[CALLER_ATTACHED_ENV_VAR] !== undefined;
  const isCancelled = () => isAttached && isCancelledJob(signal.reason, env);
  let started: Promise<Receipt | undefined> | undefined;
  // Hand the runs over on the first Ctrl-C, because a second one exits this process immediately.
  const onInterrupt = (): void => {
    const isManaged = runs.every(({ admission }) => admission.proposal?.controller);
    if (isInterrupted() && !stopsOnExit && !isCancelled() && !isManaged)
      started = startSupervisor(context, runs).catch(() => undefined);
  };
  context.holdRuns?.();
  try {
    return await work(() => signal.addEventListener("abort", onInterrupt, { once: true }));
  } catch (error) {
    const known = await Promise.all(runs.map((run) => run.local()));
    const open = runs.filter((_, at) => !known[at]?.isFinished);
    if (!isInterrupted() || open.length === 0) throw error;
    progress.clear();
    out.note("");
    const stopped = stopsOnExit ? open : isCancelled() ? await ownRunsOf(context, open) : [];
    if (stopped.length > 0) await stopRunsAfterInterrupt(context, stopped);
    else
      await detach(context, open, await started).catch((failure: DekuperError) => {
        out.warn(`The run continues, but nobody supervises it. ${failure.message} ${failure.hint}`);
        throw failure;
      });
    const typed = await name();
    if (stopped.length > 0) {
      out.tell(`${typed} is stopped${stopsOnExit ? "" : ", because its CI job was cancelled"}.`);
      if (runs.length === 1 && known[0]?.launched)
        out.note(`its files: ${out.typed(`dekuper fetch ${typed}`)}`);
    } else {
      const isManaged = known.every(({ control }) => control !== "local");
      const folder = runs.length === 1 && !isManaged ? known[0]?.folder : undefined;
      const isWaiting = known.some(({ phase }) => phase === "waiting");
      out.tell(
        `${typed} keeps running ${isManaged ? "under its controller" : "in the background"}${isWaiting ? ", and launches when a provider is free" : ""}.`,
      );
      if (isWaiting && !isManaged) out.tell("This machine must stay on until then.");
      if (folder !== undefined) out.note(`result: ${displayPath(folder)}`);
      out.note(
        `follow: ${out.typed(`dekuper attach ${typed}`)}\nstop:   ${out.typed(`dekuper stop ${typed}`)}`,
      );
    }
    throw error;
  } finally {
    signal.removeEventListener("abort", onInterrupt);
  }
}

/**
 * Runs `work`, which records requests to stop, extend or move runs. If a request gets no response, or the user interrupts,
 * a background supervisor finishes it.
 */
export async function withBackgroundRetry<Result>(
  context: CommandContext,
  runs: readonly RunHandle[],
  work: () => Promise<Result>,
): Promise<Result> {
  context.holdRuns?.();
  try {
    return await work();
  } catch (error) {
    const known = await Promise.all(runs.map((run) => run.local()));
    const open = runs.filter((_, at) => known[at]?.hasOpenRequest || known[at]?.isOrdering);
    const isLeft =
      context.signal.reason instanceof Interrupt || (isDekuperError(error) && error.details.isRecorded);
    if (!isLeft || open.length === 0) throw error;
    await detach(context, open);
    context.progress.clear();
    if (context.signal.aborted) context.out.remark("That is recorded, and continues in the background.");
    throw error;
  }
}

/** The background supervisor is `dekuper attach` in a process of its own. All that it needs is in the runs' records. */

import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { RunHandle } from "@dekuper/client";
import { poll, type RunRecord } from "@dekuper/client/internal";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import { bytesToHex, type Hex } from "viem";
import type { CommandContext } from "../context.ts";
import { BACKGROUND_LOG, Interrupt, STANDBY } from "../interrupt.ts";
import { isAlive, type LocalProcess, startDetached } from "../processes.ts";
import { typedPath } from "./find-run.ts";
import { TASK_FLAGS } from "./task-flags.ts";

const entry = fileURLToPath(new URL("../../bin/dekuper.mjs", import.meta.url));

const POLL_INTERVAL_MS = 50;
/** For how long a command repeats a wish that gets no answer, before it leaves that to the background. In milliseconds. */
export const PATIENCE_MS = 15_000;

/** The process that supervises runs now. Missing values: they have ended. */
export interface Background {
  readonly pid: number | undefined;
  readonly logFile: string | undefined;
}

/** Starts a command line with this command's market and key, in a process that outlives this one. `log` names its log. */
async function startInBackground(
  context: CommandContext,
  args: readonly string[],
  log: string,
): Promise<LocalProcess> {
  const { folder, account } = await context.dekuper();
  const { network, key } = context.options;
  const logFile = join(folder, "supervisors", `${log}.log`);
  // It cannot ask for the password of a keystore. Only this user can read its environment.
  const own = (key ?? context.env.DEKUPER_KEY) && {
    DEKUPER_KEY: bytesToHex(account.signers[0].key.reveal()),
  };
  const command = [...args, ...(network ? ["--network", network] : [])];
  return startDetached({
    name: "The background supervisor",
    file: process.execPath,
    args: ["--disable-warning=ExperimentalWarning", entry, ...command],
    logFile,
    env: {
      ...(context.env as Record<string, string>),
      ...own,
      ...(context.standby && { [STANDBY]: JSON.stringify(context.standby) }),
      [BACKGROUND_LOG]: logFile,
      [TASK_FLAGS]: "{}",
    },
  });
}

const startSupervisor = (context: CommandContext, runs: readonly RunHandle[]): Promise<LocalProcess> =>
  startInBackground(context, ["attach", ...runs.map(({ id }) => id), "--yes"], `${runs[0]?.id}`);

/** Leaves a standby for the next run on the machine that a run keeps. Without one, that run only starts more slowly. */
export async function leaveStandby(context: CommandContext, { id, admission }: RunHandle): Promise<void> {
  // ssh may ask for a passphrase, and would find no terminal there.
  if (admission.task?.inputFacts?.commits.some((address) => address.startsWith("git+ssh:"))) return;
  if (context.held !== undefined) context.held.kept = id;
  else if (context.standby !== undefined)
    await startInBackground(context, ["standby", id], "standby").catch(() => undefined);
}

/** Tells whether a run is open, or has a wish that is. */
export const needsSupervisor = (record: RunRecord): boolean => !record.isClosed || hasOpenRequest(record);

const hasOpenRequest = ({ wishes }: RunRecord): boolean =>
  wishes.some(({ settledAt }) => settledAt === undefined);

/** Hands runs to a background supervisor, unless they have one, and returns once it has them all. Throws if it ends before. */
export async function detach(
  context: CommandContext,
  runs: readonly RunHandle[],
  started?: LocalProcess,
): Promise<Background> {
  const { account } = await context.dekuper();
  /** Undefined for a run that needs a supervisor, and has none. */
  const holderOf = async ({ id }: RunHandle) => {
    const record = await account.load(id);
    return (await account.host.locks.supervisorOf(record)) ?? (needsSupervisor(record) ? undefined : {});
  };
  await Promise.all(runs.map((run) => run.release()));
  const before = await Promise.all(runs.map(holderOf));
  const records = await Promise.all(runs.map(({ id }) => account.load(id)));
  // Somebody must bring a wish to a controller.
  const orphans = runs.filter(
    (_, at) =>
      before[at] === undefined || (before[at].isController && hasOpenRequest(records[at] as RunRecord)),
  );
  const child = started ?? (orphans.length > 0 ? await startSupervisor(context, orphans) : undefined);
  const look = async () => {
    const isRunning = child !== undefined && isAlive(child.identity);
    const holders = await Promise.all(runs.map(holderOf));
    if (holders.every(Boolean)) return holders.find((holder) => holder?.pid !== undefined) ?? {};
    if (isRunning) return undefined;
    (await account.host.locks.take("room"))(); // on a full disk, this says what its log could not
    throw new DekuperError(
      "COMPONENT_FAILED",
      "The background supervisor has ended, but the run continues.",
      {
        details: { log: child?.logFile },
        hint: `\`dekuper attach ${runs[0]?.id.slice(0, 10)}\` supervises it here, and \`dekuper stop\` ends it.`,
      },
    );
  };
  const { pid = child?.identity.pid, logFile = child?.logFile } =
    (await poll(look, { everyMs: POLL_INTERVAL_MS })) ?? {};
  return { pid, logFile };
}

/** Gives the runs of a lost controller a background supervisor, whatever this command is about. */
export async function takeOver(context: CommandContext, ids: readonly Hex[]): Promise<void> {
  const dekuper = await context.dekuper();
  const runs = ids.map((id) => dekuper.handle(id));
  await detach(context, runs).catch(({ message, hint }: DekuperError) =>
    context.out.warn(`${message} ${hint}`),
  );
}

/** Stops runs although the command has been interrupted. What gets no answer is left to the background. */
async function stopAll(context: CommandContext, runs: readonly RunHandle[]): Promise<void> {
  const dekuper = await context.dekuper();
  context.progress.step("stopping");
  const own = runs.map(({ id }) => dekuper.handle(id, { by: "command" }));
  await Promise.all(runs.map((run) => run.release()));
  await withRequests(context, own, () =>
    Promise.all(own.map((run) => run.stop({ patienceMs: PATIENCE_MS }))),
  );
  context.progress.clear();
}

/**
 * Does work that supervises runs in the foreground. After Ctrl-C, SIGTERM or a closed terminal, the background takes them over,
 * or with `stopsOnExit` they are stopped. `runs` grows while the work submits them. `name` is what the user can type for them.
 */
export async function inForeground<Result>(
  context: CommandContext,
  {
    runs,
    name,
    stopsOnExit,
  }: {
    readonly runs: readonly RunHandle[];
    name(): Promise<string>;
    readonly stopsOnExit?: boolean | undefined;
  },
  work: (onFollowing: () => void) => Promise<Result>,
): Promise<Result> {
  const { out, progress, signal, env } = context;
  const isInterrupted = () => signal.reason instanceof Interrupt && env[BACKGROUND_LOG] === undefined;
  let started: Promise<LocalProcess | undefined> | undefined;
  // A second Ctrl-C ends this process at once, so the next supervisor starts first.
  const handOver = (): void => {
    const isManaged = runs.every(({ admission }) => admission.proposal?.controller);
    if (isInterrupted() && !stopsOnExit && !isManaged)
      started = startSupervisor(context, runs).catch(() => undefined);
  };
  context.holdRuns?.();
  try {
    return await work(() => signal.addEventListener("abort", handOver, { once: true }));
  } catch (error) {
    const { account } = await context.dekuper();
    const records = await Promise.all(runs.map(({ id }) => account.load(id)));
    const open = runs.filter((_, at) => !records[at]?.isClosed);
    if (!isInterrupted() || open.length === 0) throw error;
    progress.clear();
    out.note("");
    if (stopsOnExit) await stopAll(context, open);
    else
      await detach(context, open, await started).catch((failure: DekuperError) => {
        out.warn(`The run continues, but nobody supervises it. ${failure.message} ${failure.hint}`);
        throw failure;
      });
    const typed = await name();
    if (stopsOnExit) {
      out.tell(`${typed} is stopped.`);
      if (runs.length === 1 && records[0]?.run) out.note(`its files: ${out.typed(`dekuper fetch ${typed}`)}`);
    } else {
      const isManaged = records.every(({ controller }) => controller && !controller.goneAt);
      const folder = runs.length === 1 && !isManaged ? records[0]?.folder : undefined;
      const isWaiting = records.some(({ phase }) => phase === "waiting");
      out.tell(
        `${typed} keeps running ${isManaged ? "under its controller" : "in the background"}${isWaiting ? ", and launches when a provider is free" : ""}.`,
      );
      if (folder !== undefined) out.note(`result: ${typedPath(folder)}`);
      out.note(
        `follow: ${out.typed(`dekuper attach ${typed}`)}\nstop:   ${out.typed(`dekuper stop ${typed}`)}`,
      );
    }
    throw error;
  } finally {
    signal.removeEventListener("abort", handOver);
  }
}

/** Does work that records wishes. If one gets no answer, or the user interrupts, a background supervisor goes on with it. */
export async function withRequests<Result>(
  context: CommandContext,
  runs: readonly RunHandle[],
  work: () => Promise<Result>,
): Promise<Result> {
  context.holdRuns?.();
  try {
    return await work();
  } catch (error) {
    const { account } = await context.dekuper();
    const records = await Promise.all(runs.map(({ id }) => account.load(id)));
    const open = runs.filter(
      (_, at) => records[at]?.wishes.some(({ settledAt }) => settledAt === undefined) || records[at]?.pending,
    );
    const isLeft =
      context.signal.reason instanceof Interrupt || (isDekuperError(error) && error.details.isRecorded);
    if (!isLeft || open.length === 0) throw error;
    await detach(context, open);
    context.progress.clear();
    if (context.signal.aborted) context.out.warn("That is recorded, and continues in the background.");
    throw error;
  }
}

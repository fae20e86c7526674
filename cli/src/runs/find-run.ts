/**
 * Resolves command-line arguments to runs, and formats runs as arguments for suggested commands. Run names are not unique,
 * so a name prefers this project's runs, then active ones, and then the folder nearest to the working directory. If several
 * active runs still match, the command fails instead of guessing. Only a command that `findsInAnyProject` takes a name that
 * another project has derived.
 */

import { basename, isAbsolute, relative, resolve, sep } from "node:path";
import type { RunGroup, RunOverview } from "@dekuper/client";
import { requireNotSuperseded } from "@dekuper/client/internal/progress";
import {
  answersToNameIn,
  describeWait,
  isGroup,
  type LocalRun,
  type Namesake,
  otherProjectOf,
} from "@dekuper/client/internal/runs";
import { poll } from "@dekuper/client/internal/time";
import { escapeControls } from "@dekuper/client/internal/trust";
import { originHere } from "@dekuper/client/node/internal/storage";
import { DekuperError, isDekuperError, TOKEN_DECIMALS } from "@dekuper/protocol";
import type { CommandContext } from "../context/context.ts";
import { type Session, sessionForConsumer } from "../context/session.ts";
import { formatMoney, formatTime } from "../output/format.ts";

/**
 * Finds a run by its name or an id prefix, or the newest run if `text` is empty, and says so if that is another project's.
 * Throws `USAGE` if several active runs match. Pass `runs` if the account's runs are already loaded.
 */
export async function findRun(
  session: Session,
  text: string,
  runs?: readonly RunOverview[],
): Promise<RunOverview> {
  const run = await session.dekuper.find(text, findOptionsOf(session, text, runs));
  if (!/^0x[0-9a-f]{4}/i.test(text)) remarkOnOtherProject(session, run);
  return run;
}

/** Like `findRun`, but a name may mean a group. */
export async function findRunOrGroup(
  session: Session,
  text: string,
  runs?: readonly RunOverview[],
): Promise<RunOverview | RunGroup> {
  const found = await session.dekuper.findRunOrGroup(text, findOptionsOf(session, text, runs));
  const run = isGroup(found) ? found.members[0]?.run : found;
  if (run !== undefined && !/^0x[0-9a-f]{4}/i.test(text))
    remarkOnOtherProject(session, run, isGroup(found) ? text : run.name);
  return found;
}

/** Returns the folder of a run's project, for display, unless the user is in that project. */
export function otherProjectFolderOf({ local }: Pick<RunOverview, "local">): string | undefined {
  const folder = otherProjectOf(local, originHere());
  return folder && displayPath(folder);
}

/** Returns a table's column of projects, and each run's cell in it. Both are empty unless two projects share a name. */
export function projectColumnFor(runs: readonly RunOverview[]): {
  readonly column: { readonly title: string; readonly spare: number }[];
  cellOf(run: RunOverview): string[];
} {
  const isShared = [...Map.groupBy(runs, ({ name }) => name).values()].some(([first, ...others]) =>
    others.some(({ local }) => otherProjectOf(local, first?.local?.origin ?? {}) !== undefined),
  );
  return {
    column: isShared ? [{ title: "PROJECT", spare: 0 }] : [],
    cellOf: ({ local }) => (isShared ? [escapeControls(basename(local?.origin.project ?? "-"))] : []),
  };
}

/** Says whose run a command has picked, if it is not this project's. For a trial, `name` can be that of its sweep. */
export function remarkOnOtherProject(session: Session, run: RunOverview, name = run.name): void {
  const folder = otherProjectOf(run.local, originHere());
  if (folder !== undefined) session.remark?.(`${name} belongs to the project in ${folder}.`);
}

/** Tells whether a run's name means it in the working directory, to every command. */
const answersToNameHere = ({ local }: Pick<RunOverview, "local">): boolean =>
  answersToNameIn(local, originHere());

/** For a command that was given no name. Throws `USAGE` if the run that it has picked would need its id here. */
export function requireOwnProject(session: Session, run: RunOverview): void {
  if (!answersToNameHere(run))
    throw new DekuperError("USAGE", `${run.name} belongs to the project in ${otherProjectFolderOf(run)}.`, {
      details: { run: run.id },
      hint: `Nothing was done. If you mean that run, give its id: ${shortRunId(run)}`,
    });
  remarkOnOtherProject(session, run);
}

const findOptionsOf = (session: Session, text: string, runs: readonly RunOverview[] | undefined) => ({
  among: pickerFor(session, text),
  runs,
  includesOthers: session.includesOthers,
});

function pickerFor(session: Session, text: string) {
  return (called: readonly RunOverview[]): RunOverview | undefined => {
    const { startedIn: here = "" } = originHere();
    const scores = called.map(({ local }) => folderMatchScore(local?.origin ?? {}, here));
    const best = called.filter((_, at) => scores[at] === Math.max(...scores));
    if (!best[1]?.isActive) return best[0];
    const lines = [
      `${best.length} runs called ${text} are running:`,
      ...best.map((run) => describeActiveRun(session, run)),
    ];
    throw new DekuperError("USAGE", lines.join("\n"), {
      details: { run: text },
      hint: "Nothing was done. Give the id of the one that you mean.",
    });
  };
}

const POLL_INTERVAL_MS = 250;

interface LaunchedRunOptions {
  readonly waits?: boolean;
  readonly prefersActive?: boolean;
}

interface LaunchedRun {
  readonly run: RunOverview;
  readonly session: Session;
}

/**
 * Finds a run that has providers, and returns it with the session of the key that ordered it. With `waits`, waits for a
 * queued run to get a provider. With `prefersActive`, an empty `text` means the newest active run, if there is one.
 * While a lab's chain is down, this machine's records take its place.
 */
export async function findLaunchedRun(
  context: CommandContext,
  text: string,
  options: LaunchedRunOptions = {},
): Promise<LaunchedRun> {
  try {
    return await findOnChain(context, text, options);
  } catch (error) {
    const isLabDown =
      isDekuperError(error, "RPC_UNAVAILABLE") && (await context.findNetwork()).network.lab !== undefined;
    const found = isLabDown ? await findLocally(context, text) : undefined;
    if (found === undefined) throw error;
    context.progress.clear();
    context.out.warn(`The lab's chain is down. Using this machine's record of ${shortRunId(found.run)}.`);
    return found;
  }
}

async function findLocally(context: CommandContext, text: string): Promise<LaunchedRun | undefined> {
  const dekuper = await context.dekuper();
  const run = await dekuper.local.findRunning(text, context.options.findsInAnyProject);
  if (run === undefined) return undefined;
  const { key, market, links } = dekuper.account.access(run.consumer);
  const token = { address: market.network.deployment.token, symbol: "", decimals: TOKEN_DECIMALS };
  return { run, session: { dekuper, key, market, links, token } };
}

async function findOnChain(
  context: CommandContext,
  text: string,
  { waits = false, prefersActive = false }: LaunchedRunOptions,
): Promise<LaunchedRun> {
  const session = await context.session();
  const candidates = prefersActive && text === "" ? await session.dekuper.listSelected({}) : [];
  const active = candidates.filter(
    (run) =>
      run.isActive && run.allowance === undefined && (session.includesOthers || answersToNameHere(run)),
  );
  let run = active.find(({ state }) => state === "running") ?? active[0] ?? (await findRun(session, text));
  if (active.length > 0) remarkOnOtherProject(session, run);
  const { local } = run;
  const isOrdered = (): boolean => run.leases.length > 0 || !run.isActive;
  if (waits && local !== undefined && !isOrdered()) {
    context.progress.step("waiting for a free provider");
    const handle = session.dekuper.handle(local.id);
    const look = async (): Promise<boolean> => {
      run = await handle.overview();
      const error = run.local?.wait.refusal;
      if (error && run.queue)
        context.progress.step("waiting for a free provider", describeWait(error, Date.now() / 1000));
      return isOrdered();
    };
    await poll(look, { everyMs: POLL_INTERVAL_MS, signal: context.signal });
  }
  const name = runNameOrId(run);
  if (run.leases.length === 0)
    throw new DekuperError(
      "WRONG_STATE",
      run.isActive ? `${name} has no provider yet.` : `${name} was never ordered.`,
      {
        hint: `\`dekuper show ${name}\` says why.`,
      },
    );
  requireNotSuperseded(run);
  return { run, session: sessionForConsumer(session, run.consumer) };
}

/** Returns an argument that selects exactly this run: its name if that currently resolves to the run, or else its short id. */
export async function unambiguousRunName(
  session: Session,
  run: RunOverview,
  runs?: readonly RunOverview[],
): Promise<string> {
  const text = runNameOrId(run);
  const meant = await session.dekuper
    .find(text, { among: pickerFor(session, text), runs })
    .catch(() => undefined);
  return meant?.id === run.id ? runNameOrId(run) : shortRunId(run);
}

/** Returns a run's name if it is valid as a command-line argument in this project, or else its short id. */
export const runNameOrId = (run: Pick<RunOverview, "name" | "id" | "allowance" | "local">): string =>
  /^[a-z0-9][a-z0-9-]*$/.test(run.name) && answersToNameHere(run)
    ? withAllowancePrefix(run)
    : shortRunId(run);

/** Prefixes the name of a run or sweep with its allowance, if it has one, as in `ALLOWANCE/NAME`. */
export const withAllowancePrefix = (run: Pick<RunOverview, "name" | "allowance">, name = run.name): string =>
  run.allowance === undefined ? name : `${run.allowance}/${name}`;

/** Shortens a run's id, preserving the suffix that numbers successive runs on a kept machine. */
export const shortRunId = ({ id }: Pick<RunOverview, "id">): string => id.slice(0, 10) + id.slice(66);

/**
 * Scores how closely a run is related to the working directory `here`, or returns 0 if it is unrelated. The run's project
 * folder scores highest, then the folder it was started in. Elsewhere inside its project or repository, the deeper of two
 * enclosing folders scores higher.
 */
export function folderMatchScore({ project, root, startedIn }: LocalRun["origin"], here: string): number {
  if (project === here) return here.length + 2;
  if (startedIn === here) return here.length + 1;
  return [project, root].find((folder) => folder !== undefined && isInsideFolder(here, folder))?.length ?? 0;
}

/** Makes a path relative if it is inside the working directory, and otherwise returns it unchanged. */
export function displayPath(path: string): string {
  return isInsideFolder(path, resolve(".")) ? relative(".", path) || "." : path;
}

function isInsideFolder(path: string, folder: string): boolean {
  const relativePath = relative(folder, path);
  return relativePath.split(sep)[0] !== ".." && !isAbsolute(relativePath);
}

/** Describes an active run in one line, so that the user can tell it apart from other runs with the same name. */
export function describeActiveRun({ token }: Session, run: RunOverview): string {
  const { project, startedIn } = run.local?.origin ?? {};
  const folder = run.local?.isOwn ? (project ?? startedIn) : undefined;
  const path = folder && displayPath(folder);
  const from =
    path === "." ? "this folder" : (path ?? (run.local?.launched ? "this machine" : "another machine"));
  const whose = run.allowance === undefined ? "" : `, of ${run.allowance}`;
  const price = run.state === "running" ? `${formatMoney(run.ratePerHour, token)} an hour` : run.phase;
  return `${run.taskId.slice(0, 10)} since ${formatTime(run.startedAt)}, ${price}, from ${from}${whose}`;
}

/** Describes the active runs that have the same name as a new run, with one line for each. */
export function describeSameNameRuns(session: Session, namesakes: readonly Namesake[]): string {
  const texts = [...Map.groupBy(namesakes, ({ run }) => run.name)].map(([name, found]) => {
    const heads = {
      same: `${name} is running already, and the task has not changed:`,
      changed: `${name} is still running, and the task has changed since it began:`,
      unknown: `${name} is running already. Only the machine that started it can tell whether it is the same task:`,
    };
    const [{ work, otherProject }] = found as [Namesake];
    const single = otherProject === undefined ? heads[work] : `Another project has a run called ${name}:`;
    const head = found.length > 1 ? `${found.length} runs called ${name} are running:` : single;
    return [head, ...found.map(({ run }) => describeActiveRun(session, run))].join("\n");
  });
  return texts.join("\n");
}

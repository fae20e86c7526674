/**
 * Notices that a command names a file which an earlier run of its project wrote. The evidence is the result folders on this
 * machine. It only ever leads to advice: no task gets another run's files unless it says `after`.
 */

import { readCommandSources } from "@dekuper/project/command";
import { parentsOf } from "@dekuper/project/files";
import {
  type NamedPath,
  pathsInCode,
  pathsInCommand,
  resolveInPod,
  startFolderOf,
} from "@dekuper/project/paths";
import { msg, setting, type TaskWarning, taskWarning } from "@dekuper/protocol";
import type { Hex } from "viem";
import { formatPathList } from "../../lease/resume/resume-task.ts";
import { describeCommand } from "../../task/preview.ts";
import type { PreparedTask } from "../../task/task.ts";
import type { Account } from "../account.ts";
import type { WrittenFile } from "../host.ts";
import type { Origin, RunRecord } from "../record.ts";
import { MAX_SEARCHED_RUNS } from "../saved-work.ts";
import { sharesRepository } from "./predecessor.ts";

const MAX_WARNINGS = 2;

interface EarlierRun {
  readonly record: RunRecord;
  /** What to type after `--after`. */
  readonly name: string;
}

/** Returns the repository's latest runs that have a result folder, newest first. */
async function listEarlierRuns(account: Account, origin: Origin): Promise<EarlierRun[]> {
  const records = await account.recent((heads) => {
    const own = heads.filter((head) => head.folder !== undefined && sharesRepository(head, origin));
    // Many tries of one step must not hide the step before it.
    const successes = Map.groupBy(
      own.filter(({ endKind }) => endKind === "succeeded"),
      ({ name }) => name,
    );
    const newest = [...successes.values()].flatMap(([first]) => first ?? []);
    return [...new Set([own, newest].flatMap((some) => some.slice(0, MAX_SEARCHED_RUNS)))];
  });
  const own = records
    .filter((record) => sharesRepository(record, origin))
    .sort((one, other) => other.createdAt - one.createdAt);
  return own.flatMap((record) => {
    const { run, name, round = 1 } = record;
    if (run === undefined) return [];
    const id = run.taskId.slice(0, 10) + (round > 1 || run.spec.keep ? `-${round}` : "");
    return { record, name: own.find((other) => other.name === name) === record ? name : id };
  });
}

const canBeFollowed = ({ end }: RunRecord): boolean => end === undefined || end.kind === "succeeded";

function isInheritedBy({ spec }: Pick<PreparedTask, "spec">, { id, run, round = 1 }: RunRecord): boolean {
  const ids = [id, run?.taskId, `${run?.taskId}-${round}`];
  return [spec.inherits?.run ?? [], spec.inherits?.ancestors ?? []].flat().some((one) => ids.includes(one));
}

/** Finds the newest run of a failed run's project that wrote a path which it missed. `path` is as the log has it. */
export async function findRunThatWrote(
  account: Account,
  failed: RunRecord,
  path: string,
): Promise<{ readonly name: string; readonly path: string } | undefined> {
  const task = failed.run ?? failed.task;
  if (task === undefined) return undefined;
  const wanted = resolveInPod(path, startFolderOf(scriptOf(task)));
  for (const { record, name } of await listEarlierRuns(account, failed.origin)) {
    if (record.id === failed.id || !canBeFollowed(record) || isInheritedBy(task, record)) continue;
    const written = (await account.host.files.writtenFiles?.(record, [wanted])) ?? [];
    if (written.some((file) => `${file.path}/`.startsWith(`${wanted}/`))) return { name, path: wanted };
  }
  return undefined;
}

const scriptOf = ({ spec }: Pick<PreparedTask, "spec">): string =>
  spec.command[1] === "-c" ? (spec.command.at(-1) ?? "") : describeCommand({ spec });

/** Adds warnings that say which version of a named path the command gets. `machine` is the order of a kept machine that it reuses. */
export async function withEarlierFileWarnings<Task extends PreparedTask>(
  account: Account,
  task: Task,
  origin: Origin,
  machine?: Hex,
): Promise<Task> {
  const { files } = account.host;
  const runs =
    files.writtenFiles && !task.inheritance?.isPending ? await listEarlierRuns(account, origin) : [];
  if (runs.length === 0) return task;
  const text = task.commandText ?? scriptOf(task);
  const typed = pathsInCommand(text).filter(({ path }) => path !== "");
  const sources = await readCommandSources({ text, words: [] }, task.inputs?.folder);
  const coded = sources
    .flatMap((source) => pathsInCode(source, startFolderOf(text)))
    .filter(({ isOutput }) => !isOutput);
  const local = new Map(task.inputs?.files.map(({ path, mtime }) => [path, mtime]));
  const fetched = [...(task.spec.remoteInputs ?? []), ...(task.spec.runInputs ?? [])].map(
    ({ to }) => `${to}/`,
  );
  const settled = new Set<string>();
  const warnings: TaskWarning[] = [];
  /** The task, and the runs on offer, which bring their own ancestors' files. */
  const heirs: Pick<PreparedTask, "spec">[] = [task];
  for (const earlier of runs) {
    const { record } = earlier;
    // Another try of a step writes the same files, and does not read them.
    if (record.run?.spec.command.join("\0") === task.spec.command.join("\0") && !isInheritedBy(task, record))
      continue;
    const isSameStep = (record.trial?.sweep ?? record.name) === task.spec.name;
    const nameOf = matcherOf(
      typed.filter(({ isOutput, path }) => !(isOutput && (isSameStep || path === "/output"))),
      isSameStep || !canBeFollowed(record) ? [] : coded,
    );
    const written = await files.writtenFiles?.(
      record,
      [...typed, ...coded].map(({ path }) => path),
    );
    const named = (written ?? []).filter(({ path }) => !settled.has(nameOf(path) ?? "") && nameOf(path));
    if (canBeFollowed(record)) for (const { path } of named) settled.add(nameOf(path) as string);
    if (heirs.some((heir) => isInheritedBy(heir, record)) || record.run?.spec.salt === task.spec.salt)
      continue;
    const isProvided = ({ path, mtime }: WrittenFile): boolean =>
      local.has(path)
        ? (local.get(path) ?? 0) >= mtime
        : fetched.some((to) => `${path}/`.startsWith(to)) ||
          (record.run?.taskId === machine && !path.startsWith("/"));
    const newer = named.filter((file) => !isProvided(file)).map(({ path }) => path);
    if (newer.length === 0) continue;
    const older = newer.filter((path) => local.has(path));
    warnings.push(earlierVersionWarning(earlier, older.length > 0 ? older : newer, older.length > 0, task));
    if (record.run && canBeFollowed(record)) heirs.push(record.run);
    if (warnings.length === MAX_WARNINGS) break;
  }
  return warnings.length === 0 ? task : { ...task, warnings: [...(task.warnings ?? []), ...warnings] };
}

/** Returns a function that finds the name by which a task refers to a file. Code often joins a file's name to a folder. */
function matcherOf(
  typed: readonly NamedPath[],
  coded: readonly NamedPath[],
): (path: string) => string | undefined {
  const whole = new Set([...typed, ...coded].map(({ path }) => path.replace(/\/[^/]*[*?].*/s, "")));
  const names = new Set(coded.map((one) => one.typed));
  return (path) =>
    [path, ...parentsOf(path)].find((one) => one !== "" && whole.has(one)) ??
    (names.has(path.slice(path.lastIndexOf("/") + 1)) ? path : undefined);
}

function earlierVersionWarning(
  { record, name }: EarlierRun,
  paths: readonly string[],
  isLocal: boolean,
  { inheritance }: PreparedTask,
): TaskWarning {
  const list = formatPathList(paths, 3);
  const run = name === record.name ? `Run ${name}` : `Run ${name} of ${record.name}`;
  const fact = inheritance
    ? `${run} wrote ${list}, but this run gets only your files and those of ${inheritance.label}.`
    : isLocal
      ? `${run} wrote a newer ${list}, but this run gets your local version.`
      : `${run} wrote ${list}, which this run does not get.`;
  const remedy = canBeFollowed(record)
    ? msg`To start with that run's files, use ${setting("after", `\`--after ${name}\``, [name])}.`
    : `That run did not succeed. To use its files anyway, copy them from ${record.folder}/output.`;
  return taskWarning(isLocal ? "stale-input" : "earlier-version", msg`${fact} ${remedy}`);
}

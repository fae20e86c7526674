import {
  DekuperError,
  msg,
  needsLinks,
  onCommandLine,
  PREPAID_SECONDS,
  type TaskFile,
} from "@dekuper/protocol";
import type { Hex } from "viem";
import { hasFirstFormatSaves } from "../model/older-formats/save-format.ts";
import type { Run } from "../model/run.ts";
import { pickClientSettings } from "../task/client-settings.ts";
import { createInputTrees } from "../task/input-trees.ts";
import { encryptSpecForOrder, type PreparedTask } from "../task/task.ts";
import type { Account } from "./account.ts";
import { agreedBudgetOf, budgetOf, chosenBudgetOf } from "./budget.ts";
import { copyInputsOrReport } from "./input-copy.ts";
import { bucketOf } from "./managed/bucket.ts";
import { storedWrittenTaskOf } from "./provenance/written-task.ts";
import type { RunRecord, StoredTask } from "./record.ts";
import { isConcealed } from "./secrets.ts";

const MAX_STORED_PATHS = 100;

/** Converts a task to its stored form. `inputs` is the id of the host's copy of the task's files, and `file` a trial's own. */
export function storedTaskOf(task: PreparedTask, inputs: Hex, file?: TaskFile): StoredTask {
  const { spec, sizing, prepaid, secrets, sources, project, hubLogin, inheritance } = task;
  return {
    ...pickClientSettings(task),
    spec,
    sizing,
    prepaid,
    secrets,
    sources,
    ...(inheritance && { inheritance }),
    ...(hubLogin && { hubLogin: { endpoint: hubLogin.endpoint, token: hubLogin.token } }),
    rateCap: task.rateCap?.toString(),
    project: project && { name: project.name, isCached: project.isCached },
    leftOut: task.inputFacts?.leftOut.slice(0, MAX_STORED_PATHS),
    inputs: task.inputs && inputs,
    written: storedWrittenTaskOf(task, file),
  };
}

/** Stores a task in an existing record, for a run that an earlier release ordered or that resumes after losing its secrets. */
export async function adoptTask(
  account: Account,
  record: RunRecord,
  given: PreparedTask,
): Promise<RunRecord> {
  const { id, run } = record;
  if (run === undefined) return record;
  // Without a project, the inputs are packed as release 0.1.0 packed them.
  const isRepacked =
    hasFirstFormatSaves(run) && (await given.inputs?.sealed())?.content !== run.inputs?.content;
  const task = isRepacked ? { ...given, project: undefined } : given;
  const { inputs } = task;
  if (inputs !== undefined)
    await copyInputsOrReport(account, record, () => account.host.files.saveInputs(id, inputs.folder));
  // No finding was settled for this task, so only the launch's answer or `allow` lets it publish.
  const mayPublish =
    task.allow?.includes("public-output") ||
    (record.task?.isCopyPublic && record.task.copyTo === task.copyTo);
  const isCopyPublic = mayPublish ? task.isCopyPublic : undefined;
  const stored = storedTaskOf({ ...task, isCopyPublic, spec: { ...task.spec, salt: run.spec.salt } }, id);
  const values = Object.fromEntries(blankSecretsOf(run).map((name) => [name, task.spec.env[name] ?? ""]));
  return account.update(id, (now) => ({
    ...now,
    task: stored,
    budget: adoptedBudgetOf(now, task),
    run: now.run && { ...now.run, spec: { ...now.run.spec, env: { ...now.run.spec.env, ...values } } },
  }));
}

/** A task that a run adopts can raise its budget, but cannot take back what has been agreed. */
export function adoptedBudgetOf(record: RunRecord, { budget }: PreparedTask): RunRecord["budget"] {
  if (budget === undefined) return record.budget;
  const agreed = budgetOf(record) ?? 0n;
  return agreedBudgetOf(budget > agreed ? budget : agreed);
}

/** The app of release 0.2.0 stored its runs with empty values for their secrets. */
const blankSecretsOf = ({ spec, secrets = [] }: Pick<StoredTask, "spec" | "secrets">): string[] =>
  secrets.filter((name) => spec.env[name] === "");

/** Reconstructs as much of a task as the ordered run contains. */
function taskOfRecord({ taskId, spec, choice, secrets, inputs, leases: [lease] }: Run): StoredTask {
  const project = lease?.volumes && { name: lease.volumes.project, isCached: lease.volumes.isCached };
  return {
    spec,
    choice,
    secrets,
    project,
    prepaid: PREPAID_SECONDS,
    inputs: inputs && taskId,
  };
}

/** Rebuilds a run's task from its record, whose secrets must be decrypted. Throws `INPUT_MISSING` or `INPUT_CHANGED`. */
export async function restoreTask(
  account: Account,
  record: RunRecord,
  signal?: AbortSignal,
): Promise<PreparedTask> {
  const { files } = account.host;
  const access = account.access(record.consumer);
  const stored = record.task ?? (record.run && taskOfRecord(record.run));
  if (stored === undefined || isConcealed(stored.spec)) throw inputMissingError("its task");
  if (record.task === undefined && blankSecretsOf(stored).length > 0) throw inputMissingError("its secrets");
  const { spec, sources = [], project: shared, rateCap, inputs: copy, leftOut: _, ...settings } = stored;
  const folder = copy && (await files.loadInputs({ ...record, task: stored }));
  if (copy !== undefined && folder === undefined) throw inputMissingError("the files of its inputs");
  const volumes = Object.fromEntries((spec.volumes ?? []).map((name, at) => [name, spec.mounts?.[at] ?? ""]));
  const { inputs, project } = createInputTrees(
    {
      sealer: files.sealer,
      memoOf: files.memoOf,
      key: access.key,
      salt: spec.salt,
      inputs: folder,
      project: shared?.name,
    },
    { cache: shared?.isCached, volumes },
  );
  const fetched = await files.pinInputs({ file: { inputs: sources } as TaskFile, runs: access, signal });
  const versions = new Set([
    ...fetched.remoteInputs.map(({ from }) => from),
    ...fetched.runInputs.inputs.map(({ tree }) => tree),
  ]);
  const changed =
    spec.remoteInputs?.find((input) => needsLinks(input) && !versions.has(input.from)) ??
    spec.runInputs?.find(({ tree }) => !versions.has(tree));
  if (changed !== undefined)
    throw new DekuperError("INPUT_CHANGED", `The input ${changed.to} has changed since the run began.`, {
      hint: msg`Put it back as it was, or resume with the new one${onCommandLine(": `dekuper run --resume`")}.`,
    });
  const { hubLogin } = stored;
  const current = hubLogin && (await files.hubLogin?.());
  return {
    ...settings,
    ...(hubLogin &&
      current?.endpoint === hubLogin.endpoint && { hubLogin: { ...hubLogin, newerToken: current.token } }),
    ...(await encryptSpecForOrder(access.key, spec, stored.prepaid)),
    inputs,
    project,
    sources,
    borrowed: fetched.runInputs.parts,
    signInputs: fetched.signInputs,
    bucket: bucketOf(files, record),
    rateCap: rateCap === undefined ? undefined : BigInt(rateCap),
    budget: chosenBudgetOf(record),
  };
}

const inputMissingError = (what: string): DekuperError =>
  new DekuperError("INPUT_MISSING", `The run cannot go to another provider: this machine lacks ${what}.`, {
    hint: msg`Do it on the machine that started the run. Or stop the run, and resume ${onCommandLine("with `dekuper run TASK --resume`", "it")}.`,
  });

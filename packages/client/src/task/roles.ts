/** Splits a task with roles into ordinary tasks, one for each replica. None of them has another role's variables. */

import {
  DekuperError,
  fileOfRole,
  invalidFieldError,
  locationPrefix,
  msg,
  roleProblemsOf,
  seatsOf,
  subject,
  type TaskFile,
} from "@dekuper/protocol";
import type { Hex } from "viem";
import { copyTargetOf } from "./client-settings.ts";

/** The complete task of a replica, without a budget. It notes that of the whole task for the run's record. */
export type ReplicaFile = TaskFile & { readonly groupBudget?: TaskFile["budget"] | undefined };

export interface Replica {
  readonly file: ReplicaFile;
  readonly seat: number;
  /** The seat's name, such as `trainer` or `rollout-0`. */
  readonly name: string;
  readonly role: string;
  /** True for the lead, and for the replicas up to their role's minimum. */
  readonly isRequired: boolean;
}

const MAX_NAME_LENGTH = 63;

/** Returns a task for each seat, the lead's first, or none if the file has no roles. Throws `TASK_FILE_INVALID`. */
export function replicasOf(file: TaskFile, groupId: Hex): readonly Replica[] {
  const [problem] = roleProblemsOf(file);
  if (problem !== undefined) {
    const { path, got = valueAt(file, path), expected } = problem;
    throw invalidFieldError(path.join("."), got, expected);
  }
  const all = seatsOf(file);
  const seats = all.map(({ name, role, workers }) => ({ name, role, workers }));
  const merged = all.map(({ role }) => fileOfRole(file, role));
  const replicas = all.map(({ name, role, isRequired }, seat) => {
    const own = withOwnCopyTarget(merged, seat, name);
    return { file: { ...own, group: { id: groupId, seat, seats } }, seat, name, role, isRequired };
  });
  const seatFiles = replicas.map((replica) => withoutValues(replica.file));
  return replicas.map((replica) => {
    const prefix = file.name.slice(0, MAX_NAME_LENGTH - replica.name.length - 1).replace(/-+$/, "");
    const name = `${prefix}-${replica.name}`;
    const whole = { seatFiles, topLevelInputs: file.inputs, groupBudget: file.budget };
    return { ...replica, file: { ...replica.file, name, ...whole } };
  });
}

const valueAt = (file: TaskFile, path: readonly string[]): string =>
  String(path.reduce<unknown>((value, key) => Reflect.get(value as object, key), file));

/** `output.folder` is copied straight into `output.to`, so a member that shares its target gets a folder below it. */
function withOwnCopyTarget(files: readonly TaskFile[], seat: number, name: string): TaskFile {
  const file = files[seat] as TaskFile;
  const target = copyTargetOf(file);
  const isShared = files.some((other, at) => at !== seat && copyTargetOf(other) === target);
  if (seat === 0 || target === undefined || file.output?.folder === undefined || !isShared) return file;
  return { ...file, output: { ...file.output, to: `${target}/${name}` } };
}

/** Drops all that may be a role's secret. It keeps the variables that come from the user's shell, and how the command starts. */
function withoutValues({ env = {}, setup, onRestart: _, translated, ...file }: TaskFile): TaskFile {
  const { command } = file;
  return {
    ...file,
    ...(setup !== undefined && { setup: "true" }),
    ...(command !== undefined && { command: typeof command === "string" ? "true" : command.slice(0, 1) }),
    env: Array.isArray(env)
      ? env.filter((item) => !item.includes("="))
      : Object.fromEntries(Object.entries(env).filter(([, value]) => value === null)),
    ...(translated && { translated: { tool: translated.tool, commandText: "", notes: [] } }),
  };
}

/** Returns the role of a replica's task. */
export const roleOf = ({ group }: { readonly group?: TaskFile["group"] | undefined }): string | undefined =>
  group?.seats[group.seat]?.role;

/** Throws `TASK_FILE_INVALID` for a task that has not been split into its replicas. */
export function requireNoRoles({ roles }: Pick<TaskFile, "roles">): void {
  if (roles === undefined) return;
  throw new DekuperError(
    "TASK_FILE_INVALID",
    msg`${subject("roles")}a task with roles can only be launched as a whole, as one run.`,
    {
      details: { field: "roles" },
      hint: "Launch it with `dekuper run` or the SDK's `run`. The app's form, shells, notebooks, sweeps and `tune` take no roles.",
    },
  );
}

/** Names the replica's role in an error about one of its fields. */
export function withRole(error: DekuperError, file: TaskFile): DekuperError {
  const { code, details, retryable, cause, parts } = error;
  if (typeof details.field !== "string" || details.field === "roles" || "role" in details) return error;
  const role = roleOf(file);
  const options = { details: { ...details, role }, hint: parts.hint, retryable, cause };
  return new DekuperError(code, msg`${locationPrefix(`roles.${role}`)}${parts.message}`, options);
}

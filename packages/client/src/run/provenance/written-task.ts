/** Stores how a task was written, without its secrets, and later joins that with its spec into a task that does the same work. */

import { hasSecretName, hasUnambiguousSecretName, isSecret } from "@dekuper/project/secrets";
import {
  findingRuleOf,
  MAX_RUN_SECONDS,
  needsLinks,
  type RemoteInput,
  type TaskFile,
  TOKEN_DECIMALS,
  taskFileSchema,
} from "@dekuper/protocol";
import { formatUnits } from "viem";
import type { RepeatableTask, WrittenTask } from "../../model/provenance.ts";
import { ownVariablesOf, replaceValues } from "../../task/env/inline-secrets.ts";
import type { ReplicaFile } from "../../task/roles.ts";
import type { PreparedTask } from "../../task/task.ts";
import { withoutPinningStep } from "../../task/version-pins.ts";
import { budgetOf } from "../budget.ts";
import type { RunRecord, StoredTask } from "../record.ts";
import { isSecretVariable, withTokensMasked } from "../secrets.ts";

type TaskWithSecrets = Pick<StoredTask, "spec" | "secrets" | "written">;

/** What stands for a secret within a text. A repeat gets the value from the variable of that name. */
const placeholderFor = (name: string): string => `<secret ${name}>`;
export const SECRET_PLACEHOLDER = /<secret (\w+)>/g;

/** Shorter values occur too often in ordinary text. */
const MIN_SECRET_LENGTH = 6;

export const NOT_RESTORED = "not-restored";

/** Applies a function to every text in JSON data. */
export const mapTexts = <Value>(value: Value, change: (text: string) => string): Value =>
  JSON.parse(JSON.stringify(value), (_, inner) => (typeof inner === "string" ? change(inner) : inner));

/** Returns the names of a task's secret variables. */
export const secretNamesOf = (task: TaskWithSecrets): string[] =>
  Object.entries(task.spec.env).flatMap(([name, value]) =>
    isSecretVariable(task, name, value) && !Object.hasOwn(task.written?.plainValues ?? {}, name) ? name : [],
  );

function plainValuesOf(task: TaskWithSecrets): Record<string, string> {
  const isPlain = (name: string, value: string): boolean =>
    !task.secrets?.includes(name) &&
    !hasUnambiguousSecretName(name) &&
    !(hasSecretName(name) && isSecret(name, value));
  const variables = Object.entries(ownVariablesOf(task.spec.env));
  return Object.fromEntries(
    variables.filter(([name, value]) => isSecretVariable(task, name, value) && isPlain(name, value)),
  );
}

/** Returns a function that puts placeholders in the place of a task's secrets, or of their fingerprints. */
export function secretHiderOf(task: TaskWithSecrets): (text: string) => string {
  const { env } = task.spec;
  const secrets = secretNamesOf(task).filter((name) => (env[name] ?? "").length >= MIN_SECRET_LENGTH);
  const names = new Map(secrets.toReversed().map((name) => [env[name] ?? "", name]));
  return (text) =>
    withTokensMasked(
      replaceValues(text, [...names.keys()], (value) => placeholderFor(names.get(value) ?? "")),
      placeholderFor("SECRET"),
    );
}

/**
 * Returns the stored form of a written task. `file` is a trial's own, if its task was derived from another's. A repeat must
 * not replace what the run has published, so the places that get its result or hear of its end are left out.
 */
export function storedWrittenTaskOf(task: PreparedTask, file = task.written?.file): WrittenTask | undefined {
  if (task.written === undefined || file === undefined) return undefined;
  const { env, inputs, network, notify, keep, allow, output, setup, translated, ...rest } = file;
  const { maxSize, exclude } = output ?? {};
  const fields = Object.entries(rest).filter(([name]) => Object.hasOwn(taskFileSchema.shape, name));
  const stored = {
    ...(Object.fromEntries(fields) as TaskFile),
    ...(setup !== undefined && { setup: withoutPinningStep([setup].flat().join("\n")) }),
    ...((maxSize ?? exclude) && { output: { maxSize, exclude } }),
    ...(translated && { translated: { tool: translated.tool, commandText: "", notes: [] } }),
  };
  const { groupBudget }: ReplicaFile = file;
  const written = { ...task.written, plainValues: plainValuesOf(task), groupBudget };
  const hide = secretHiderOf({ ...task, written });
  return { ...written, file: mapTexts(stored, hide), plainValues: mapTexts(written.plainValues, hide) };
}

/** Writes a download as the input that fetches the same version. */
export const inputOfDownload = ({ from, to, select, split }: RemoteInput) => ({
  from: select?.path ? `${from}/${select.path}` : from,
  to,
  ...(select?.include && { include: select.include }),
  ...(select?.exclude && { exclude: select.exclude }),
  ...(split !== undefined && { split: true }),
});

/** A run that was extended has needed that time, and its user has agreed to the budget for it. */
function extendedLimitsOf(record: RunRecord, { resources, budget }: TaskFile): Partial<TaskFile> {
  const added = record.wishes.reduce(
    (sum, request) =>
      sum + (request.kind === "extend" && request.settledAt && !request.refusal ? request.seconds : 0),
    0,
  );
  if (added === 0 || record.task === undefined) return {};
  const [duration, raised] = [Math.min(record.task.spec.duration + added, MAX_RUN_SECONDS), budgetOf(record)];
  return {
    resources: { ...resources, duration: `${duration}s` },
    ...(budget !== undefined && raised !== undefined && { budget: formatUnits(raised, TOKEN_DECIMALS) }),
  };
}

/** Returns undefined if another machine or a browser has launched the run. */
export function repeatableTaskOf(record: RunRecord): RepeatableTask | undefined {
  const { task, run, trial } = record;
  if (task?.written === undefined) return undefined;
  const { spec, sizing, sources = [], allow = [] } = task;
  const { file: written, plainValues, layout, archive, privateVariables, groupBudget } = task.written;
  const { translated, ...file } = written;
  const hide = secretHiderOf(task);
  const secrets = secretNamesOf(task);
  const env = Object.entries({ ...ownVariablesOf(spec.env), ...plainValues }).map(([name, value]) =>
    secrets.includes(name) && value !== "" ? name : `${name}=${hide(value)}`,
  );
  const downloads = (spec.remoteInputs ?? []).filter((input) => !needsLinks(input)).map(inputOfDownload);
  const { workers, providers } = run?.spec ?? {};
  const { seats = [] } = spec.group ?? {};
  const { role = "" } = trial?.replica ?? {};
  return {
    file: {
      ...file,
      ...(trial?.replica === undefined && extendedLimitsOf(record, file)),
      env,
      inputs: [...mapTexts(downloads, hide), ...sources],
      ...(spec.network && { network: spec.network }),
      // The number of workers changes the batch size, so a range becomes the number that the run got.
      ...(workers !== undefined && { workers, providers }),
      ...(spec.inherits && !spec.inherits.members && { after: spec.inherits.run }),
      allow: allow.filter((kind) => kind !== NOT_RESTORED && findingRuleOf(kind)?.about === "task"),
    } as TaskFile,
    tool: translated?.tool,
    imageCuda: sizing?.cuda,
    isSteady: task.project !== undefined,
    digests: Object.fromEntries(run?.inputs?.files?.digests ?? []),
    layout,
    archive,
    privateVariables,
    replica: trial?.replica && {
      group: trial.sweep,
      roles: [...new Set(seats.map(({ role }) => role))],
      role,
      seat: trial.replica.seat,
      budget: groupBudget,
      replicas: trial.replica.name === role ? undefined : seats.filter((seat) => seat.role === role).length,
    },
  };
}

/**
 * Turns the SDK's warnings and errors into buttons. A message names its settings as typed mentions, so a new message gets
 * its button without a change here: one that applies the suggested values, or one that leads to the setting.
 */
import { SCRIPT_EXTENSION } from "@dekuper/project/command";
import type { Message, SettingName, TaskWarning } from "@dekuper/protocol";
import { isDekuperError } from "@dekuper/protocol";
import { withoutFile } from "../draft/add-files.ts";
import { type Draft, sourceOf, TASK_FILE } from "../draft/draft.ts";
import { gpuOf, isFormEditable, withFields, withGpu, withListItems } from "../draft/edit.ts";
import { fieldErrorsOf } from "../draft/fields.ts";
import { withSecretNames } from "../draft/secrets.ts";
import { withoutSource } from "../draft/sources.ts";
import { UNUSED_FILE } from "../draft/unused-files.ts";

export type Remedy = { readonly label: string } & (
  | { readonly change: (draft: Draft) => Draft }
  /** Leads to the control of this name, or else to task.yaml. */
  | { readonly control: string }
  /** Hands an added file or folder to the recipes. */
  | { readonly trainOn: string }
);

const RESOURCE_SETTINGS: readonly SettingName[] = ["gpu", "cpu", "memory", "storage", "duration"];
const pathOf = (name: SettingName): string => (RESOURCE_SETTINGS.includes(name) ? `resources.${name}` : name);

const CONTROL_LABELS: ReadonlyMap<string, string> = new Map([
  ["command", "Edit the command"],
  ["resources.gpu", "Change the GPU"],
  ["gpuCount", "Change the number of GPUs"],
  ["resources.duration", "Change the time limit"],
  ["budget", "Change the budget"],
  ["sweep", "Edit the sweep"],
  ["managed", "Make it a managed run"],
  ["controller", "Choose the controller's provider"],
  ["controllerDisk", "Change the controller's disk"],
]);

export function goTo(control: string): Remedy {
  const label = CONTROL_LABELS.get(control);
  return label ? { label, control } : { label: `Edit ${TASK_FILE}`, control: TASK_FILE };
}

const allowHosts = (hosts: readonly string[]): Remedy => ({
  label: `Allow ${hosts.includes("*") ? "all hosts" : hosts.join(", ")}`,
  change: (draft) => withListItems(draft, "network", hosts),
});

const USE_ONE_GPU: Remedy = {
  label: "Use 1 GPU",
  change: (draft) => withGpu(draft, { ...gpuOf(draft), count: 1 }),
};

const USE_ONE_WORKER: Remedy = {
  label: "Use 1 worker",
  change: (draft) => withFields(draft, { workers: undefined, providers: undefined }),
};

function remediesOfMessage(message: Message = ""): Remedy[] {
  if (typeof message === "string") return [];
  return message.flatMap((part): Remedy | Remedy[] => {
    if (typeof part === "string") return [];
    if (part.kind === "task-file") return goTo(TASK_FILE);
    if (part.kind === "subject") return part.field ? goTo(part.field) : [];
    if (part.kind === "secrets")
      return { label: `Add ${part.names.join(", ")}`, change: (draft) => withSecretNames(draft, part.names) };
    if (part.kind !== "setting") return [];
    const { name, values } = part;
    const [value] = values;
    if (value === undefined || name === "inputs") return goTo(pathOf(name));
    if (name === "network") return allowHosts(values);
    return {
      label: `Set ${name} to ${value}`,
      change: (draft) => withFields(draft, { [pathOf(name)]: value }),
    };
  });
}

/** Drops duplicates. The form cannot change another tool's task file, so there a remedy leads to the editor. */
export function usableRemedies(remedies: readonly Remedy[], draft: Draft): Remedy[] {
  const usable = remedies.map((one) => ("change" in one && !isFormEditable(draft) ? goTo(TASK_FILE) : one));
  return [...new Map(usable.map((one) => [one.label, one])).values()];
}

export function remediesOfWarning({ kind, parts, path }: TaskWarning): Remedy[] {
  if (kind === UNUSED_FILE && path !== undefined) return remediesOfUnusedFile(path);
  switch (kind) {
    case "idle-gpus":
      return [USE_ONE_GPU, goTo("command")];
    case "separate-models":
      return [USE_ONE_WORKER, goTo("command")];
    case "sweep-not-read":
      return [goTo("command"), goTo("sweep")];
    case "cpu-only-packages":
      return [{ label: "Go to the files", control: "files" }];
    // No setting changes these.
    case "not-isolated":
    case "slurm-script":
    case "secrets-not-masked":
      return [];
    case "raised-price": // it suggests nothing for a recipe
      return remediesOfMessage(parts);
    case "small-machine": // its values are the problem, not a suggestion
      return [goTo(TASK_FILE)];
  }
  const mentioned = remediesOfMessage(parts);
  return mentioned.length > 0 ? mentioned : [goTo(TASK_FILE)];
}

function remediesOfUnusedFile(path: string): Remedy[] {
  const remove = (draft: Draft): Draft => {
    const source = sourceOf(draft, path);
    return source ? withoutSource(draft, source) : withoutFile(draft, path);
  };
  return [
    SCRIPT_EXTENSION.test(path) ? goTo("command") : { label: "Train a model on it", trainOn: path },
    { label: "Leave it out", change: remove },
  ];
}

export function remediesOfError(error: Error): Remedy[] {
  if (!isDekuperError(error)) return [];
  const { code, details, parts } = error;
  if (typeof details.secret === "string") return [{ label: "Enter it", control: `secret.${details.secret}` }];
  const remedies = [
    ...Object.keys(fieldErrorsOf(error)).map(goTo),
    ...[parts.message, parts.hint].flatMap((one) => remediesOfMessage(one)),
  ];
  if (details.tool !== undefined && details.got === undefined && remedies.length === 0)
    return [goTo("resources.duration"), goTo(TASK_FILE)];
  if (code === "INPUT_MISSING") remedies.unshift({ label: "Go to the files", control: "files" });
  return remedies.length === 0 && code === "TASK_FILE_INVALID" ? [goTo(TASK_FILE)] : remedies;
}

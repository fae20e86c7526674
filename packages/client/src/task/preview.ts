import { withoutInstaller } from "@dekuper/project/command";
import {
  bucketBytesOf,
  formatBytes,
  MAX_BUCKET_SLOTS,
  shellQuote,
  type TaskWarning,
} from "@dekuper/protocol";
import { storageOfSite } from "../data/bucket-checkpoints.ts";
import { volumeWarnings } from "../data/volumes/warnings.ts";
import type { FoundOffer } from "../model/offer.ts";
import type { TaskSecrets } from "./env/credentials.ts";
import { replaceValues } from "./env/inline-secrets.ts";
import { fitWarnings, shortNoticeWarnings } from "./fit-warnings.ts";
import { unreachableWarning } from "./needed-hosts.ts";
import type { PreparedTask } from "./task.ts";

/** Shorter values occur too often in ordinary text to be masked. */
const MIN_SECRET_LENGTH = 6;

type PreviewTask = Pick<
  PreparedTask,
  "spec" | "commandText" | "setupText" | "secrets" | "warnings" | "project" | "sizing" | "isInLab" | "choice"
>;

/** Formats a task's command for display, with secrets masked and control characters escaped. */
export function describeCommand(task: PreviewTask): string {
  const { command } = task.spec;
  const isScript = command.length === 3 && command[0] === "sh" && command[1] === "-c";
  return sanitizeForDisplay(
    task,
    task.commandText ?? (isScript ? (command[2] ?? "") : command.map(shellQuote).join(" ")),
  );
}

/** Formats a task's setup like `describeCommand`. Returns undefined if the task has no setup. */
export function describeSetup(task: PreviewTask): string | undefined {
  const text = task.setupText ?? withoutInstaller(task.spec.setup);
  return text === undefined ? undefined : sanitizeForDisplay(task, text);
}

/** Returns the warnings to show before a task is ordered from these providers. */
export function warningsOf(
  task: PreviewTask,
  hired: readonly Pick<FoundOffer, "provider" | "files" | "unreachable" | "fit" | "interruptible">[],
): TaskWarning[] {
  const isConfined = (task.choice?.region ?? task.choice?.only) !== undefined;
  const warnings = task.warnings?.filter(({ kind }) => !(isConfined && kind === "region-ignored")) ?? [];
  return [
    ...warnings.map((warning) => maskedWarning(task, warning)),
    ...volumeWarnings(task.project, task.spec),
    ...unreachableWarning(hired, task.isInLab),
    ...hired.flatMap((offer) => fitWarnings(task, offer)),
    ...hired.flatMap((offer) => shortNoticeWarnings(task.spec, offer)),
    ...hired.flatMap(slowTransferWarnings),
    ...hired.flatMap((offer) => bucketLimitWarnings(task, offer)),
  ];
}

/** Masks secrets in a warning. If there were any, its structured fields are dropped, because they would reveal them. */
function maskedWarning(task: PreviewTask, warning: TaskWarning): TaskWarning {
  const message = sanitizeForDisplay(task, warning.message);
  return message === warning.message ? warning : { kind: warning.kind, message };
}

function slowTransferWarnings({ provider, files }: Pick<FoundOffer, "provider" | "files">): TaskWarning[] {
  if (files === undefined) return [];
  const how =
    files.kind === "relay"
      ? `pass through another node, which now allows you ${formatBytes(files.bytesLeft)}. Larger results wait at the provider`
      : "go by WebRTC";
  return [
    { kind: "slow-files", message: `Files will be slow: ${provider} has no open port, so they ${how}.` },
  ];
}

/** Only a warning, because the size of a task's checkpoints is not known in advance. */
function bucketLimitWarnings(
  { spec }: PreviewTask,
  { provider }: Pick<FoundOffer, "provider">,
): TaskWarning[] {
  const most = bucketBytesOf(MAX_BUCKET_SLOTS);
  if (spec.checkpoints === undefined || storageOfSite(spec) <= most) return [];
  const message = `checkpoints: ${provider} may not get a checkpoint of more than ${formatBytes(most)} into the bucket. Such a one comes to this machine.`;
  return [{ kind: "bucket-limit", message }];
}

/** Returns the values of a task's secrets that are long enough to be recognized in a text. */
export const secretValuesOf = ({ spec, secrets = [] }: TaskSecrets): string[] =>
  secrets.map((name) => spec.env[name] ?? "").filter((value) => value.length >= MIN_SECRET_LENGTH);

/** Masks a task's secrets in a text, and escapes its control characters. */
export function sanitizeForDisplay(task: TaskSecrets, text: string): string {
  return replaceValues(text, secretValuesOf(task), () => "***")
    .trimEnd()
    .replace(/[^\P{Cc}\n\t]/gu, (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`);
}

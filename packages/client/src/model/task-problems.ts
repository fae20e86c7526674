import { DekuperError } from "@dekuper/protocol";
import { type Message, msg, plainText, subject } from "@dekuper/protocol/internal";

/** Something in a task that probably does not do what its author means. */
export interface TaskWarning {
  /** A stable, machine-readable identifier, such as `sweep-not-read`. */
  readonly kind: string;
  /** What will happen, and how to change it. */
  readonly message: string;
  /** @internal The structured form of `message`, if it mentions a setting. */
  readonly parts?: Message | undefined;
  /** @internal The file that the warning expects to be missing. */
  readonly path?: string | undefined;
  /** @internal The paths that `message` lists as missing in a pod, which a lab's workstation may have after all. */
  readonly outsidePaths?: readonly string[] | undefined;
  /** @internal The change that `message` suggests, unless it could give away a secret or a login. */
  readonly fix?: WarningFix | undefined;
}

export interface WarningFix {
  /** The variables or paths that the pod will lack. */
  readonly missing: string;
  /** What the user must do by hand. */
  readonly step?: string | undefined;
  readonly settings: readonly { readonly name: "env" | "inputs"; readonly value: string }[];
}

export const withFix = (warning: TaskWarning, fix: WarningFix | undefined): TaskWarning =>
  Object.defineProperty(warning, "fix", { value: fix });

/** `parts` is not enumerable, so that programs which print or compare warnings see only `kind` and `message`. */
export const taskWarning = (kind: string, parts: Message): TaskWarning =>
  Object.defineProperty({ kind, message: plainText(parts) }, "parts", { value: parts });

export const aboutPath = (path: string, warning: TaskWarning): TaskWarning =>
  Object.defineProperty(warning, "path", { value: path });

export const aboutOutsidePaths = (paths: readonly string[], warning: TaskWarning): TaskWarning =>
  Object.defineProperty(warning, "outsidePaths", { value: paths });

/** Creates the error for an invalid field in a task file. */
export function invalidFieldError(field: string, got: string, expected: string): DekuperError {
  return new DekuperError("TASK_FILE_INVALID", msg`${subject(field)}got ${got}, expected ${expected}.`, {
    details: { field, got, expected },
  });
}

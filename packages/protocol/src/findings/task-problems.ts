import { DekuperError } from "../base/errors.ts";
import { type Message, msg, plainText, subject } from "../base/message.ts";

/** Something in a task that probably does not do what its author means. */
export interface TaskWarning {
  /** A stable, machine-readable identifier, such as `sweep-not-read`. */
  readonly kind: string;
  /** What will happen, and how to change it. */
  readonly message: string;
  /** @internal The structured form of `message`, if it mentions a setting. */
  readonly parts?: Message | undefined;
  /** @internal The file or folder that the warning is about. */
  readonly path?: string | undefined;
}

/** `parts` is not enumerable, so that programs which print or compare warnings see only `kind` and `message`. */
export const taskWarning = (kind: string, parts: Message): TaskWarning =>
  Object.defineProperty({ kind, message: plainText(parts) }, "parts", { value: parts });

export const aboutPath = (path: string, warning: TaskWarning): TaskWarning =>
  Object.defineProperty(warning, "path", { value: path });

/** Creates the error for an invalid field in a task file. */
export function invalidFieldError(field: string, got: string, expected: string): DekuperError {
  return new DekuperError("TASK_FILE_INVALID", msg`${subject(field)}got ${got}, expected ${expected}.`, {
    details: { field, got, expected },
  });
}

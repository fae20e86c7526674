import { DekuperError } from "@dekuper/protocol";
import { type Message, msg, plainText, subject } from "@dekuper/protocol/internal";

/** Something in a task that probably does not do what its author means. */
export interface TaskWarning {
  /** A stable name for programs, such as `no-set-e`. */
  readonly kind: string;
  /** What will happen, and how to change it. */
  readonly message: string;
  /** @internal `message` with its typed mentions, if it names a setting. */
  readonly parts?: Message | undefined;
}

export const taskWarning = (kind: string, parts: Message): TaskWarning => ({
  kind,
  message: plainText(parts),
  parts,
});

/** Makes the error for a wrong field of a task file. */
export function invalid(field: string, got: string, expected: string): DekuperError {
  return new DekuperError("TASK_FILE_INVALID", msg`${subject(field)}got ${got}, expected ${expected}.`, {
    details: { field, got, expected },
  });
}

import { DekuperError } from "@dekuper/protocol";

/** Something in a task that probably does not do what its author means. */
export interface TaskWarning {
  /** A stable name for programs, such as `no-set-e`. */
  readonly kind: string;
  /** What will happen, and how to change it. */
  readonly message: string;
}

/** Makes the error for a wrong field of a task file. */
export function invalid(field: string, got: string, expected: string): DekuperError {
  return new DekuperError("TASK_FILE_INVALID", `${field}: got ${got}, expected ${expected}.`, {
    details: { field, got, expected },
  });
}

import { DekuperError } from "../base/errors.ts";
import { msg, setting } from "../base/message.ts";

/** Maximum size of a task file or a .env file, in bytes. */
export const MAX_TASK_FILE_BYTES = 2 ** 20;

/** The error for a file above `MAX_TASK_FILE_BYTES`. */
export function tooLargeError(fileName: string): DekuperError {
  return new DekuperError("TASK_FILE_INVALID", `${fileName} is too large: the limit is 1 MB.`, {
    details: { limit: MAX_TASK_FILE_BYTES },
    hint: msg`Move data into a file of its own, and name that file in ${setting("inputs")}.`,
  });
}

/**
 * Tells whether a name is valid for an environment variable. `__proto__` is rejected, because JavaScript objects would
 * drop it.
 */
export function isVariableName(name: string): boolean {
  return /^[A-Za-z_][A-Za-z0-9_]{0,127}$/.test(name) && name !== "__proto__";
}

import { DekuperError } from "@dekuper/protocol";
import { msg, setting, subject } from "@dekuper/protocol/internal";

/** Returns the error for an address that cannot be an input. It does not quote an address with a password. */
export function refusalOf(from: string, expected: string): DekuperError {
  const url = URL.parse(from);
  if (url?.username || url?.password)
    return new DekuperError(
      "TASK_FILE_INVALID",
      msg`${subject("inputs")}got a password for ${url.host}, expected a public file: all providers that are asked read its address.`,
      {
        details: { field: "inputs" },
        hint: msg`The task itself can load what only you may see: see ${setting("network")}.`,
      },
    );
  return new DekuperError("TASK_FILE_INVALID", msg`${subject("inputs")}got ${from}, expected ${expected}.`, {
    details: { field: "inputs", got: from, expected },
  });
}

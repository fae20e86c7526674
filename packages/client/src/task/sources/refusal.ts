import { DekuperError } from "@dekuper/protocol";

/** Returns the error for an address that cannot be an input. It does not quote an address with a password. */
export function refusalOf(from: string, expected: string): DekuperError {
  const url = URL.parse(from);
  if (url?.username || url?.password)
    return new DekuperError(
      "TASK_FILE_INVALID",
      `inputs: got a password for ${url.host}, expected a public file: all providers that are asked read its address.`,
      {
        details: { field: "inputs" },
        hint: "The task itself can load what only you may see: see `network`.",
      },
    );
  return new DekuperError("TASK_FILE_INVALID", `inputs: got ${from}, expected ${expected}.`, {
    details: { field: "inputs", got: from, expected },
  });
}

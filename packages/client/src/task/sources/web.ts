import { DekuperError, msg, setting, subject } from "@dekuper/protocol";
import { downloadNameOf, type ProviderFetchedSource } from "./source.ts";

/** Creates the error for a URL that cannot be an input. A URL with credentials is never quoted in the message. */
export function invalidInputUrlError(from: string, expected: string): DekuperError {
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

const URL_WITH_DIGEST = /^https?:\/\/[^\s#]+#sha256=[0-9a-f]{64}$/;

/** A public file on the web, pinned by its SHA-256 digest. */
export const webSource: ProviderFetchedSource = {
  pattern: /^https?:\/\//,
  usage: "https://... with #sha256=<64 hex>",
  suffix: /[?#].*/,
  pin: async ({ from, to }) => {
    const url = URL.parse(from);
    if (url && !url.username && !url.password && URL_WITH_DIGEST.test(from))
      return { remote: { from, to: to || downloadNameOf(url.pathname) } };
    const command = `curl -sL ${from.split("#")[0]} | sha256sum`;
    throw invalidInputUrlError(
      from,
      `the file's digest at the end, #sha256=<64 hex>; \`${command}\` prints it`,
    );
  },
};

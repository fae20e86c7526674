import { DekuperError } from "@dekuper/protocol";
import { msg, subject } from "@dekuper/protocol/internal";

/** Names and values of the environment. */
export type Env = Readonly<Record<string, string | undefined>>;

/** `s3://bucket/some/path` as bucket and path. Throws `TASK_FILE_INVALID`. */
export function parseBucketAddress(
  text: string,
  field: string,
): { readonly name: string; readonly path: string } {
  const [, name, path = ""] = /^s3:\/\/([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])(?:\/(.*))?$/.exec(text) ?? [];
  if (name !== undefined) return { name, path };
  const expected = "s3://bucket/folder";
  throw new DekuperError("TASK_FILE_INVALID", msg`${subject(field)}got ${text}, expected ${expected}.`, {
    details: { field, got: text, expected },
  });
}

/** A key as addresses and signatures write it. */
export const encodeKey = (key: string): string =>
  encodeURIComponent(key)
    .replaceAll("%2F", "/")
    .replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);

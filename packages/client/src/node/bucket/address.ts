import { DekuperError, msg, subject } from "@dekuper/protocol";

/** Environment variables by name. */
export type Env = Readonly<Record<string, string | undefined>>;

/** Splits `s3://bucket/some/path` into the bucket name and the path. Throws `TASK_FILE_INVALID`. */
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

/** Percent-encodes an object key for use in URLs and request signatures. */
export const encodeKey = (key: string): string =>
  encodeURIComponent(key)
    .replaceAll("%2F", "/")
    .replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);

import { DekuperError, type ErrorCode, isDekuperError } from "@dekuper/protocol";

/** A `DekuperError` as JSON. */
export interface StoredError
  extends Pick<DekuperError, "code" | "message" | "hint" | "details" | "retryable"> {}

export function storedError(thrown: unknown): StoredError {
  const code: ErrorCode =
    (thrown as { code?: string } | undefined)?.code === "ENOSPC" ? "DISK_FULL" : "INTERNAL";
  const message = thrown instanceof Error ? thrown.message : String(thrown);
  return (isDekuperError(thrown)
    ? thrown
    : new DekuperError(code, message)
  ).toJSON() as unknown as StoredError;
}

export const errorOf = ({ code, message, ...more }: StoredError): DekuperError =>
  new DekuperError(code, message, more);

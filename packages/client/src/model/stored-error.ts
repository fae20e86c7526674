import type { Message } from "@dekuper/protocol";
import { DekuperError, type ErrorCode, isDekuperError } from "@dekuper/protocol";
import { parsePlainAdvice } from "./older-formats/plain-advice.ts";
import { partsToStore, restoredParts } from "./stored-message.ts";

/** A `DekuperError` as JSON. */
export interface StoredError
  extends Pick<DekuperError, "code" | "message" | "hint" | "details" | "retryable"> {
  /** @internal The structure of the message and the hint. Releases up to 0.5.0 do not store it. */
  readonly parts?:
    | { readonly message?: Message | undefined; readonly hint?: Message | undefined }
    | undefined;
}

export function storedError(thrown: unknown): StoredError {
  const code: ErrorCode =
    (thrown as { code?: string } | undefined)?.code === "ENOSPC" ? "DISK_FULL" : "INTERNAL";
  const text = thrown instanceof Error ? thrown.message : String(thrown);
  const error = isDekuperError(thrown) ? thrown : new DekuperError(code, text);
  // A daemon package from another release has its own error class, which lacks `parts`.
  const { message, hint } = error.parts ?? error;
  const parts = { message: partsToStore(message), hint: partsToStore(hint) };
  return { ...(error.toJSON() as unknown as StoredError), ...((parts.message ?? parts.hint) && { parts }) };
}

export const errorOf = ({ code, message, hint, parts, ...more }: StoredError): DekuperError =>
  new DekuperError(code, restoredParts(message, parts?.message) ?? message, {
    ...more,
    hint: restoredParts(hint, parts?.hint) ?? parsePlainAdvice(hint),
  });

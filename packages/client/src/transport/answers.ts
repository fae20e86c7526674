import { type DekuperError, isDekuperError } from "@dekuper/protocol";

/** Tells whether a node has sent something that this client cannot read. */
export function isUnreadable(error: unknown): boolean {
  return isAnswer(error) && error.details.from !== "node";
}

/** Tells whether an error proves that the node is there: it sent the error itself, or an answer that cannot be read. */
export function isAnswer(error: unknown): error is DekuperError {
  if (!isDekuperError(error)) return false;
  const { code, details } = error;
  return details.from === "node" || code === "MESSAGE_INVALID" || code === "VERSION_UNSUPPORTED";
}

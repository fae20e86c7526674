import { isDekuperError } from "@dekuper/protocol";

/** The log levels that the peer-to-peer layer uses. */
export interface PeerLog {
  debug(fields: object, event: string): void;
  info(fields: object, event: string): void;
  warn(fields: object, event: string): void;
}

/** A structured logger, compatible with pino. */
export interface OracleLog extends PeerLog {
  error(fields: object, event: string): void;
}

/** Converts an error into structured log fields. */
export function errorFields(error: unknown): object {
  if (isDekuperError(error)) return error.toJSON();
  return error instanceof Error ? { message: error.message, stack: error.stack } : { message: String(error) };
}

/** Truncates untrusted text and replaces its control characters, so that it is safe to log or send to a client. */
export function sanitizeText(text: string, most = 128): string {
  const cut = text.length <= most ? text : `${text.slice(0, most - 1)}…`;
  return cut.replace(/\p{C}+/gu, " ");
}

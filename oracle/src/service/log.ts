import { isDekuperError } from "@dekuper/protocol";
import type { PeerLog } from "../peer/options.ts";

/** Events with fields. pino's loggers fit. */
export interface OracleLog extends PeerLog {
  error(fields: object, event: string): void;
}

/** An error as log fields. */
export function errorFields(error: unknown): object {
  if (isDekuperError(error)) return error.toJSON();
  return error instanceof Error ? { message: error.message, stack: error.stack } : { message: String(error) };
}

/** Shortens untrusted text and removes its control characters, for a refusal or a log. */
export function printable(text: string, most = 128): string {
  const cut = text.length <= most ? text : `${text.slice(0, most - 1)}…`;
  return cut.replace(/\p{C}+/gu, " ");
}

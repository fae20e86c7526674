import { DekuperError, type ErrorDetails, isDekuperError, toJson, withoutControls } from "@dekuper/protocol";
import { formatTime } from "./format.ts";
import { MIN_WRAP_WIDTH } from "./table.ts";
import type { Terminal } from "./terminal.ts";
import { padEnd, wrapLine } from "./width.ts";

/** Exit codes: 1 for a failure, 2 for an invalid command line, 130 after Ctrl-C. */
export const exitCodes = { failed: 1, usage: 2, interrupted: 130 } as const;

/** Turns any thrown value into a `DekuperError`. */
export function toDekuperError(thrown: unknown): DekuperError {
  if (isDekuperError(thrown)) return thrown;
  const error = thrown instanceof Error ? thrown : new Error(String(thrown));
  if (isKubernetesError(error)) {
    return new DekuperError("COMPONENT_FAILED", error.message, {
      details: { reason: error.code, ...stringifyNestedDetails(error.details) },
      cause: error,
      ...(error.hint === undefined ? {} : { hint: error.hint }),
    });
  }
  if ((error as NodeJS.ErrnoException).code === "ERR_MODULE_NOT_FOUND") {
    return new DekuperError("PART_MISSING", `${error.message}.`, {
      cause: error,
      hint: "After `git pull`, run `npm run dekuper -- --version` in the clone, which installs its packages.",
    });
  }
  if ((error as NodeJS.ErrnoException).code === "LOCK_HELD") {
    return new DekuperError("COMPONENT_FAILED", error.message, {
      details: { reason: "LOCK_HELD" },
      cause: error,
    });
  }
  if ((error as NodeJS.ErrnoException).code === "ENOSPC") {
    return new DekuperError("DISK_FULL", `${error.message}.`, { cause: error });
  }
  return new DekuperError("INTERNAL", error.message, {
    cause: error,
    hint: "Please report it; DEKUPER_DEBUG=1 shows where it happened.",
  });
}

/** An error from the embedded Kubernetes cluster that the local market runs. */
interface KubernetesError extends Error {
  readonly code: string;
  readonly details: Readonly<Record<string, unknown>>;
  readonly hint?: string;
}

/** Checks the error's name instead of its class, because the installed CLI does not include the embedded Kubernetes package. */
function isKubernetesError(error: Error): error is KubernetesError {
  return error.name === "KubernetesError";
}

function stringifyNestedDetails(details: Readonly<Record<string, unknown>>): ErrorDetails {
  return Object.fromEntries(
    Object.entries(details).map(([key, value]) => [
      key,
      typeof value === "object" && value !== null ? JSON.stringify(value) : (value as string),
    ]),
  );
}

/** Aligns continuation lines with the text after the `error:` and `hint:` labels. */
const INDENT = " ".repeat(7);

/** Prints an error's message, details, hint and code on stderr. With `--json`, prints it as JSON on stdout instead. */
export function printError(out: Terminal, error: DekuperError, debug: boolean): void {
  if (out.hasEvents) out.event("error", { error: error.toJSON() });
  else if (out.json) {
    out.line(toJson({ error: error.toJSON() }));
  } else {
    const { isTTY, columns } = out.streams.stderr;
    const room = isTTY ? Math.max(MIN_WRAP_WIDTH, columns - INDENT.length) : Number.POSITIVE_INFINITY;
    const say = (label: string, text: string) => {
      // A command stays on one line, so that it can be pasted.
      const lines = withoutControls(text)
        .split("\n")
        .flatMap((line) => (line.startsWith("dekuper ") ? out.typed(line) : wrapLine(out.typed(line), room)));
      for (const [index, line] of lines.entries())
        out.streams.stderr.write(`${index === 0 ? label : INDENT}${line}\n`);
    };
    say(`${out.paintNote(["red", "bold"], "error:")} `, error.message);
    // The message says in words what an invitation's `reason` or the data's `fault` tells programs.
    const details = ["INVITATION_INVALID", "DATA_INVALID"].includes(error.code) ? {} : error.details;
    const values = Object.entries(details).filter(
      ([, value]) => shouldPrintDetail(value) && !error.message.includes(String(value)),
    );
    const width = Math.max(0, ...values.map(([key]) => key.length));
    for (const [key, value] of values) {
      out.note(
        `       ${out.paintNote("gray", padEnd(key, width))}  ${key === "freeAt" ? formatTime(Number(value)) : value}`,
      );
    }
    say(`${out.paintNote("cyan", "hint:")}  `, error.hint);
    if (error.code !== "USAGE") out.note(out.paintNote("gray", `       ${error.code}`));
  }
  if (debug) out.streams.stderr.write(withoutControls(`${error.stack}\n${describeCause(error.cause)}`));
}

/** Returns true if an error detail is worth printing. Booleans and amounts in base units are meant for programs. */
function shouldPrintDetail(value: ErrorDetails[string]): boolean {
  // An error from a record, a controller or a node has passed through JSON, which turns amounts into strings of digits.
  const isAmount = typeof value === "bigint" || (typeof value === "string" && /^-?\d+$/.test(value));
  return value !== undefined && value !== null && value !== "" && typeof value !== "boolean" && !isAmount;
}

function describeCause(cause: unknown): string {
  return cause instanceof Error ? `caused by ${cause.stack}\n` : "";
}

export function exitCodeOf(error: DekuperError): number {
  return error.code === "USAGE" ? exitCodes.usage : exitCodes.failed;
}

/**
 * Finds the error that ended a command. Logs are full of errors that the command survived, and launchers add reports of their
 * own below the real one, so neither the last line nor the last known pattern will do.
 */
import type { Incident } from "../../model/incidents.ts";
import { observationsOf } from "./observations.ts";

export interface LastError {
  /** One line without control characters. */
  readonly message: string;
  /** False if nothing looks like an error, so that `message` is merely the last line. */
  readonly isRecognized: boolean;
  /** The end of the log that belongs to this error, with its traceback and the errors that caused it. */
  readonly lines: readonly string[];
}

const MAX_LINES = 400;
const MAX_LINE_LENGTH = 1_000;
/** An error without a traceback counts only this close to the end. */
const RECENT_LINES = 12;
/** A progress bar may be drawn once more after an error. With this many steps, the training went on. */
const SURVIVED_STEPS = 3;

const EXCEPTION = /^([\w.]+\.)?\w*(Error|Exception|Exit|Interrupt|NotFound|Failed)(:|$)/;
const SHELL_ERROR = /^\S+: (line )?\d+: \S|: (command )?not found$/;
const FAILURE = /\b(errors?|fatal|failed|cannot|can't|denied|killed|aborted|fault|no such|not found)\b|^E: /i;
/** Says only that a child has failed, whose own error comes earlier. */
const LAUNCHER_REPORT =
  /ChildFailedError|CalledProcessError|^make(\[\d+\])?: \*\*\*|^srun: error|exits with return code/;
const CHAINED = /^(During handling of the above|The above exception was the direct)/;
const STEP = /^\W{0,2}(step|epoch|iter\w*)\W{1,3}\d/i;
export const OWN_NOTE = /^dekuper: (?!cannot start)/;
/** What a worker reports if another one has failed. */
const PEER_FAILURE = /by (remote )?peer|SignalException|Dist(Network|Backend|Store)Error|Rendezvous\w+Error/;

/** Returns the lines as a terminal would show them, without colours, ranks and empty lines. */
const linesOf = (log: string): string[] =>
  log
    .split("\n")
    .slice(-MAX_LINES)
    .map((line) =>
      (line.trimEnd().split("\r").at(-1) ?? "")
        .slice(0, MAX_LINE_LENGTH)
        .replace(/\p{Cc}\[[\d;?]*[A-HJKhlm]/gu, "")
        .replace(/[\p{Cc}\p{Cf}]/gu, " ")
        .replace(/^\[\w+\d\]: ?/, ""),
    )
    .filter((line) => line.trim() !== "");

/** Returns the index of the first line that may explain the failure. */
function startOfFailure(lines: readonly string[]): number {
  let needsCause = false;
  let steps = 0;
  for (const [at, line] of [...lines.entries()].reverse()) {
    if (LAUNCHER_REPORT.test(line)) needsCause = true;
    else if (EXCEPTION.test(line)) needsCause = false;
    if (needsCause) continue;
    if (STEP.test(line) && ++steps === SURVIVED_STEPS) return at;
    if (/(?<!Original )Traceback \(most recent/.test(line) && !CHAINED.test(lines[at - 1] ?? "")) return at;
  }
  return 0;
}

/** Returns undefined if the command printed nothing, or only its steps. */
export function lastErrorIn(log: string, incidents: readonly Incident[] = []): LastError | undefined {
  const all = linesOf(log);
  const { isSetup } = observationsOf(incidents);
  const lines = isSetup ? all : all.slice(startOfFailure(all));
  const own = lines.filter((line) => !OWN_NOTE.test(line) && !LAUNCHER_REPORT.test(line) && !STEP.test(line));
  const isRecent = (at: number): boolean => at >= own.length - RECENT_LINES;
  const found = [
    // uv and pip follow their reason with hints.
    own.findLastIndex((line) => isSetup && /^ *╰─▶ |^ERROR: /.test(line)),
    own.findLastIndex((line, at) => EXCEPTION.test(line) || (isRecent(at) && SHELL_ERROR.test(line))),
    // An exception of any name follows the indented frames of its traceback.
    own[0]?.includes("Traceback (") ? own.findIndex((line, at) => at > 0 && /^[\w.]+(:|$)/.test(line)) : -1,
    own.findLastIndex((line, at) => isRecent(at) && FAILURE.test(line) && !/warn/i.test(line)),
  ].find((at) => at >= 0);
  const report = lines.findLast((line) => LAUNCHER_REPORT.test(line) && !line.startsWith(" "));
  if (found === undefined && report !== undefined) return { message: report, isRecognized: true, lines };
  const [first, ...rest] = own.slice(found ?? -1);
  if (first === undefined) return undefined;
  const continued = first.includes("╰─▶")
    ? [...rest, ""].findIndex((line) => !/^ {6}/.test(line))
    : Number(/: *$/.test(first));
  const message = [first.replace("╰─▶", ""), ...rest.slice(0, continued)]
    .map((line) => line.trim())
    .join(" ");
  if (found !== undefined) return { message, isRecognized: true, lines };
  return {
    message: lines.findLast((line) => !OWN_NOTE.test(line))?.trim() ?? message,
    isRecognized: false,
    lines,
  };
}

/** Tells whether a worker's log ends with an error of its own, rather than with the loss of another worker. */
export function hasOwnError(log: string, incidents: readonly Incident[] = []): boolean {
  const error = lastErrorIn(log, incidents);
  return error?.isRecognized === true && !PEER_FAILURE.test(error.message);
}

/**
 * Decides whether a run is a success: its command has exited with 0, no part of it was skipped or killed, and the result
 * has all its files. A provider signs only the exit code, because the rest is in the encrypted result. Everything that acts
 * on a success asks this module, or reads the `EndKind` that it gives.
 */

import { DekuperError, type ResultStatement } from "@dekuper/protocol";
import type { EndKind } from "./ends.ts";
import { describeIncidents, type Incident, isUnfinishedWork } from "./incidents.ts";
import { describeSkippedFile, type SkippedEntry } from "./skipped-files.ts";

/** What a result says beside the exit code. */
export interface ResultGaps {
  readonly lost?: readonly SkippedEntry[] | undefined;
  /** The providers that delivered nothing. */
  readonly missing?: readonly unknown[] | undefined;
  readonly incidents?: readonly Incident[] | undefined;
}

type JudgedResult = ResultGaps & { readonly statement: Pick<ResultStatement, "outcome" | "exitCode"> };

/** Returns `RESULT_INCOMPLETE` if a result lacks files, or some of its work was not done. */
export function incompleteResultError({
  lost = [],
  missing = [],
  incidents = [],
}: ResultGaps): DekuperError | undefined {
  const [first] = lost;
  if (first !== undefined) {
    const paths = lost.flatMap(({ path, reason }) => (reason === first.reason ? path : []));
    const list = paths.length === 1 ? first.path : `${first.path} and ${paths.length - 1} more`;
    return ["too-large", "no-room"].includes(first.reason)
      ? incomplete(`${list} did not fit into output.maxSize.`, {
          field: "output.maxSize",
          files: lost.length,
        })
      : incomplete(
          `it lacks ${list} (${describeSkippedFile(first)}).`,
          { files: lost.length },
          LOSS_HINTS.get(first.reason) ??
            "Write what you need to /output as plain files, and name the rest under `output.exclude`.",
        );
  }
  if (missing.length > 0)
    return incomplete(
      `${missing.length === 1 ? "one provider" : `${missing.length} providers`} delivered nothing.`,
      { providers: missing.length },
      "The files of the other providers are here. Check whether they have all that you need.",
    );
  const incident = incidents.find(isUnfinishedWork);
  if (incident === undefined) return undefined;
  const [sentence = ""] = describeIncidents([incident]);
  return incomplete(
    sentence.charAt(0).toLowerCase() + sentence.slice(1),
    { incident: incident.kind },
    INCIDENT_HINTS[incident.kind],
  );
}

const LOSS_HINTS = new Map([
  [
    "other-worker",
    "Let worker 0 write the volume, or write to /output. Name scratch files under `output.exclude`.",
  ],
  ["search-cut", "Write what you need to /output, and unpack large datasets into /var/tmp."],
]);

const INCIDENT_HINTS: Readonly<Partial<Record<Incident["kind"], string>>> = {
  "memory-kill": "Give the task more memory, or start fewer processes.",
  crash: "Fix that error, which the log shows. If the step may fail, end its line with `|| true`.",
  "not-run": "Fix that line, or end it with `|| true` if it is optional.",
  "left-running": "End the command with `wait`, or stop that process yourself.",
};

const incomplete = (cause: string, details: Record<string, string | number>, hint?: string): DekuperError =>
  new DekuperError("RESULT_INCOMPLETE", `The result is incomplete: ${cause}`, {
    details,
    ...(hint && { hint }),
  });

export const isSuccess = (result: ResultGaps & { statement: Pick<ResultStatement, "outcome"> }): boolean =>
  result.statement.outcome === "Success" && incompleteResultError(result) === undefined;

/** Returns the exit code for a program that has followed a run to its end: the command's own, or else 0 only for a success. */
export function resultExitCode(result: JudgedResult): number {
  const { outcome, exitCode } = result.statement;
  if (outcome !== "Success" && exitCode > 0) return exitCode;
  return isSuccess(result) ? 0 : 1;
}

/** Turns an end that rests on the exit code alone into the verdict on its result. */
export function judgeEnd<End extends { readonly kind: EndKind; readonly words: string }>(
  end: End,
  gaps: ResultGaps,
): End {
  const problem = end.kind === "succeeded" ? incompleteResultError(gaps) : undefined;
  return problem === undefined ? end : { ...end, kind: "incomplete", words: problem.message };
}

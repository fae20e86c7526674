/** The signal on which a task saves its work, in the syntax of Slurm's `--signal`: `[B:]SIGNAL[@TIME]`. */

import { z } from "zod";
import { count, passthroughObject } from "../base/codecs.ts";
import { DekuperError } from "../base/errors.ts";
import { parseSeconds } from "../base/units.ts";

/** The signals that a task may choose, with their numbers on Linux. */
const SIGNAL_NUMBERS = {
  HUP: 1,
  INT: 2,
  QUIT: 3,
  ABRT: 6,
  USR1: 10,
  USR2: 12,
  ALRM: 14,
  TERM: 15,
  URG: 23,
  XCPU: 24,
} as const;

/** Slurm's limit. */
const MAX_LEAD_SECONDS = 65_535;

export const stopSignalSchema = passthroughObject({
  /** A name such as `SIGUSR1`. An agent that does not know it sends the usual signals. */
  name: z.string().regex(/^SIG[A-Z0-9+-]{1,12}$/),
  /** How long before the time limit the signal is sent. If missing, it is sent at the limit. */
  leadSeconds: count(MAX_LEAD_SECONDS).min(1).optional(),
  /** If set, a Slurm script gets the signal, and the tasks of its `srun` do not. */
  isForBatchShell: z.literal(true).optional(),
});
export type StopSignal = z.output<typeof stopSignalSchema>;

/** Parses `INT`, `SIGUSR1@5m` or `B:10@90`. A bare number of seconds is allowed, as in Slurm. Throws `UNIT_INVALID`. */
export function parseStopSignal(text: string): StopSignal {
  const refuse = (expected: string): DekuperError =>
    new DekuperError("UNIT_INVALID", `Got ${JSON.stringify(text)}, expected ${expected}.`, {
      details: { expected },
    });
  const [, batch, typed, time] = /^(B:)?(?:SIG)?(\w+)(?:@(.*))?$/i.exec(text.trim()) ?? [];
  const [name] =
    Object.entries(SIGNAL_NUMBERS).find((entry) => entry.map(String).includes(typed?.toUpperCase() ?? "")) ??
    [];
  if (name === undefined)
    throw refuse(`a signal such as INT or USR1@5m, one of ${Object.keys(SIGNAL_NUMBERS).join(", ")}`);
  const leadSeconds = time === undefined ? 0 : leadSecondsOf(time);
  if (!(leadSeconds <= MAX_LEAD_SECONDS)) throw refuse(`a time of at most 18h after @, such as ${name}@5m`);
  return {
    name: `SIG${name}`,
    ...(leadSeconds > 0 && { leadSeconds }),
    ...(batch !== undefined && { isForBatchShell: true }),
  };
}

function leadSecondsOf(time: string): number {
  try {
    return /^\d+$/.test(time) ? Number(time) : parseSeconds(time);
  } catch {
    return Number.NaN;
  }
}

/** The inverse of `parseStopSignal`. */
export function formatStopSignal({ name, leadSeconds, isForBatchShell }: StopSignal): string {
  const lead =
    leadSeconds === undefined
      ? ""
      : `@${leadSeconds % 60 === 0 ? `${leadSeconds / 60}m` : `${leadSeconds}s`}`;
  return `${isForBatchShell ? "B:" : ""}${name}${lead}`;
}

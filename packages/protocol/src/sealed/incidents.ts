/**
 * What a pod's agent observed that the exit code does not tell. Incidents name the user's programs and files, so they reach
 * the client only inside the encrypted result.
 */

import { z } from "zod";
import { count, printable } from "../base/codecs.ts";

/** The agent stays below both limits: see agent/internal/incidents. */
const MAX_INCIDENTS = 32;
const name = printable(128).optional();
const times = count(2 ** 32);

/** How the main script of a Python program has ended. */
const programEnd = {
  count: times,
  /** The program and its script, but no other arguments. */
  command: name,
  /** Absent for 0, and after a fatal signal. */
  exitCode: count(255).optional(),
  /** The exception's type without its message, or the signal, such as `Segmentation fault`. */
  error: name,
};

const incidentSchema = z.discriminatedUnion("kind", [
  /**
   * A Python program or an `srun` has failed, nothing in the shell script above it expected that, and the command has exited
   * with 0. `script` and `line` have started it, and `place` is the exception's innermost line in the user's code.
   */
  z.object({ kind: z.literal("crash"), ...programEnd, script: name, line: times.optional(), place: name }),
  /** A program whose main script was over was ended after the task's `hang`. It had been waiting at `place`. */
  z.object({ kind: z.literal("exit-blocked"), ...programEnd, place: name }),
  /** Processes that outlived the command. `command` has the program and its script, but no other arguments. */
  z.object({
    kind: z.literal("left-running"),
    count: times,
    command: name,
    /** True if they were still writing files when the run could wait no longer. */
    isWriting: z.boolean().optional(),
  }),
  /** Processes that the kernel killed for lack of memory. */
  z.object({ kind: z.literal("memory-kill"), count: times }),
  /** The command was told to end and began to save, but had to be killed before it went on or exited. */
  z.object({ kind: z.literal("save-killed"), count: times }),
  /** /dev/shm had no room shortly before the command failed. */
  z.object({ kind: z.literal("shm-full"), count: times }),
  /** A line of a shell script that did not do its work. */
  z.object({
    kind: z.literal("not-run"),
    count: times,
    /** `not-found`, `not-executable`, `unsupported` or `failed` with a `program`, and `no-path` or `deleted-input` with a `path`. */
    reason: name,
    program: name,
    path: name,
    script: name,
    line: times.optional(),
    /** True if the agent has read the line in one of the user's scripts, and nothing there expects it to fail. */
    isUnhandled: z.boolean().optional(),
  }),
  /** Connections that the gateway refused shortly before the command failed. The latest comes last. */
  z.object({
    kind: z.literal("host-refused"),
    count: times,
    /** `unlisted` if the task's `network` lacks the host, `private` if the provider could allow it, or `unreachable`. */
    reason: name,
    /** Clients put it into commands that they suggest. */
    host: z.string().regex(/^\w[\w.-]{0,127}$/),
    port: count(65_535),
  }),
  /** The worker's own `setup` or `command` has failed, or has reached the time limit. */
  z.object({ kind: z.literal("failure"), count: times, stage: name }),
]);
export type WorkerIncident = z.output<typeof incidentSchema>;

/** Skips entries that this release cannot read, because a newer kind must not make a result unreadable. */
export const incidentsSchema = z
  .array(z.unknown())
  .transform((all) => all.slice(0, MAX_INCIDENTS).flatMap((one) => incidentSchema.safeParse(one).data ?? []));

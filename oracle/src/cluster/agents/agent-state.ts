import { FEATURES, type Feature } from "@dekuper/protocol";
import { z } from "zod";

const time = z.number().int().min(0);

/**
 * The state of a pod's command, as its agent reports it: one line of `GET /events`. Times are Unix
 * milliseconds by the pod's clock.
 */
export const agentStateSchema = z.object({
  /** A phase of a newer agent counts as `running`, in which the daemon leaves the pod alone. */
  phase: z.string().pipe(z.enum(["waiting", "running", "ended"]).catch("running")),
  /** True if the task's container is running, so a command can start. */
  ready: z.boolean(),
  /** Why it is not ready although it runs: it lacks GPUs, or they are not healthy. */
  gpuProblem: z.string().optional(),
  /** Number of the newest attempt; 0: none. */
  attempt: z.number().int().min(0),
  /** Ranks of the workers that take part in it. If missing, all. */
  workers: z.array(z.number().int().min(0)).optional(),
  startedAt: time.optional(),
  endedAt: time.optional(),
  /** 128 + the signal's number after a signal. */
  exitCode: z.number().int().min(0).max(255).optional(),
  /**
   * `exited`, `stopped`, `time-limit`, `evicted`, `out-of-memory` or `disk-full`. `peer`: another worker's command ended first.
   * `killed`: the whole container died under the command. `no-gpu`, also with a cause behind it: torch saw none. After any other reason, the exit code decides.
   */
  reason: z.string().optional(),
  /** Bytes that the command wrote to stdout and stderr. */
  logBytes: z.number().int().min(0),
  /** The command may have begun a save since the last snapshot. */
  hasSaved: z.boolean().optional(),
  /** A program waits for a snapshot. */
  isCommitting: z.boolean().optional(),
  /** Seconds by which the attempt's time limit was moved. */
  extendedSeconds: time.optional(),
  /** Bytes to and from the Internet. */
  sent: z.number().int().min(0).optional(),
  received: z.number().int().min(0).optional(),
  /** What the agent can do. That of release 0.1.0 names nothing. */
  features: z.array(z.string()).optional(),
});
export type AgentState = z.output<typeof agentStateSchema>;

/** The features that need the agent's help. */
const AGENT_FEATURES: readonly Feature[] = [
  "restore",
  "mask-secrets",
  "extend",
  "volumes",
  "saves",
  "keep",
  "torch",
  "torch-shards",
  "shards",
  "long-grace",
  "split",
];

/** Returns what the daemon can do with these agents, or undefined if none has reported. */
export function featuresWith(states: readonly (AgentState | undefined)[]): readonly Feature[] | undefined {
  const reported = states.filter((state) => state !== undefined);
  if (reported.length === 0) return undefined;
  return FEATURES.filter(
    (name) => !AGENT_FEATURES.includes(name) || reported.every(({ features }) => features?.includes(name)),
  );
}

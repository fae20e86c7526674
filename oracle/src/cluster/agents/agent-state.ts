import {
  incidentsSchema,
  inventorySchema,
  PROTOCOL,
  rankPlaceSchema,
  standstillTimesSchema,
} from "@dekuper/protocol";
import { z } from "zod";
import { gpuDeviceSchema } from "../gpu-devices.ts";

const timeSchema = z.number().int().min(0);

/**
 * The state of a pod's command, as its agent reports it: one line of `GET /events`. Times are Unix
 * milliseconds by the pod's clock.
 */
const agentStateSchema = z.object({
  /** An unknown phase from a newer agent is read as `running`, so that the daemon leaves the pod alone. */
  phase: z.string().pipe(z.enum(["waiting", "running", "ended"]).catch("running")),
  /** True if the task's container is running, so a command can start. */
  ready: z.boolean(),
  /** Why a running container is not ready: its GPUs are missing or unhealthy. */
  gpuProblem: z.string().optional(),
  /** True if `gpuProblem` is only that another program is using a GPU. */
  isGpuInUse: z.boolean().optional(),
  /** What the task's container has, until the first attempt. */
  gpus: z.array(gpuDeviceSchema).optional(),
  architecture: z.string().optional(),
  /** The container's `NVIDIA_VISIBLE_DEVICES`. Unlike `gpus`, the task's image cannot fake it. */
  gpuIds: z.string().optional(),
  /** True while the agent runs nothing, because the daemon has not confirmed the pod's network policy. */
  awaitsPolicy: z.boolean().optional(),
  /** The number of the latest attempt, or 0 if none has started. */
  attempt: z.number().int().min(0),
  /** The ranks of the workers in the latest attempt. Default: all workers. */
  workers: z.array(z.number().int().min(0)).optional(),
  startedAt: timeSchema.optional(),
  endedAt: timeSchema.optional(),
  /** The command's exit code. If a signal killed it, this is 128 plus the signal's number. */
  exitCode: z.number().int().min(0).max(255).optional(),
  /**
   * Why the command ended: `exited`, `stopped`, `time-limit`, `evicted`, `out-of-memory`, `disk-full`, `peer` (another
   * worker's command ended first), `killed` (the whole container died), or `no-gpu` with an optional suffix for the cause
   * (torch found no GPU). For any other value, the exit code decides the outcome.
   */
  reason: z.string().optional(),
  /** Set once the command has ended. They are the consumer's private data, so never log them. */
  incidents: incidentsSchema.optional(),
  /** What the container had installed then, which is private too. */
  inventory: inventorySchema.optional().catch(undefined),
  /** Bytes that the command wrote to stdout and stderr. */
  logBytes: z.number().int().min(0),
  /** True if the command may have started writing a checkpoint since the last snapshot. */
  hasSaved: z.boolean().optional(),
  /** True while a program of the task is waiting for its files to be committed in a snapshot. */
  isCommitting: z.boolean().optional(),
  /** True while the task's setup script runs. */
  isInSetup: z.boolean().optional(),
  /** Set while the command makes no progress. Its places are the consumer's private data. */
  standstill: standstillTimesSchema
    .extend({ ranks: z.array(rankPlaceSchema).max(64).optional() })
    .optional()
    .catch(undefined),
  /** True if the command failed for lack of inputs that it had deleted before its restart, and another restart brings them back. */
  awaitsInputs: z.boolean().optional(),
  /** Seconds by which the attempt's time limit was extended. */
  extendedSeconds: timeSchema.optional(),
  /** Bytes to and from the Internet. */
  sent: z.number().int().min(0).optional(),
  received: z.number().int().min(0).optional(),
});
export type AgentState = z.output<typeof agentStateSchema> & {
  /** True if the agent has another protocol number. It then counts as never ready, whatever it reports. */
  readonly isMismatched?: boolean;
};

export function parseAgentState(line: string): AgentState {
  const reported = JSON.parse(line);
  return reported.protocol === PROTOCOL
    ? agentStateSchema.parse(reported)
    : { phase: "waiting", ready: false, attempt: 0, logBytes: 0, isMismatched: true };
}

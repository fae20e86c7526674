/**
 * The messages of a node's queue. A node keeps one only if it admits known accounts, because anywhere else a member's share
 * could be multiplied with new keys. A waiting run holds a ticket of the same id at each node that fits it.
 */

import { z } from "zod";
import { address, count, hex32, printable, unixSeconds } from "../base/codecs.ts";
import { envelopeSchema } from "../task/spec.ts";
import { leaseRefSchema, nonNegativeIntSchema, refusalSchema } from "./run-status.ts";

/** The most tickets that a node keeps. */
export const MAX_TICKETS = 2_048;
/** A ticket whose client has not renewed it for this long is skipped, but keeps its place. */
export const TICKET_SILENCE_SECONDS = 60;

/** The `notBefore` of a group that cannot tell when its other nodes will have room. */
export const UNKNOWN_TIME = 2 ** 32 - 1;

const refusedSchema = z.object({ refused: refusalSchema });

const placeFields = {
  /** From 1. */
  position: count(MAX_TICKETS).min(1),
  /**
   * The Unix time at which the run starts if all runs before it use their whole time limits. Unset if it also has to wait for
   * the owner's work, is far back, or is silent.
   */
  startsAt: unixSeconds.optional(),
};

const queuedRunSchema = z.object({
  /** For a run's first provider, this is the id of the run's record. */
  id: hex32,
  /** The account that the run counts for. An allowance counts for the member from whom it descends. */
  member: address,
  /** Of all its workers at this node. */
  gpus: nonNegativeIntSchema,
  /** The model that it asks for. Empty if any will do. */
  gpuModel: printable(256),
  /** The command's time limit, in seconds. */
  duration: nonNegativeIntSchema,
  since: unixSeconds,
  ...placeFields,
  /** True while the run is skipped, because its client does not ask or is starting it elsewhere. */
  isSilent: z.boolean(),
  /** True once its turn has come, while the node prepares it. */
  isStarting: z.boolean(),
});
export type QueuedRun = z.output<typeof queuedRunSchema>;

/** One GPU's mean load of the last five minutes, and its memory in use. */
const gpuUseSchema = z.object({ loadPercent: count(100), memoryBytes: nonNegativeIntSchema });
export type GpuUse = z.output<typeof gpuUseSchema>;

const runningLeaseSchema = z.object({
  ...leaseRefSchema.shape,
  member: address,
  gpus: nonNegativeIntSchema,
  since: unixSeconds,
  /** The Unix time at which it gives its machines back at the latest, unless it is extended. */
  endsAt: unixSeconds.optional(),
  /** Of each of its GPUs. Unset while some are not measured. */
  use: z.array(gpuUseSchema).optional(),
  /** For a shell or a notebook: the Unix time of its last load or input. */
  idleSince: unixSeconds.optional(),
});
export type RunningLease = z.output<typeof runningLeaseSchema>;

/** Marks the tickets of runs that can start only together. Those at one node get their turn only when all of them fit. */
const ticketGroupSchema = z.object({
  id: hex32,
  /** Unix milliseconds, by the client's clock. All nodes order groups by it, so that two cannot block each other. */
  since: count(2 ** 53 - 1),
});
export type TicketGroup = z.output<typeof ticketGroupSchema>;

export const queueChannels = {
  /** Takes a ticket or renews it. The `offer` and `prepare` requests that name it are served in its turn. */
  wait: {
    caller: "consumer",
    request: z.object({
      ticket: hex32,
      envelope: envelopeSchema,
      acceptsInterruption: z.boolean().optional(),
      group: ticketGroupSchema.optional(),
      /** The Unix time at which the rest of the group expects room. Until then, short runs may use what is free here. */
      notBefore: unixSeconds.optional(),
      /** For a task with roles: the ticket keeps its place but reserves nothing, and the answer is what it would get. */
      isStandby: z.boolean().optional(),
    }),
    answer: z.union([
      z.object({
        ...placeFields,
        isTurn: z.boolean(),
        /** For a ticket on standby: its `startsAt` if the rest of its group were not waiting at this node. */
        aloneAt: unixSeconds.optional(),
      }),
      refusedSchema,
    ]),
  },
  /** Gives a ticket back, and those of the group that has its id. With `keepsPlace`, it is only skipped until the next `wait`. */
  leave: {
    caller: "consumer",
    request: z.object({ ticket: hex32, keepsPlace: z.boolean().optional() }),
    answer: z.object({}),
  },
  /** Lists the waiting runs in their order, and the running leases. Only accounts that may order here get an answer. */
  queue: {
    caller: "consumer",
    answerBytes: 2 * 1024 * 1024,
    request: z.object({}),
    answer: z.union([
      z.object({ tickets: z.array(queuedRunSchema).max(MAX_TICKETS), leases: z.array(runningLeaseSchema) }),
      refusedSchema,
    ]),
  },
  /** Tells another node of the same lab or closed market how many GPUs each member uses here. */
  shares: {
    caller: "node",
    answerBytes: 128 * 1024,
    request: z.object({}),
    answer: z.object({ shares: z.array(z.object({ member: address, gpus: count(1_000_000) })) }),
  },
} as const;

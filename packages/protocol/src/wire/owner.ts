/**
 * The channels through which a node's owner inspects and controls it. Anybody may open them, so every request carries a
 * signature of the owner (see owner-signatures.ts).
 */

import type { Hex } from "viem";
import { z } from "zod";
import { address, count, hex32, openEnum, printable, uint, unixSeconds } from "../base/codecs.ts";
import { machineSchema } from "../task/resources.ts";
import { nodeHealthSchema } from "./node-health.ts";
import { leaseRefSchema, nonNegativeIntSchema, runPhases } from "./run-status.ts";

/** The most nodes that one session can name. */
export const MAX_SESSION_NODES = 200;
/** A status lists at most this many leases, machines and warnings each. */
export const MAX_STATUS_ROWS = 1_000;
/** The longest period of one earnings report. */
export const MAX_REPORT_DAYS = 31;
const MAX_REPORT_BYTES = 2 * 2 ** 20;

/** A contract wallet's signature can have any length. */
const signatureSchema = z.custom<Hex>(
  (text) => typeof text === "string" && /^0x([0-9a-fA-F]{2})*$/.test(text),
  "expected hex bytes",
);

/** The owner's permission for one libp2p peer to read the status and earnings of these nodes. */
const sessionSchema = z.object({
  nodes: z.array(address).max(MAX_SESSION_NODES),
  expiry: unixSeconds,
  signature: signatureSchema,
});
export type OwnerSession = z.output<typeof sessionSchema>;

/** Prices in token base units per hour. `gpuHour` applies to the models that `gpus` does not name. */
export const priceListSchema = z.object({
  gpuHour: uint(96),
  vCpuHour: uint(96),
  gpus: z.record(printable(200), uint(96)).optional(),
});
export type NodePrices = z.output<typeof priceListSchema>;

const commandSchema = z.discriminatedUnion("action", [
  z.object({ action: z.literal("set-prices"), rates: priceListSchema }),
  /** Returns to the prices of the node's configuration. */
  z.object({ action: z.literal("reset-prices") }),
  /** Stops new orders. At the Unix time `by`, current runs save and end. */
  z.object({ action: z.literal("drain"), by: unixSeconds.optional() }),
  z.object({ action: z.literal("resume") }),
]);
export type OwnerCommand = z.output<typeof commandSchema>;

const findingSchema = z.object({ cause: z.string(), remedy: z.string() });

const statusSchema = z.object({
  /** What the next command must name. Unset if the node takes no commands. */
  nonce: hex32.optional(),
  health: nodeHealthSchema,
  /** Why the node takes no orders, apart from a drain. */
  problems: z.array(findingSchema),
  warnings: z.array(findingSchema),
  drain: z.object({ by: nonNegativeIntSchema.optional() }).optional(),
  /** The prices that the node quotes. */
  rates: priceListSchema,
  /** The prices of the node's configuration, if the owner has overridden them. */
  configuredRates: priceListSchema.optional(),
  /** The kinds of machines. A `gpuHour` of 0 means that the GPUs are not for sale. Unset if the cluster does not answer. */
  machines: z.array(machineSchema.extend({ gpuHour: uint(96) })).optional(),
  /** The GPUs in each state. Unset if the cluster does not answer. */
  gpus: z
    .object({
      total: nonNegativeIntSchema,
      rented: nonNegativeIntSchema,
      free: nonNegativeIntSchema,
      /** GPUs that the node keeps off the market, by reason, such as `failed` or `unpriced`. */
      withheld: z.record(z.string(), nonNegativeIntSchema),
    })
    .optional(),
  /** The results that no consumer has downloaded, and when the last one expires. */
  unfetched: z.object({ count: nonNegativeIntSchema, until: unixSeconds }),
  /** The named volumes that have been saved here, and when the last one expires. */
  volumes: z.object({ count: nonNegativeIntSchema, until: unixSeconds }),
  leases: z.array(
    leaseRefSchema.extend({
      phase: openEnum(runPhases),
      consumer: address,
      gpus: nonNegativeIntSchema,
      /** The GPU model, or `CPU`. */
      model: z.string(),
      ratePerHour: uint(96),
      orderedAt: unixSeconds,
    }),
  ),
});
export type OwnerStatus = z.output<typeof statusSchema>;

/** What one GPU model earned on one day in UTC. `earned` is what is left after the market's `fee`. */
const dailyEarningSchema = z.object({
  day: z.iso.date(),
  model: z.string(),
  gpuSeconds: nonNegativeIntSchema,
  earned: uint(128),
  fee: uint(128),
});
export type DailyEarning = z.output<typeof dailyEarningSchema>;

export const ownerChannels = {
  inspect: {
    caller: "anybody",
    answerBytes: MAX_REPORT_BYTES,
    request: z.object({ session: sessionSchema }),
    answer: statusSchema,
  },
  earnings: {
    caller: "anybody",
    answerBytes: MAX_REPORT_BYTES,
    request: z.object({ session: sessionSchema, from: unixSeconds, days: count(MAX_REPORT_DAYS) }),
    answer: z.object({ lines: z.array(dailyEarningSchema) }),
  },
  control: {
    caller: "anybody",
    request: z.object({
      command: commandSchema,
      nonce: hex32,
      expiry: unixSeconds,
      signature: signatureSchema,
    }),
    answer: z.object({}),
  },
} as const;

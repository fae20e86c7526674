import { z } from "zod";

const amount = z.number().min(0);

/** A link between two providers, as the door reports it. */
const doorLinkSchema = z.object({
  /** The other provider's site. */
  site: z.int().min(0),
  up: z.boolean(),
  /** When it went up or down, in Unix milliseconds. */
  since: amount,
  /** Bytes since the door has started. */
  sent: amount,
  received: amount,
  roundTripMs: amount.optional(),
  /** Why the other door cannot be dialled. */
  error: z.string().optional(),
});
export type RelayConnection = z.output<typeof doorLinkSchema>;

const measuredSchema = z.object({
  id: z.int(),
  /** Of the slower direction. */
  bytesPerSecond: amount,
  uploadBytesPerSecond: amount.optional(),
  roundTripMs: amount,
});
export type RelayMeasurement = Omit<z.output<typeof measuredSchema>, "id">;

/** What the door of release 0.1.0 can do. It does not say so itself. */
const RELEASED_FEATURES = ["pipe", "control", "measure"] as const;
/** What this daemon asks of its door. */
export const NEEDED_FEATURES: readonly string[] = RELEASED_FEATURES;

/** A line that the door writes: see agent/internal/net/README.md. */
export const relayMessageSchema = z.union([
  z.object({ port: z.int(), features: z.array(z.string()).default([...RELEASED_FEATURES]) }),
  z.object({ lease: z.string(), links: z.array(doorLinkSchema) }),
  z.object({ id: z.int(), error: z.string() }),
  measuredSchema,
]);

/** A lease's workers, and the other sites of its run. */
export interface RelayLease {
  /** By rank. `address`: IP address and port of the agent. */
  readonly pods: Readonly<Record<number, { readonly address: string; readonly token: string }>>;
  readonly far: readonly {
    readonly site: number;
    /** Where its door can be dialled. */
    readonly door: readonly string[];
    /** The token that its door asks for, and the one that this door asks of it. */
    readonly token: string;
    readonly own: string;
    readonly ranks: readonly number[];
  }[];
}

import { z } from "zod";

const nonNegativeNumber = z.number().min(0);

/** A connection between two providers, as reported by the mesh relay. */
const relayConnectionSchema = z.object({
  /** The other provider's index in the run. */
  site: z.int().min(0),
  up: z.boolean(),
  /** When the connection last went up or down, in Unix milliseconds. */
  since: nonNegativeNumber,
  /** Bytes transferred since the relay started. */
  sent: nonNegativeNumber,
  received: nonNegativeNumber,
  roundTripMs: nonNegativeNumber.optional(),
  /** Why dialling the other provider's relay failed. */
  error: z.string().optional(),
});
export type RelayConnection = z.output<typeof relayConnectionSchema>;

const measurementSchema = z.object({
  id: z.int(),
  /** The bandwidth in the slower direction. */
  bytesPerSecond: nonNegativeNumber,
  uploadBytesPerSecond: nonNegativeNumber.optional(),
  roundTripMs: nonNegativeNumber,
});
export type RelayMeasurement = Omit<z.output<typeof measurementSchema>, "id">;

/** One line of the relay's output. The protocol is described in agent/internal/net/README.md. */
export const relayMessageSchema = z.union([
  z.object({ port: z.int(), protocol: z.int().optional() }),
  z.object({ lease: z.string(), links: z.array(relayConnectionSchema) }),
  z.object({ id: z.int(), error: z.string() }),
  measurementSchema,
]);

/** A lease's workers, and the other sites of its run. */
export interface RelayLease {
  /** The local pods, keyed by rank. `address` is the IP address and port of the pod's agent. */
  readonly pods: Readonly<Record<number, { readonly address: string; readonly token: string }>>;
  readonly far: readonly {
    readonly site: number;
    /** The addresses of that site's relay. */
    readonly door: readonly string[];
    /** `token` is what this relay presents to the remote one, and `own` is what it expects in return. */
    readonly token: string;
    readonly own: string;
    readonly ranks: readonly number[];
    /** True for another lease of this node, which the relay reaches without `door`. */
    readonly isLocal?: boolean;
  }[];
}

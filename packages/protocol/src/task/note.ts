import { z } from "zod";
import { count, hex32 } from "../base/codecs.ts";
import { MAX_WORKERS } from "../base/units.ts";
import { resourcesSchema } from "./resources.ts";

/** Maximum size of a note as JSON, in bytes. Sealed and in base64, it fits into an answer. */
export const MAX_NOTE_BYTES = 11_000;

/** A note as nodes get it. It is sealed with a key that they never have. */
export const sealedNoteSchema = z.base64().max(15_000);

/**
 * What a client leaves with each lease for the account's other machines: the run's settings, without any secret, and where the run
 * comes from. A spec cannot carry this. Nodes of release 0.1.0 refuse unknown fields in it, and all nodes delete it with the result.
 */
export const runNoteSchema = z.object({
  image: z.string(),
  command: z.string(),
  setup: z.string().optional(),
  /** Null stands for a value that is secret, or may be. */
  env: z.array(z.tuple([z.string(), z.string().nullable()])),
  /** Number of further variables, for which there was no room. */
  moreEnv: count(2 ** 32).optional(),
  workers: count(MAX_WORKERS),
  resources: resourcesSchema,
  network: z.array(z.string()).optional(),
  trial: z
    .object({ sweepId: z.string(), sweep: z.string(), values: z.record(z.string(), z.string()) })
    .optional(),
  /** An order of the run whose saved work this one began with. */
  resumes: hex32.optional(),
  /** The run's first order, if it has changed providers since. */
  first: hex32.optional(),
  /** The orders in which the first worker ran before, the oldest first. */
  former: z.array(hex32).optional(),
});
export type RunNote = z.output<typeof runNoteSchema>;

import { z } from "zod";
import { address, count, hex32 } from "../base/codecs.ts";
import { MAX_WORKERS } from "../base/units.ts";
import { MAX_SEATS } from "./group.ts";
import { resourcesSchema } from "./resources.ts";

/** Maximum size of a run note as JSON, chosen so that it fits in one response after encryption and base64 encoding. */
export const MAX_NOTE_BYTES = 11_000;

/** A run note as nodes store it, encrypted with a key that they never receive. */
export const encryptedNoteSchema = z.base64().max(15_000);

const gitStateSchema = z.object({
  commit: z.string().regex(/^[0-9a-f]{40,64}$/),
  branch: z.string().optional(),
  changes: z.array(z.object({ path: z.string(), kind: z.enum(["modified", "added", "deleted"]) })),
  changeCount: count(2 ** 32),
});

/** The last submission of a sweep or a list. It tells the account's other machines how many members have yet to start. */
const groupSubmissionSchema = z.object({
  /** Unix time in milliseconds, by the clock of the submitting machine. */
  at: count(2 ** 53 - 1),
  /** The number of the group's members. */
  size: count(2 ** 32),
  /** How many runs had yet to start after it. The first note of each of those has this submission. */
  launches: count(2 ** 20),
  /** How often the group had been stopped from another machine before. It selects the stop flag. */
  stops: count(2 ** 32),
  /** A digest of the project's folder, which tells apart the groups of one name. */
  project: z.string().max(66),
});

/**
 * Run metadata that a client stores with each lease, so that the account's other machines can read it: the run's settings,
 * without secrets, and which runs it continues. The task spec cannot carry this, because nodes delete the spec along with
 * the result.
 */
export const runNoteSchema = z.object({
  /** The run's whole name. An order has only the beginning of its first job's. */
  name: z.string().optional(),
  /** Set if the run has taken over the lease of another. The chain knows neither its id nor the digest of its spec. */
  job: z.object({ number: count(2 ** 32), id: hex32, specDigest: hex32 }).optional(),
  image: z.string(),
  imageDigest: z.string().optional(),
  command: z.string(),
  setup: z.string().optional(),
  /** The environment variables as name and value. Values that may be secret are replaced by null. */
  env: z.array(z.tuple([z.string(), z.string().nullable()])),
  /** The number of variables that were left out of `env` to fit the size limit. */
  moreEnv: count(2 ** 32).optional(),
  workers: count(MAX_WORKERS),
  resources: resourcesSchema,
  network: z.array(z.string()).optional(),
  /** The command line that launched the run, without the values of `--env`. */
  launchedWith: z.string().optional(),
  /** The commit of the project, and the first of the `changeCount` uploaded or deleted files that differed from it. */
  git: gitStateSchema.optional(),
  /** The uploaded files. The same files have the same digest in every run. */
  uploads: z
    .object({
      digest: hex32.optional(),
      files: count(2 ** 32).optional(),
      bytes: count(2 ** 53 - 1).optional(),
    })
    .optional(),
  /** The inputs from elsewhere. Each address ends in the version that the run got. */
  downloads: z.array(z.object({ from: z.string(), to: z.string().optional() })).optional(),
  trial: z
    .object({
      sweepId: z.string(),
      sweep: z.string(),
      values: z.record(z.string(), z.string()),
      number: count(2 ** 32).optional(),
      isList: z.boolean().optional(),
      submission: groupSubmissionSchema.optional(),
      /** Set if the group is a task with roles. */
      replica: z.object({ name: z.string(), seat: count(MAX_SEATS - 1) }).optional(),
    })
    .optional(),
  /** The id of an order of the earlier run whose saved files this run resumed from. */
  resumes: hex32.optional(),
  /** The id of the run's first order. Set only if the run has changed providers since. */
  first: hex32.optional(),
  /** The ids of the earlier orders that ran this run's first worker, oldest first. */
  former: z.array(hex32).optional(),
  /** Every node that could have changed the run's files, including this one. Missing if that is not known. */
  heldBy: z.array(z.object({ node: address, isNamed: z.boolean().optional() })).optional(),
});
export type RunNote = z.output<typeof runNoteSchema>;

/**
 * The task spec is the full description of what a node runs. It may contain secrets, so it is encrypted, and the order on
 * the chain holds only its salted digest. To price and prepare a task before the order, a node gets the envelope, a
 * plaintext subset of the spec. Once the node has the key, it checks that the two agree.
 */

import { bytesToHex } from "viem";
import { z } from "zod";
import { canonicalJson, parseJson } from "../base/canonical-json.ts";
import { count, hex32, passthroughObject } from "../base/codecs.ts";
import { type Digest, saltedDigest } from "../base/digest.ts";
import { DekuperError } from "../base/errors.ts";
import { MAX_WORKERS } from "../base/units.ts";
import { HAND_OVER_SECONDS, MAX_LEASES } from "../chain/order.ts";
import { MAX_TREE_ENTRIES } from "../sealed/limits.ts";
import { pathProblem } from "../sealed/path.ts";
import { workersOfSite } from "../wire/sites.ts";
import { destinationsSchema } from "./destinations.ts";
import { exclusionsSchema } from "./exclusions.ts";
import { groupSchema } from "./group.ts";
import { isImageByDigest } from "./image.ts";
import { MAX_VOLUMES, mountPathSchema } from "./mounts.ts";
import { needsSchema } from "./needs.ts";
import { remoteInputsSchema } from "./remote-inputs.ts";
import { resourcesSchema } from "./resources.ts";
import {
  MAX_SHARED_PATHS,
  MAX_TASK_FOLDERS,
  sharedFolderSchema,
  sharedPathSchema,
} from "./shared-folders.ts";
import { MAX_PER_GPU } from "./shared-gpu.ts";
import { stopSignalSchema } from "./stop-signal.ts";

/** Maximum size of a canonical spec, in bytes. */
export const MAX_SPEC_BYTES = 256 * 1024;
/** Maximum time from SIGTERM to SIGKILL, in seconds. */
export const MAX_GRACE_SECONDS = 120;
/** Maximum time from SIGTERM to SIGKILL for a command that keeps writing, in seconds. */
export const MAX_LONG_GRACE_SECONDS = 6 * 3_600;
/** Maximum time limit of a command, in seconds. */
export const MAX_RUN_SECONDS = 30 * 86_400;

/** Maximum time that a node keeps idle pods warm for the next run, in seconds. */
export const MAX_KEEP_SECONDS = 86_400;

/** The shortest standstill that is reported, and so the least that a task's `hang` can be, in seconds. */
export const MIN_HANG_SECONDS = 60;

/** The most restarts after a crash that a task can ask for. */
export const MAX_RETRIES = 100;

/** Environment variables that the node sets. Tasks must not set them. */
export const RESERVED_ENV =
  /^(NNODES|NODE_RANK|MASTER_ADDR|MASTER_PORT|NODE_IPS|ATTEMPT|CHECKPOINT_DIR|PET_.*|NVIDIA_VISIBLE_DEVICES|DEKUPER_.*)$/;

const envNameSchema = z
  .string()
  .regex(/^[A-Za-z_][A-Za-z0-9_]{0,127}$/, "expected a variable name")
  .refine((name) => !RESERVED_ENV.test(name), "is set by Dekuper");

/** An input taken from an earlier run's output. Its chunks are encrypted with that run's key. */
const runInputSchema = passthroughObject({
  tree: hex32,
  /** The destination path under /input. */
  to: z
    .string()
    .max(255)
    .refine((path) => pathProblem(path) === undefined),
  /** The 32 secret bytes of the earlier run's key. */
  seed: hex32,
  salt: hex32,
});
export type RunInput = z.output<typeof runInputSchema>;

/** A run input with this destination is a whole output. The agent puts its entries where the earlier run wrote them. */
export const INHERITED_FOLDER = ".dekuper-inherited";
export const isInherited = ({ to }: { readonly to?: string | undefined }): boolean => to === INHERITED_FOLDER;
/** The most inherited trees of a task. Each worker of each earlier run whose files remain has one. */
export const MAX_INHERITED_TREES = 512;
const MAX_RUN_INPUTS = 8;

/** The spec fields that are also sent unencrypted, in the envelope. */
const plaintextFields = {
  image: z.string().max(512).refine(isImageByDigest, "expected host/name@sha256:<64 hex>"),
  /** What each worker needs. */
  resources: resourcesSchema,
  /** Minimum number of workers with which the run can start and continue. If missing, it needs all workers. */
  minWorkers: count(MAX_WORKERS).min(1).optional(),
  /** Number of providers that run the task together. If missing, one. */
  providers: count(MAX_LEASES).min(2).optional(),
  /** Minimum number of providers with which the run can start and continue. If missing or above `providers`, it needs all. */
  minProviders: count(MAX_LEASES).min(1).optional(),
  /** Set if the task is one replica of a role. */
  group: groupSchema.optional(),
  /** The command's time limit, seconds. */
  duration: count(MAX_RUN_SECONDS).min(1),
  /** The disk space that each worker's /input takes, in bytes. 0 means that no files are uploaded. */
  inputBytes: count(2 ** 50),
  /** How much of `inputBytes` is specific to one worker. If unset, all workers get the same files. */
  shareBytes: count(2 ** 50).optional(),
  /** The number of entries in /input. Set only if it exceeds `MANY_ENTRIES`. */
  inputFiles: count(MAX_TREE_ENTRIES).optional(),
  /** Hosts on the Internet that the task may connect to. If missing, none. */
  network: destinationsSchema.optional(),
  /** The inputs that the node downloads into /input itself, before the order is placed. */
  remoteInputs: remoteInputsSchema.optional(),
  /** The mount paths of the task's volumes, if it has any. */
  mounts: z.array(mountPathSchema).min(1).max(MAX_VOLUMES).optional(),
  /** The folders that the lab's workstations share. The node mounts those that are its own. */
  sharedFolders: z.array(sharedFolderSchema).min(1).max(MAX_TASK_FOLDERS).optional(),
  /** The paths in those folders that the task names. A node that lacks one declines the task. */
  sharedPaths: z.array(sharedPathSchema).min(1).max(MAX_SHARED_PATHS).optional(),
  /** How long the node keeps the pods warm after the command ends, in seconds. If unset, they are not kept. */
  keep: count(MAX_KEEP_SECONDS).min(1).optional(),
  /** The most jobs of the account that run on this one's GPU at a time. If unset, it has the GPU to itself. */
  perGpu: count(MAX_PER_GPU).min(2).optional(),
  /** The host of the bucket for `checkpoints`. */
  bucketHost: z.string().min(1).max(255).optional(),
  /**
   * A grace period longer than `MAX_GRACE_SECONDS`, which overrides `grace`. It ends early if the commands write nothing
   * for `MAX_GRACE_SECONDS`.
   */
  longGrace: count(MAX_LONG_GRACE_SECONDS)
    .min(MAX_GRACE_SECONDS + 1)
    .optional(),
  /** See needs.ts. The digest of a stored spec covers the names that earlier releases put here. */
  needs: needsSchema.optional(),
};

/**
 * All fields of a task spec. Only the consumer and the node that runs the task can read them. The order contains their
 * salted digest.
 */
const specFieldsSchema = passthroughObject({
  ...plaintextFields,
  version: z.literal(1),
  /** Salt of the digest and of the task's key. */
  salt: hex32,
  name: z.string().min(1).max(63),
  command: z.array(z.string().max(65_536)).min(1).max(256),
  /** If set, the shell scripts in `command` and `setup` fail when one of their steps does, even before `|` or `&&`. */
  isStrict: z.literal(true).optional(),
  /** Takes the place of `command` if the workers start with saved files. */
  restartCommand: z.array(z.string().max(65_536)).min(1).max(256).optional(),
  /** If set, a restarted worker does not receive the other workers' checkpoint shards. */
  ownShards: z.literal(true).optional(),
  /** If set, CHECKPOINT_DIR is not copied after a success. */
  skipsFinalCheckpoint: z.literal(true).optional(),
  /** Names of the volumes at `mounts`, in the same order. */
  volumes: z.array(z.string().min(1).max(63)).min(1).max(MAX_VOLUMES).optional(),
  /** A shell script that runs once in each worker's pod before the command. */
  setup: z.string().min(1).max(65_536).optional(),
  env: z.record(envNameSchema, z.string().max(32_768)),
  /** Registry login for a private image. */
  login: passthroughObject({ username: z.string().max(1024), password: z.string().max(16_384) }).optional(),
  /** The total number of workers across all providers. */
  workers: count(MAX_WORKERS).min(1),
  /** If this task replaces a lost provider of a multi-provider run, that provider's site index. See `siteOf`. */
  site: count(MAX_LEASES - 1).optional(),
  /** Time from SIGTERM to SIGKILL, in seconds. */
  grace: count(MAX_GRACE_SECONDS).min(1),
  /** The signal on which the command saves. */
  signal: stopSignalSchema.optional(),
  /**
   * The idle timeout in seconds, or 0 for none. If the log is silent for this long, the node or a watching client stops
   * the run.
   */
  idle: count(MAX_RUN_SECONDS),
  /** The seconds after which the node restarts or stops a stuck run, or 0 if it only reports it. Default: ten minutes. */
  hang: count(MAX_RUN_SECONDS).optional(),
  /** Set for a shell or a notebook, which a node with a queue releases if it is idle while others wait. */
  isInteractive: z.literal(true).optional(),
  /** How often a failed command restarts from its snapshot, beyond the restarts that a new checkpoint earns it. */
  retries: count(MAX_RETRIES).min(1).optional(),
  /** The node stops the run once one of its GPUs has been less busy than `percent` for `seconds`. */
  minUtilization: passthroughObject({
    percent: count(100).min(1),
    seconds: count(MAX_RUN_SECONDS).min(1),
  }).optional(),
  output: passthroughObject({
    /** Maximum size of the output of each worker, in bytes. */
    maxBytes: count(2 ** 50).min(1),
    /** Patterns for the paths that snapshots and the result leave out. */
    exclude: exclusionsSchema.optional(),
  }),
  /** The folder of a bucket that gets the checkpoints, as `s3://bucket/folder`. */
  checkpoints: z.string().max(1024).optional(),
  /** Outputs of earlier runs that are placed in /input. */
  runInputs: z
    .array(runInputSchema)
    .min(1)
    .max(MAX_RUN_INPUTS + MAX_INHERITED_TREES)
    .refine(
      (inputs) => inputs.filter((input) => !isInherited(input)).length <= MAX_RUN_INPUTS,
      `expected at most ${MAX_RUN_INPUTS} run:// inputs`,
    )
    .optional(),
  /** The run with whose files this one starts. `ancestors` has the ids of the whole chain, oldest first. Only clients read this. */
  inherits: passthroughObject({
    run: hex32,
    ancestors: z.array(z.string().max(80)).optional(),
    /** The runs of a group, such as a sweep. `run` is then a digest of their ids. */
    members: z.array(hex32).optional(),
  }).optional(),
  /** The order that this one follows, as after a lost provider or a failed move. Both have the same salt, and so the same key. */
  after: hex32.optional(),
});
export const taskSpecSchema = specFieldsSchema.check(({ value, issues }) => {
  const { workers, minWorkers, providers = 1, site = 0 } = value;
  const refuse = (path: keyof typeof value, expected: string) =>
    issues.push({ code: "custom", path: [path], message: `expected ${expected}`, input: value[path] });
  if (workers % providers !== 0) refuse("workers", `a multiple of ${providers}, the number of providers`);
  if (minWorkers !== undefined && providers > 1) refuse("minWorkers", "none with several providers");
  for (const field of ["keep", "mounts"] as const)
    if (value[field] !== undefined && providers > 1) refuse(field, "none with several providers");
  const { group } = value;
  for (const field of ["providers", "minWorkers", "keep"] as const)
    if (group !== undefined && value[field] !== undefined) refuse(field, "none in a task with roles");
  if (group !== undefined && group.seats[group.seat]?.workers !== workers)
    refuse("workers", "as many as its seat has");
  if (site >= providers) refuse("site", `a site below ${providers}`);
});
export type TaskSpec = z.output<typeof taskSpecSchema>;

/**
 * The unencrypted task details that a node needs before the order is placed. If the decrypted spec differs, the node ends
 * the lease.
 */
export const envelopeSchema = z.object({
  ...plaintextFields,
  /** The number of workers that this node runs. */
  workers: count(MAX_WORKERS).min(1),
  /** Maximum size of the output of each worker, in bytes. */
  outputBytes: count(2 ** 50).min(1),
  /** True if the image needs the spec's registry login, so the node can pull it only after the order is placed. */
  isPrivate: z.literal(true).optional(),
});
export type Envelope = z.output<typeof envelopeSchema>;

/** A spec's canonical bytes (RFC 8785). */
export function encodeSpec(spec: TaskSpec): Uint8Array {
  return canonicalJson(spec);
}

/** `specDigest = sha256(salt || canonical spec)`. */
export function specDigest(spec: TaskSpec): Digest {
  return saltedDigest(spec.salt, encodeSpec(spec));
}

/** Extracts the unencrypted subset of a spec that nodes see before the order is placed. */
export function envelopeOf(spec: TaskSpec): Envelope {
  const open = Object.entries(spec).filter(
    ([name, value]) => Object.hasOwn(plaintextFields, name) && value !== undefined,
  );
  return {
    ...(Object.fromEntries(open) as Pick<TaskSpec, keyof typeof plaintextFields>),
    workers: workersOfSite(spec),
    outputBytes: spec.output.maxBytes,
    ...(spec.login === undefined ? {} : { isPrivate: true }),
  };
}

/** Returns the size of the inputs of all workers of a lease, in bytes. */
export function leaseInputBytes({
  inputBytes,
  shareBytes = 0,
  workers,
}: Pick<Envelope, "inputBytes" | "shareBytes" | "workers">): number {
  return inputBytes + (workers - 1) * shareBytes;
}

/** Returns the minimum number of workers of a task. */
export function fewestOf({
  workers,
  minWorkers = workers,
}: Pick<Envelope, "workers" | "minWorkers">): number {
  return Math.min(workers, minWorkers);
}

/** Returns the time from SIGTERM to SIGKILL, in seconds. */
export const graceOf = ({ grace, longGrace }: Pick<TaskSpec, "grace" | "longGrace">): number =>
  longGrace ?? grace;

/** Returns the time from SIGTERM to SIGKILL for a command that is still writing its save, in seconds. */
export const saveLimitOf = ({ longGrace = 0 }: Pick<TaskSpec, "longGrace">): number =>
  HAND_OVER_SECONDS + longGrace;

/**
 * Returns the extra lease time for a long grace period, in seconds. It counts twice: once to save a checkpoint, and once
 * to copy it.
 */
export const savingSeconds = ({ longGrace = 0 }: Pick<TaskSpec, "longGrace">): number => 2 * longGrace;

/** Returns the maximum time that a node may take from SIGTERM to delivering the result, in seconds. */
export const handOverSeconds = (spec: Pick<TaskSpec, "longGrace">): number =>
  HAND_OVER_SECONDS + savingSeconds(spec);

/**
 * Returns how long a lease may go on after its command, in seconds: to keep the machine, or to pay for a shared GPU until a job
 * that has only just started on it is done.
 */
export const standbySecondsOf = ({
  duration,
  keep,
  perGpu,
}: Pick<TaskSpec, "duration" | "keep" | "perGpu">): number => keep ?? (perGpu === undefined ? 0 : duration);

/** Maximum duration of a task's leases, in seconds: the order's `duration`. */
export function leaseSeconds(spec: Pick<TaskSpec, "duration" | "keep" | "perGpu" | "longGrace">): number {
  return spec.duration + standbySecondsOf(spec) + handOverSeconds(spec);
}

/** Parses a spec and verifies it against the order's digest. Unknown fields have no effect. */
export function decodeSpec(bytes: Uint8Array, expected: Digest): TaskSpec {
  if (bytes.length > MAX_SPEC_BYTES)
    throw invalidSpecError(`it has ${bytes.length} bytes, at most ${MAX_SPEC_BYTES} are allowed`);
  const json = parseJson(bytes, "spec");
  const parsed = taskSpecSchema.safeParse(json);
  if (!parsed.success) {
    const issue = parsed.error.issues[0];
    throw invalidSpecError(`${issue?.path.join(".") || "root"}: ${issue?.message}`);
  }
  const spec = parsed.data;
  if (bytesToHex(canonicalJson(json)) !== bytesToHex(bytes))
    throw invalidSpecError("it is not canonical JSON");
  const got = saltedDigest(spec.salt, bytes);
  if (got !== expected)
    throw new DekuperError("BLOB_CORRUPT", "The spec's digest differs from the order's.", {
      details: { got, expected },
    });
  return spec;
}

function invalidSpecError(why: string): DekuperError {
  return new DekuperError("MESSAGE_INVALID", `The task's spec is not valid: ${why}.`);
}

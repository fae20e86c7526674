/**
 * Feature negotiation between Dekuper versions. Peers ignore fields that they do not know, so an older node could silently
 * run a newer task incorrectly. To prevent that, a task lists the features that it needs, and a node that lacks one
 * declines it.
 */

import { z } from "zod";
import { DekuperError } from "../base/errors.ts";
import type { Message } from "../base/message.ts";

/**
 * Every protocol feature added since Dekuper 0.1.0, with its description for error messages. Clients, daemons, agents and
 * mesh relays advertise their features to each other. A feature's name and meaning never change.
 */
export const featureWords = {
  /** Adds `start.output`, which restores saved files to their original paths in the working folder and /output. */
  restore: "restoring saved files",
  /** Adds `start.secrets`, the variables whose values the agent masks in the log. */
  "mask-secrets": "masking secrets in logs",
  /** Adds the fields `stop.why` and `status.ended`. */
  "end-reason": "recording why a run ended",
  /** Adds the field `status.previousCheckpoint`. */
  "previous-checkpoint": "keeping the checkpoint before the last",
  /** Adds the `extend` channel and the field `status.extendedSeconds`. */
  extend: "extending a run",
  /** `cuda` adds the spec field `resources.cuda`, and `rdma` adds `resources.interconnect`. */
  cuda: "choosing machines by their CUDA version",
  rdma: "RDMA between workers",
  /** Adds the channels in `volumeChannels`, the field `start.volumes` and the spec field `mounts`. */
  volumes: "volumes",
  /** Adds `parents` and `from.keys` to the volumes in `start` and `rerun` requests, and the field `reuse.isStart`. */
  saves: "merging the saves of a volume",
  /** Adds warm pods: the spec field `keep`, the `rerun` channel, `status.round` and `status.keepsUntil`. */
  keep: "keeping a machine",
  /** Adds the spec field `remoteInputs[].select`. */
  "hub-paths": "parts of a repository of Hugging Face",
  /** Commands can import `dekuper.torch`. */
  torch: "dekuper.torch",
  /**
   * Each `dekuper.torch` process syncs and saves its own shard, using protocol 2 between providers and folders as
   * checkpoints.
   */
  "torch-shards": "the dekuper.torch of release 0.3",
  /** Adds the `pause` channel, the field `status.pause`, and chunk server tickets (`parts`) for checkpoints. */
  move: "moving a run",
  /** Adds the spec field `bucketHost`, the `grant` and `pull` channels, and the field `status.bucket`. */
  bucket: "checkpoints in a bucket",
  /** Adds the spec field `ownShards`. All workers' files in a checkpoint come from the same save. */
  shards: "workers with only their own shards",
  /** Adds the spec field `longGrace`. */
  "long-grace": "a grace period of more than two minutes",
  /** Adds the spec field `restartCommand`. */
  "on-restart": "arguments for a restart",
  /** Adds the spec field `shareBytes`, a `rank` on entries of the input index, and the field `reuse.rank`. */
  split: "inputs that are split among the workers",
  /** Adds the spec field `remoteInputs[].split`, and the field `prepare.site`. */
  "split-downloads": "splitting a bucket or a Hugging Face repository among the workers",
  /** Adds the spec field `inputFiles`. The agent's memory scales with the task's memory. */
  "many-files": "inputs of more than 250,000 files",
  /**
   * Allows more than `BUCKET_SLOTS` presigned URLs per `grant`, multi-chunk manifests, and saved files limited only by
   * disk space.
   */
  "large-checkpoints": "checkpoints of more than 512 GiB",
  /** The agent saves and restores what commands write into their home and temporary folders. */
  "private-files": "restoring the home and temporary folders",
  /** The agent waits for its pod's network policy, and reports its GPUs for comparison with the order. */
  "pod-checks": "checking a pod's network policy and GPUs before it starts",
  /** The agent observes what a kept machine's setup reads, and repeats it after a change. */
  "setup-inputs": "observing the inputs of a setup",
  /** Commands can start a batch script with `dekuper-sbatch`. */
  slurm: "Slurm scripts",
  /** A batch script gets `$SCRATCH` and `$WORK`, and its `srun` ignores all options that concern only the scheduler. */
  "slurm-site": "the folders and scheduler options of a Slurm cluster",
  /** Adds the spec field `output.exclude`. */
  exclude: "excluding paths from the output",
  /** Adds the fields `prepare.hubLinks` and `wantsHubLinks`. */
  "hub-links": "private Hugging Face inputs without your token",
  /** Adds the spec field `inherits`, and `runInputs` whose `to` is `INHERITED_FOLDER`. */
  inherit: "starting with the files of an earlier run",
  /** Adds the spec fields `sharedFolders` and `sharedPaths`, and the `paths` channel. */
  "shared-folders": "a lab's shared folders",
  /** Adds the spec field `signal`. */
  signal: "choosing the signal that ends a command",
  /** In a lab, a task whose `network` names `LOCAL_MARKET.host` reaches the founder's server and the endorsed nodes. */
  "lab-access": "managed runs in a lab",
  /** Adds the spec field `group`, the `members` channel, and the end reasons `lead-ended` and `lead-lost`. */
  roles: "tasks with roles",
} as const;
export type Feature = keyof typeof featureWords;

/** The features that this Dekuper version supports. */
export const FEATURES = Object.keys(featureWords) as readonly Feature[];

/** A list of feature names. A newer peer may include names that this version does not know. */
export const featuresSchema = z.array(z.string().regex(/^[a-z][a-z0-9-]{0,39}$/)).max(128);

/** Returns the required features that a peer lacks. A peer that advertises none runs Dekuper 0.1.0. */
export function missingFeatures(needs: readonly string[] = [], has: readonly string[] = []): string[] {
  return needs.filter((feature) => !has.includes(feature));
}

/** Describes features for people, such as `restoring saved files`. */
export function describeFeatures(features: readonly string[]): string {
  const words = features.map((name) =>
    Object.hasOwn(featureWords, name) ? featureWords[name as Feature] : name,
  );
  return new Intl.ListFormat("en").format(words);
}

const OUTDATED_PROVIDER_HINT = "Choose another provider, or ask this one to upgrade Dekuper.";

const requiredFeaturesSchema = z.object({ envelope: z.object({ needs: featuresSchema }) });

/** Returns the features that a request's task needs, even if this version cannot parse the rest of the request. */
export function featuresNeededBy(request: unknown): readonly string[] {
  return requiredFeaturesSchema.safeParse(request).data?.envelope.needs ?? [];
}

/** Makes the error for a provider's program that is too old for a task. */
export function lacksFeatures(
  program: "node" | "pod agent" | "mesh relay",
  features: readonly string[],
  hint: Message = OUTDATED_PROVIDER_HINT,
): DekuperError {
  return new DekuperError(
    "VERSION_UNSUPPORTED",
    `The provider must upgrade: its ${program} does not support ${describeFeatures(features)}.`,
    { details: { upgrade: "provider", features: features.join(" ") }, hint },
  );
}

/** Makes the error for a request that only a newer node can serve. `what` completes "its node cannot ...". */
export function nodeTooOld(what: string): DekuperError {
  return new DekuperError("VERSION_UNSUPPORTED", `The provider must upgrade: its node cannot ${what}.`, {
    details: { upgrade: "provider" },
    hint: OUTDATED_PROVIDER_HINT,
  });
}

/** Creates the error for a message or file that needs a newer Dekuper version. `what` is the subject of the sentence. */
export function newerThanThis(what: string): DekuperError {
  return new DekuperError("VERSION_UNSUPPORTED", `${what} is of a newer release: upgrade Dekuper here.`, {
    details: { upgrade: "this" },
    hint: "Install the newest release of Dekuper, and try again.",
  });
}

/** Tells whether a peer advertises features that this Dekuper version does not know. */
export function isNewerRelease(features: readonly string[] | undefined): boolean {
  return missingFeatures(features, FEATURES).length > 0;
}

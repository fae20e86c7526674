/**
 * The client's model of a run. A run has one site per provider, and each site is held by one lease at a time. Replacing a
 * provider takes a new order on the chain, so a run can span several task ids. It is always identified by the first one,
 * and the client's record ties the others to it.
 */

import {
  type AttemptTime,
  type Digest,
  type JobRef,
  jobRefOf,
  type LeaseRef,
  type Member,
  type Order,
  type Reached,
  type RunStatus,
  type SealedTree,
  type TaskSpec,
  workersOfSite,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { ProviderChoice } from "./provider-choice.ts";
import type { ResourceFit, Sizing } from "./sizing.ts";
import type { LeaseVolumes } from "./volume-keys.ts";

/** Digests of a run's input files, so that a later run can tell which files have changed. */
export interface InputDigests {
  readonly digests: readonly (readonly [path: string, digest: string])[];
  /** False if the run has more files than these. */
  readonly isComplete: boolean;
}

/** A lease on the chain, and the node that holds it. `job` is set for a run that has followed others on the lease. */
export interface NodeLeaseRef extends JobRef {
  readonly node: Address;
}

/** Identifies a run and its leases. Together with the spending key, this is enough to watch, stop or fetch the run. */
export interface RunRef {
  /** The task id of the run's first order. A job that took over a machine has an id of its own, which is not on the chain. */
  readonly taskId: Hex;
  /** One lease per provider, indexed by site. Each has the same number of workers, with consecutive ranks. */
  readonly leases: readonly NodeLeaseRef[];
}

/** A node's latest report of a lease's attempts. `at` is the Unix time of the report. */
export interface LeaseProgress {
  readonly attempts: readonly AttemptTime[];
  readonly at: number;
  /** True if the commands were told to save, but did not exit within their grace period. */
  readonly wasKilled?: boolean | undefined;
}

/** A lease that has been replaced by another at its site. */
export interface FormerLease extends NodeLeaseRef {
  readonly site: number;
  readonly provider: string;
  /** True if the run moved away from this provider, and false if the provider was lost. */
  readonly isMoved: boolean;
  readonly progress?: LeaseProgress | undefined;
}

/** A lease that this client ordered. */
export interface OrderedLease extends NodeLeaseRef {
  /** The provider's name. */
  readonly provider: string;
  /** Token base units per hour. */
  readonly ratePerHour: bigint;
  /** Number of workers at this provider. */
  readonly workers: number;
  /** The command's time limit in seconds. It is shorter than the run's if this lease replaced a lost one. */
  readonly duration: number;
  /** Digest of the encrypted spec, under which the node stores it. */
  readonly sealedSpec: Digest;
  /** Digest of the checkpoint that the workers resume from. */
  readonly checkpoint?: Digest | undefined;
  /** Digest of the saved output whose files are restored for the workers. */
  readonly output?: Digest | undefined;
  /** The state to restore instead if the workers fail with `checkpoint` and `output`. */
  readonly fallback?: Pick<OrderedLease, "checkpoint" | "output"> | undefined;
  /** The run's progress when `checkpoint` and `output` were saved. */
  readonly reached?: Reached | undefined;
  /** Encrypted size of the checkpoint, output and volumes to restore, in bytes. */
  readonly restoredBytes?: number | undefined;
  readonly volumes?: LeaseVolumes | undefined;
  /** Merkle root of the inputs on this node, if the run has a project. */
  readonly inputs?: Digest | undefined;
  /** @internal See older-formats/save-format.ts. */
  readonly hasFirstFormatSaves?: boolean | undefined;
  /** The resources that the provider offered each worker. Set only for tasks with GPUs. */
  readonly fit?: ResourceFit | undefined;
  /** @internal Each worker's GPUs, as in `FoundOffer`. Records of earlier releases lack it. */
  readonly gpu?: string | undefined;
  /** The deadline for mining the order, as a Unix time. If the task is not on the chain by then, the order has failed. */
  readonly orderBefore: number;
  /** Set once the lease has ended and is due to be replaced by another provider. */
  readonly progress?: LeaseProgress | undefined;
}

/** A client's record of its own run, saved before an order is sent. */
export interface Run extends RunRef {
  readonly leases: readonly OrderedLease[];
  /** Ids of all tasks that were ordered for the run: the first one, and one for each provider that was replaced. */
  readonly orders: readonly Hex[];
  /** The leases that have been replaced, oldest first. */
  readonly former?: readonly FormerLease[] | undefined;
  readonly consumer: Address;
  /** The run's first order, which `spec` belongs to. */
  readonly order: Order;
  readonly spec: TaskSpec;
  /** Which values in `spec` were chosen automatically to fit the first providers' machines. */
  readonly sizing?: Sizing | undefined;
  /** The inputs' Merkle root and content digest. The same files have the same content digest in every task. */
  readonly inputs?: (Pick<SealedTree, "root" | "content"> & { readonly files?: InputDigests }) | undefined;
  /** Names of the variables that nodes mask in the log. */
  readonly secrets?: readonly string[] | undefined;
  /** Which providers the run may use. This also applies to replacements. */
  readonly choice?: ProviderChoice | undefined;
  /** Set if the run reuses a kept machine: see `rerun`. `spec` and `inputs` then describe this run, not the machine's first. */
  readonly round?: number | undefined;
  /**
   * Set if the run started on another run's machine, even if it has moved since. Holds that lease's task id, the run's
   * start time, the extensions that the lease already had, and the run's job number, unless the machine was a kept one.
   */
  readonly rerun?:
    | { readonly taskId: Hex; readonly at: number; readonly extendedSeconds: number; readonly job?: number }
    | undefined;
  /**
   * @internal Set if the node held the machine when the run ended, at the Unix time `at`. Once another job has taken it, that job
   * pays from then on. If none does, the machine is released and this is removed.
   */
  readonly handOver?: { readonly at: number; readonly isTaken?: boolean } | undefined;
  /** The digest of `spec` as it was sent. Set if the secrets in the stored `spec` are concealed. */
  readonly specDigest?: Digest | undefined;
  /** The task's `budget`, or else the maximum that the user was shown, in token base units. */
  readonly budget?: bigint | undefined;
}

/** A run reference, plus the fields of the local record if this machine has one. */
export type KnownRun = RunRef & Partial<Omit<Run, keyof RunRef>>;

/** Returns the task id of the lease on which a run began. */
export const firstOrderOf = ({ taskId, rerun }: Pick<KnownRun, "taskId" | "rerun">): Hex =>
  rerun?.job === undefined ? taskId : rerun.taskId;

/** Tells whether this client ordered the run, and so has its full record. */
export const isOwnRun = (run: KnownRun): run is Run => run.orders !== undefined;

/** Returns the choice by which to judge a run's nodes. Another machine's run may have admitted anyone, so only blocks count. */
export const trustChoiceOf = (run: Pick<KnownRun, "choice" | "spec">): ProviderChoice | undefined =>
  run.spec === undefined ? { trust: "anyone" } : run.choice;

/** Returns a string that identifies a lease, for map keys and comparisons. */
export const leaseKey = ({ taskId, index }: LeaseRef): string => `${taskId}/${index}`;

/** Where a client keeps its runs: a folder, or a browser's storage. */
export interface RunStore {
  /** Writes a run, and replaces an earlier record of it. */
  save(run: Run): Promise<void>;
  load(taskId: Hex): Promise<Run | undefined>;
  all(): Promise<Run[]>;
}

/** Returns a run's total number of workers, across all providers. */
export function totalWorkersOf({ leases }: Pick<Run, "leases">): number {
  return leases.reduce((sum, { workers }) => sum + workers, 0);
}

/** Maps a worker's global rank to its lease and its rank within that lease. `workers` is the run's total number of workers. */
export function locateWorker(
  { leases }: Pick<RunRef, "leases">,
  rank: number,
  workers: number,
): NodeLeaseRef & { readonly rank: number } {
  const each = workersOfSite({ workers, providers: leases.length });
  const lease = leases[Math.floor(rank / each)];
  if (lease === undefined) throw new RangeError(`The run has no worker-${rank}.`);
  return { ...jobRefOf(lease), node: lease.node, rank: rank % each };
}

/** Returns all leases that a site has had, the oldest first. */
export function leaseHistoryAt(
  { leases, former = [] }: RunRef & Pick<Run, "former">,
  site: number,
): (NodeLeaseRef & Partial<FormerLease>)[] {
  return [...former.filter((lease) => lease.site === site), ...leases.slice(site, site + 1)];
}

/** Records the attempts of a site's lease, in case its node never responds again. `atMs` is when the node reported `status`. */
export function withProgress(
  run: Run,
  site: number,
  status: RunStatus | undefined,
  atMs: number = Date.now(),
): Run {
  const { attempts, pause } = status ?? {};
  if (attempts === undefined) return run;
  const progress = { attempts, at: Math.floor(atMs / 1000), ...(pause?.wasKilled && { wasKilled: true }) };
  return { ...run, leases: run.leases.map((lease, at) => (at === site ? { ...lease, progress } : lease)) };
}

/** Returns the list of peers to send to the node at `site`: all other providers of the run. */
export function peersOfSite({ leases }: Pick<RunRef, "leases">, site: number): Member[] {
  return leases
    .map(({ node, taskId, index }, at) => ({ site: at, node, taskId, index }))
    .filter((member) => member.site !== site);
}

/** Formats the names of a run's providers, such as `gpu.farm and Halle 4`. */
export function formatProviderNames({
  leases,
}: {
  readonly leases: readonly { readonly provider: string }[];
}): string {
  const names = [...new Set(leases.map(({ provider }) => provider))];
  return new Intl.ListFormat("en").format(names);
}

/** Returns the current lease of a site. Throws a `RangeError` if the run has no such site. */
export function leaseAt<Lease>({ leases }: { readonly leases: readonly Lease[] }, site: number): Lease {
  const lease = leases[site];
  if (lease === undefined) throw new RangeError(`The run has no site ${site}.`);
  return lease;
}

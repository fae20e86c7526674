import {
  type AttemptTime,
  type Digest,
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
import type { Fit, Sizing } from "./sizing.ts";
import type { LeaseVolumes } from "./volume-keys.ts";

/** The contents of a run's input files, so that a later run can tell which have changed. */
export interface InputDigests {
  readonly digests: readonly (readonly [path: string, digest: string])[];
  /** False if the run has more files than these. */
  readonly isComplete: boolean;
}

/** A lease on the chain, and the node that holds it. */
export interface LeaseAt extends LeaseRef {
  readonly node: Address;
}

/** Identifies a run and its leases. Together with the spending key, this is enough to watch, stop or fetch the run. */
export interface RunRef {
  /** Of the first order. */
  readonly taskId: Hex;
  /** One for each provider, by site. Each has the same number of workers, with consecutive ranks. */
  readonly leases: readonly LeaseAt[];
}

/** What a node last said about a lease's attempts, and when. Unix time. */
export interface LeaseProgress {
  readonly attempts: readonly AttemptTime[];
  readonly at: number;
  /** True if the commands were told to save, and had not ended after their grace. */
  readonly wasKilled?: boolean | undefined;
}

/** A lease whose site another one has taken. */
export interface FormerLease extends LeaseAt {
  readonly site: number;
  readonly provider: string;
  /** False if it was lost. */
  readonly isMoved: boolean;
  readonly progress?: LeaseProgress | undefined;
}

/** A lease that this client ordered. */
export interface OrderedLease extends LeaseAt {
  /** The provider's name. */
  readonly provider: string;
  /** Token base units per hour. */
  readonly ratePerHour: bigint;
  /** Number of workers at this provider. */
  readonly workers: number;
  /** The command's time limit, seconds: less than the run's if the lease replaced a lost one. */
  readonly duration: number;
  /** Name of the sealed spec on the node. */
  readonly sealedSpec: Digest;
  /** Name of the checkpoint from which the workers continue. */
  readonly checkpoint?: Digest | undefined;
  /** Name of the output whose files the workers find again. */
  readonly output?: Digest | undefined;
  /** What the workers get instead if they fail with these. */
  readonly fallback?: Pick<OrderedLease, "checkpoint" | "output"> | undefined;
  /** How far the run had come when it saved these. */
  readonly reached?: Reached | undefined;
  /** Sealed bytes of both, and of its volumes. */
  readonly restoredBytes?: number | undefined;
  readonly volumes?: LeaseVolumes | undefined;
  /** Root of the inputs' tree at this node, if the run has a project. */
  readonly inputs?: Digest | undefined;
  /** What the node could do when it was hired. Missing if it or the client ran release 0.1.0. */
  readonly features?: readonly string[] | undefined;
  /** What its provider offered each worker of a task with GPUs. */
  readonly fit?: Fit | undefined;
  /** Unix time until which the order can be mined. If the chain has no task by then, the order failed. */
  readonly orderBefore: number;
  /** Set when it has ended, and another provider is to take its site. */
  readonly progress?: LeaseProgress | undefined;
}

/** A client's record of its own run, saved before an order is sent. */
export interface Run extends RunRef {
  readonly leases: readonly OrderedLease[];
  /** Ids of all tasks that were ordered for the run: the first one, and one for each provider that was replaced. */
  readonly orders: readonly Hex[];
  /** The oldest first. */
  readonly former?: readonly FormerLease[] | undefined;
  readonly consumer: Address;
  /** The first order, and its spec. */
  readonly order: Order;
  readonly spec: TaskSpec;
  /** What of `spec` has followed the first providers' machines. */
  readonly sizing?: Sizing | undefined;
  /** Root of the inputs' tree, and a digest of their content: the same files give the same digest in every task. */
  readonly inputs?: (Pick<SealedTree, "root" | "content"> & { readonly files?: InputDigests }) | undefined;
  /** Names of the variables that nodes mask in the log. */
  readonly secrets?: readonly string[] | undefined;
  /** Which providers the run may have. It holds for replacements too. */
  readonly choice?: ProviderChoice | undefined;
  /** Set from the second run on a kept machine on: see `rerun`. `spec` and `inputs` are then those of that run. */
  readonly round?: number | undefined;
  /** Set for such a run too, also after it has moved: its lease's task, and that lease's time before it. */
  readonly rerun?:
    | { readonly taskId: Hex; readonly at: number; readonly extendedSeconds: number }
    | undefined;
  /** The digest of `spec` as it was sent, if the secrets in `spec` are concealed. */
  readonly specDigest?: Digest | undefined;
  /** The task's `budget`, in token base units. */
  readonly budget?: bigint | undefined;
}

/** A run, with what this machine's record says about it, if there is one. */
export type KnownRun = RunRef & Partial<Omit<Run, keyof RunRef>>;

/** Tells whether this client has ordered a run. */
export const isOwn = (run: KnownRun): run is Run => run.orders !== undefined;

/** Names a lease, for maps and comparisons. */
export const leaseKey = ({ taskId, index }: LeaseRef): string => `${taskId}/${index}`;

/** Where a client keeps its runs: a folder, or a browser's storage. */
export interface RunStore {
  /** Writes a run, and replaces an earlier record of it. */
  save(run: Run): Promise<void>;
  load(taskId: Hex): Promise<Run | undefined>;
  all(): Promise<Run[]>;
}

/** Returns the number of a run's workers at all providers. */
export function workersOf({ leases }: Pick<Run, "leases">): number {
  return leases.reduce((sum, { workers }) => sum + workers, 0);
}

/** Returns the lease of a worker, and its rank there. `workers`: number of the run's workers. */
export function placeOf(
  { leases }: Pick<RunRef, "leases">,
  rank: number,
  workers: number,
): LeaseAt & { readonly rank: number } {
  const each = workersOfSite({ workers, providers: leases.length });
  const lease = leases[Math.floor(rank / each)];
  if (lease === undefined) throw new RangeError(`The run has no worker-${rank}.`);
  const { taskId, index, node } = lease;
  return { taskId, index, node, rank: rank % each };
}

/** Returns all leases that a site has had, the oldest first. */
export function leasesAt(
  { leases, former = [] }: RunRef & Pick<Run, "former">,
  site: number,
): (LeaseAt & Partial<FormerLease>)[] {
  return [...former.filter((lease) => lease.site === site), ...leases.slice(site, site + 1)];
}

/** Notes the attempts of a site's lease, because its node may never answer again. `atMs`: when it gave the status. */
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

/** Returns the other providers of a run, as the node at `site` must know them. */
export function membersFor({ leases }: Pick<RunRef, "leases">, site: number): Member[] {
  return leases
    .map(({ node, taskId, index }, at) => ({ site: at, node, taskId, index }))
    .filter((member) => member.site !== site);
}

/** Names the providers of a run, such as `gpu.farm and Halle 4`. */
export function providersOf({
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

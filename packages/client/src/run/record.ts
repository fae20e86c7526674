/**
 * Defines the run record, which is the client's persistent state for one run.
 *
 * It holds the submitted task, the leases, the user's requests and the failed steps. Orders and requests are written to it
 * before they are sent, so another supervisor can continue after a crash without paying twice. See
 * docs/internals/supervisor.md.
 */

import type { Digest, EndReason, Inventory, LeaseRef, Outcome, Reached, TaskSpec } from "@dekuper/protocol";
import { DekuperError } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { SnapshotCopy } from "../lease/watch/copies.ts";
import type { Condition } from "../model/conditions.ts";
import type { EndKind } from "../model/ends.ts";
import type { AnsweredExposure, Holder } from "../model/exposure.ts";
import type { GroupSubmission } from "../model/group-submission.ts";
import type { Incident } from "../model/incidents.ts";
import type { LeaseVerdict } from "../model/lease-outcome.ts";
import type { WrittenTask } from "../model/provenance.ts";
import {
  type KnownRun,
  leaseKey,
  type NodeLeaseRef,
  type OrderedLease,
  type Run,
  type RunRef,
} from "../model/run.ts";
import type { BriefRestart } from "../model/steps.ts";
import type { StoredError } from "../model/stored-error.ts";
import type { ClientSettings } from "../task/client-settings.ts";
import type { PreparedTask } from "../task/task.ts";
import type { TrialValues } from "../task/trials.ts";

/**
 * The stage of a run's lifecycle. `hiring` means that the run is being launched, and `warm` that it has ended but its
 * machine is kept for the next run. See the diagram in docs/concepts/runs.md.
 *
 * @example
 * const { phase } = await run.overview();
 * if (phase === "waiting") console.log("All providers are busy.");
 */
export type Phase =
  "waiting" | "hiring" | "running" | "moving" | "replacing" | "stopping" | "delivering" | "warm" | "ended";

/** Token base units, as decimal text. */
export type Amount = string;

/** A run as it was ordered. Its budget is the record's. */
export type RecordedRun = Omit<Run, "budget">;

/** A task as it was submitted. It is enough to order the task again, without its file. */
export interface StoredTask
  extends ClientSettings,
    Pick<PreparedTask, "prepaid" | "sizing" | "secrets" | "sources" | "hubLogin" | "inheritance"> {
  readonly spec: TaskSpec;
  readonly rateCap?: Amount | undefined;
  readonly project?: { readonly name: string; readonly isCached: boolean } | undefined;
  /** The first few paths that were excluded from the inputs, kept to help explain a missing file. */
  readonly leftOut?: readonly string[] | undefined;
  /** The id of the host's copy of the inputs. The trials of a sweep share one copy. */
  readonly inputs?: Hex | undefined;
  /** @internal How the task was written, for the record of what ran. */
  readonly written?: WrittenTask | undefined;
}

/** Where a run comes from. */
export interface Origin {
  /** Absolute path of the task file. It is for messages, and is not read again. */
  readonly file?: string | undefined;
  /** Runs with the same `project` share kept machines and saved work. For a task file, this is the file's folder. */
  readonly project?: string | undefined;
  /** The root of the repository, whose tasks share kept machines too. */
  readonly root?: string | undefined;
  /** @internal Digests of what identifies the repository: its remote, its path and its inode. A clone shares at least one. */
  readonly repository?: readonly string[] | undefined;
  /** @internal The name that the run gets unless the user chooses one. Such a name belongs to the project: see `projects.ts`. */
  readonly derivedName?: string | undefined;
  /** The command line that repeats the run in `startedIn`, with its flags but without the values of `--env`. */
  readonly again?: string | undefined;
  /** The user's working directory when the run was submitted. */
  readonly startedIn?: string | undefined;
  /** The id of the draft in the web app. */
  readonly draft?: Hex | undefined;
}

export interface Trial {
  /** The id of its group's record. */
  readonly sweepId: string;
  /** The name of the task that the sweep is based on. */
  readonly sweep: string;
  readonly number: number;
  readonly values: TrialValues;
  /** @internal Set if the group's members are unrelated commands. */
  readonly kind?: "list" | undefined;
  /** @internal A digest of the code and data that this attempt has. */
  readonly code?: string | undefined;
  /** @internal How many of the sweep's trials may run at once. */
  readonly maxParallel?: number | undefined;
  /** @internal Its place among the trials of the submission that launched it, from 1. Default: `number`. */
  readonly position?: number | undefined;
  /** @internal When a later submission kept or followed this run. Listings take it from the group's record. */
  readonly submittedAt?: number | undefined;
  /** @internal True if the group's last submission did not have these values. Listings take it from there too. */
  readonly isDropped?: boolean | undefined;
  /** @internal True if the user asked for this run in place of an earlier result. */
  readonly isRerun?: boolean | undefined;
  /** @internal Set if another machine has launched it. `isStopped` means that the submission's stop flag is set. */
  readonly submission?: (GroupSubmission & { readonly isStopped?: boolean | undefined }) | undefined;
  /** @internal Set if the group is a task with roles, and no sweep. */
  readonly replica?: ReplicaInfo | undefined;
}

/** @internal A run's place in a task with roles. */
export interface ReplicaInfo {
  /** Its host name, such as `trainer` or `rollout-0`. */
  readonly name: string;
  readonly role: string;
  readonly seat: number;
  /** True for the lead and for each role's minimum, which are ordered together. */
  readonly isRequired: boolean;
}

/** What the user agreed to before the first order. */
export interface AgreedTerms {
  /** True if the run waits for a free provider, for as long as that takes. */
  readonly waits?: boolean | undefined;
  /** Without `waits`, the run may still wait until this Unix time, such as for a replaced run to free its machine. */
  readonly waitsUntil?: number | undefined;
  /** The hourly price shown to the user. A waiting run never pays more, and any other run asks before it does. */
  readonly ratePerHour?: Amount | undefined;
  /** The cost shown to the user for a kept machine, covering all its runs, without the margin for a replacement. */
  readonly atMost?: Amount | undefined;
  /** True if the user chose to pay for this run in addition to others of the same name. */
  readonly isAdded?: boolean | undefined;
  /** True to resume from the snapshot that the run in `resumes` saved before a restart. */
  readonly isEarlier?: boolean | undefined;
  /** True to resume from the save before that run's newest. */
  readonly isPrevious?: boolean | undefined;
  /** @internal True if files that a stranger held may be loaded beside the secrets. */
  readonly trustsSaved?: boolean | undefined;
}

/** An order that has been recorded, but is not yet known to be mined or expired. */
export interface PendingOrder {
  readonly kind: "first" | "rerun" | "replace" | "move";
  readonly lease: Pick<OrderedLease, "taskId" | "index" | "job" | "node" | "orderBefore">;
  /** The state of the run to roll back to if the order is never mined. */
  readonly before?: RecordedRun | undefined;
}

/** A site whose lease was given up, or has ended early. */
export interface UnassignedSite {
  readonly kind: EndKind;
  /** Unix time at which the search for another provider ends. */
  readonly until: number;
}

interface BaseRequest {
  readonly id: string;
  /** The Unix time at which a provider or the chain confirmed or refused the request. */
  readonly settledAt?: number | undefined;
  readonly refusal?: StoredError | undefined;
}

export interface StopRequest extends BaseRequest {
  readonly kind: "stop";
  readonly why: EndReason;
  readonly now: boolean;
  /** True if this machine knows the request only from a controller's report. */
  readonly isRelayed?: boolean | undefined;
}

export interface ExtendRequest extends BaseRequest {
  readonly kind: "extend";
  readonly seconds: number;
  /** The run's budget with the extension, if the user has raised it. */
  readonly budget?: Amount | undefined;
  /** The total seconds of all the run's extensions, including this one. Set for a controller, which may lose `ends`, and for a replica, which its lead extends too. */
  readonly upTo?: number | undefined;
  /** The leases' new end times. They are saved before the transaction, so that a retry does not add the time twice. */
  readonly ends?: readonly (LeaseRef & { readonly endsAt: number })[] | undefined;
}

export interface MoveRequest extends BaseRequest {
  readonly kind: "move";
  readonly site: number;
  /** The `leaseKey` of the lease to move away from. */
  readonly from: string;
  readonly to?: Address | undefined;
  /** Admits strangers to this move and, if it succeeds, to the rest of the run. */
  readonly trust?: "anyone" | undefined;
  /** True until the user accepts the new provider's price. Until then, no other process may carry out the request. */
  readonly needsConsent?: boolean | undefined;
}

export type RunRequest = StopRequest | ExtendRequest | MoveRequest;

/** The retry state of a failed step. */
export interface RetryState {
  readonly tries: number;
  /** The Unix time of the next try. Missing if the step will not be retried. */
  readonly againAt?: number | undefined;
  readonly error: StoredError;
  /** The Unix time of the first failure. */
  readonly since?: number | undefined;
  /** Set once the user should hear of the failure. */
  readonly condition?: Condition | undefined;
}

export interface RunLogEntry {
  /** Unix time. */
  readonly at: number;
  readonly message: string;
}

/** How a run has ended. */
export interface RunEnd {
  readonly kind: EndKind;
  /** A message to show to the user. */
  readonly words: string;
  /** The Unix time at which the client learned that the run had ended. */
  readonly at: number;
  /** @internal How long the setup and the command ran, if one provider saw all of it. The chain knows only the billed time. */
  readonly seconds?: number | undefined;
  /** Set if a provider has signed a result. */
  readonly outcome?: Outcome | undefined;
  readonly ended?: EndReason | undefined;
  /** The Unix time until which to keep asking an unresponsive provider for a result that it may have. */
  readonly askUntil?: number | undefined;
  /** How far the run got. A run that resumes from it uses this if the provider is gone. */
  readonly reached?: Reached | undefined;
  /** @internal Set if the last attempt was a restart or a resume, and ended before it showed that it could load its save. */
  readonly briefRestart?: BriefRestart | undefined;
  /** The incidents of the result, once it is downloaded. */
  readonly incidents?: readonly Incident[] | undefined;
  /** Why nothing was ordered. */
  readonly error?: StoredError | undefined;
}

/** The task that supervises a managed run. Times are Unix times. */
export interface Controller {
  /** The name of the run's allowance, and of the controller's order. */
  readonly allowance: string;
  /** The number of runs that the controller supervises. */
  readonly runs: number;
  /** The controller's lease, which is saved before its order is sent. */
  readonly lease?: (NodeLeaseRef & Partial<Pick<OrderedLease, "orderBefore">>) | undefined;
  /** When the run stops waiting for its first provider. */
  readonly waitsUntil?: number | undefined;
  /** The seconds at the end of the controller's lease that the budget pays for: see `overtime.ts`. */
  readonly overtimeSeconds?: number | undefined;
  /** The output limit of the controller's task. Only the machine that launched it records this. */
  readonly maxOutputBytes?: number | undefined;
  /** True in the controller's own copy of the record. */
  readonly isHere?: boolean | undefined;
  /** When the controller wrote the last report merged into this record, in milliseconds by its own clock. */
  readonly toldAt?: number | undefined;
  /** The nodes to ask whether the controller's provider is gone. */
  readonly witnesses?: readonly Address[] | undefined;
  /** When the controller's lease ended, if it ended before the run. */
  readonly goneAt?: number | undefined;
  /** True once this machine has downloaded the copies that the controller held when it ended. */
  readonly isInherited?: boolean | undefined;
  /** True once the controller's unused prepayment has been moved from a replaced key to the current one. */
  readonly isForwarded?: boolean | undefined;
}

/** A lease whose provider has not confirmed the deletion of a run. */
export interface LeaseToDelete extends Omit<NodeLeaseRef, "job"> {
  /** The key that ordered the lease. */
  readonly consumer: Address;
  readonly provider?: string | undefined;
  /** The run's number on the lease, if this machine knows it. */
  readonly round?: number | undefined;
  /** Why the last request did not settle it. */
  readonly reason?: string | undefined;
}

export interface RetainedCurve {
  readonly name: string;
  /** True for a metric of the log that is shown only on request. */
  readonly isOptional?: boolean | undefined;
  /** Each step with its value, which is text because JSON has no NaN. */
  readonly points: readonly (readonly [number, string])[];
}

/** Marks a record as the tombstone of a deleted run: see `deletion/tombstone.ts`. Times are Unix times. */
export interface Deletion {
  /** The `id` of the run's overview. */
  readonly runId: string;
  readonly at: number;
  /** The project in which its name has meant it. */
  readonly origin?: Origin | undefined;
  /** The name and the id of the group that the run was a member of. */
  readonly group?: string | undefined;
  readonly groupId?: string | undefined;
  /** True if it was a job whose line had been removed from its list, so that its end is no part of the list's. */
  readonly isDropped?: boolean | undefined;
  /** The run that it resumed, which links the runs before it to those after it. */
  readonly resumes?: Hex | undefined;
  /** Its curves, for as long as a run that is not deleted continues them. */
  readonly curves?: readonly RetainedCurve[] | undefined;
  readonly leases: readonly LeaseToDelete[];
  readonly askedAt?: number | undefined;
  /** @internal The run's lease with its named volumes, which outlive the run. */
  readonly volumeLease?:
    | Pick<OrderedLease, "taskId" | "index" | "node" | "provider" | "orderBefore" | "volumes">
    | undefined;
}

/** Everything that a client knows about one run. No other run writes to it. Secrets are concealed: see `secrets.ts`. */
export interface RunRecord {
  /** The id of the submitted task. The first order has the same id, unless the run is a trial, or got fewer workers or a kept machine. */
  readonly id: Hex;
  /** Increases with every change to the record. */
  readonly revision: number;
  /** Derived from the other fields by `phaseOf`. */
  readonly phase: Phase;
  /** The address of the key that orders the run. */
  readonly consumer: Address;
  /** If `consumer` is a managed run's allowance, the address of the key that created the allowance. */
  readonly parent?: Address | undefined;
  readonly controller?: Controller | undefined;
  /**
   * Set if a managed run's checkpoints go to a bucket, in folders that are numbered in advance. `until` is the Unix time at which
   * the controller loses access to them, if it has no disk to fall back on.
   */
  readonly managedBucket?: { readonly until?: number | undefined } | undefined;
  /** Set while the record may be missing a controller's orders. Such an order can still be mined until this Unix time. */
  readonly unsureUntil?: number | undefined;
  readonly name: string;
  /** Unix time, milliseconds. */
  readonly createdAt: number;
  readonly origin: Origin;
  readonly trial?: Trial | undefined;
  /** Missing if another machine or an earlier release has ordered the run. */
  readonly task?: StoredTask | undefined;
  /** The values of the run's secrets, encrypted with the spending key. They are deleted when the run is closed. */
  readonly secrets?: Hex | undefined;
  /** @internal The salt of the key to `secrets`, if members of a group share them. Default: `id`. */
  readonly secretsSalt?: Hex | undefined;
  readonly terms?: AgreedTerms | undefined;
  /** The task's `budget`, or else the maximum cost that the user was shown. Read it with `budgetOf`. */
  readonly budget?: { readonly amount: Amount; readonly isDefault?: boolean | undefined } | undefined;
  /** @internal The nodes that could have changed the files which the run has loaded. Releases up to 0.4.0 do not record them. */
  readonly heldBy?: readonly Holder[] | undefined;
  /** @internal The questions and warnings about the run's secrets, oldest first. */
  readonly exposures?: readonly AnsweredExposure[] | undefined;
  /** The record id of the run that this one resumes from, or that run's task id if it has no record. */
  readonly resumes?: Hex | undefined;
  /** The record id of the run whose kept machine this one reuses. `round` is this run's sequence number on the machine. */
  readonly reuses?: Hex | undefined;
  readonly round?: number | undefined;
  /** The run as it was ordered, with its current and former leases. */
  readonly run?: RecordedRun | undefined;
  /** Set instead of `run` if another machine ordered the run, or if it is deleted. `later` lists the orders after the first. */
  readonly foreign?:
    | (RunRef & Pick<Run, "rerun" | "handOver" | "specDigest"> & { readonly later?: readonly Hex[] })
    | undefined;
  readonly pending?: PendingOrder | undefined;
  /** True while a provider is preparing the run. */
  readonly isPreparing?: boolean | undefined;
  /** The sites that need a new provider, keyed by the `leaseKey` of their last lease. */
  readonly vacancies: Readonly<Record<string, UnassignedSite>>;
  /** @internal How each lease went, keyed by its `leaseKey`. Read them with `outcomesOf`. */
  readonly verdicts?: Readonly<Record<string, LeaseVerdict>> | undefined;
  readonly wishes: readonly RunRequest[];
  /** The failed steps, under the keys that `retryKeyOf` returns. */
  readonly retries: Readonly<Record<string, RetryState>>;
  /** What the run has saved, according to its providers. */
  readonly saved?: { readonly hasCheckpoint: boolean; readonly hasFiles: boolean } | undefined;
  /** The supervisor's failing duties. Read them with `conditionsOf`, which adds those of `retries`. */
  readonly conditions?: readonly Condition[] | undefined;
  /** Each site's newest copies outside its provider. Missing if no supervisor has kept track of them. */
  readonly copies?: readonly SnapshotCopy[] | undefined;
  /** The run's decisions and errors, oldest first. */
  readonly log?: readonly RunLogEntry[] | undefined;
  /** The local folder for the run's result. */
  readonly folder?: string | undefined;
  readonly end?: RunEnd | undefined;
  /** True once the result is in `folder` and at the task's `output.to`, and the final checkpoint of a success is safe. */
  readonly isDelivered?: boolean | undefined;
  /** The final checkpoints that the user has saved into a folder, so that this machine needs no copy of its own. */
  readonly exportedCheckpoints?: readonly Digest[] | undefined;
  /** @internal What the run's pod had installed, once its result is downloaded. */
  readonly inventory?: Inventory | undefined;
  /** The Unix time until which the kept machine waits for the next run. */
  readonly warmUntil?: number | undefined;
  /** True when a supervisor has nothing left to do. */
  readonly isClosed?: boolean | undefined;
  readonly deletion?: Deletion | undefined;
}

/** The optional fields that a record is certain to have at each stage of a run's life. The stored form is the same for all. */
interface StageFields {
  /** An order has been saved, and is not yet known to be mined. */
  ordering: { readonly run: RecordedRun; readonly pending: PendingOrder };
  /** This machine has ordered the run, so it knows its leases and its spec. */
  launched: { readonly run: RecordedRun };
  /** The run is delivering, warm or ended. */
  ended: { readonly end: RunEnd };
}

export type RecordAtStage<Stage extends keyof StageFields> = RunRecord & StageFields[Stage];

export function isAtStage<Stage extends keyof StageFields>(
  stage: Stage,
  record: RunRecord | undefined,
): record is RecordAtStage<Stage> {
  const { run, pending, end } = record ?? {};
  return { ordering: run && pending, launched: run, ended: end }[stage] !== undefined;
}

/** Narrows a record's type to the stage that the caller expects. Throws `INTERNAL` if the record is not at that stage. */
export function requireStage<Stage extends keyof StageFields>(
  stage: Stage,
  record: RunRecord | undefined,
): RecordAtStage<Stage> {
  if (isAtStage(stage, record)) return record;
  throw new DekuperError("INTERNAL", `The run's record is not at the stage "${stage}".`, {
    details: { run: record?.id },
  });
}

/** Returns the leases of a run, whichever machine ordered it. Throws `WRONG_STATE` before its first order. */
export function requireOrdered(record: RunRecord): KnownRun {
  const run = runOf(record);
  if (run !== undefined) return run;
  throw new DekuperError("WRONG_STATE", "The run has no provider yet.", { hint: "Nothing was paid." });
}

/** A summary of a record, with enough fields to decide whether to read all of it. */
export interface RecordHead
  extends Pick<
    RunRecord,
    "id" | "consumer" | "parent" | "name" | "createdAt" | "origin" | "round" | "reuses" | "folder"
  > {
  /** The id of the first order for the run's machine. It and `orders` are missing until the run is ordered. */
  readonly taskId?: Hex | undefined;
  readonly orders?: readonly Hex[] | undefined;
  readonly trial?:
    | (Pick<Trial, "sweepId" | "sweep" | "number" | "submission"> & {
        readonly kind: "sweep" | "list" | "roles";
      })
    | undefined;
  readonly controllerOrder?: Hex | undefined;
  /** Set if the run has taken over the machine of another. */
  readonly rerun?: Run["rerun"];
  /** The whole record, if the run is an untouched member. */
  readonly untouched?: RunRecord | undefined;
  readonly endKind?: EndKind | undefined;
  /** True if another machine has launched the run and supervises it. */
  readonly isRemote?: boolean | undefined;
  /** When the run ended, as a Unix time, if the download of its result is failing. */
  readonly unstoredAt?: number | undefined;
  /** The name of the archive of the run's code. */
  readonly archive?: string | undefined;
  /** True if the run, deleted or not, has used a named volume. */
  readonly hasVolumes?: boolean | undefined;
  /** Set for a deleted run. It is pending until all providers have confirmed. */
  readonly deletion?:
    | (Pick<Deletion, "group" | "groupId" | "isDropped"> & { readonly isPending: boolean })
    | undefined;
  /** False while a supervisor or `tidy` still has work to do on the record. */
  readonly isAtRest: boolean;
}

/** Tells whether a run is a member of a group that has not changed since its admission, and so has no stored record yet. */
export const isUntouched = ({ revision, trial, task }: RunRecord): boolean =>
  revision === 0 && trial !== undefined && task !== undefined;

export const runOf = ({ run, foreign }: RunRecord): KnownRun | undefined => run ?? foreign;

/** Tells whether another machine has launched a run and supervises it. A managed run belongs to its controller instead. */
export const isRemote = ({ foreign, controller, deletion }: RunRecord): boolean =>
  foreign !== undefined && controller === undefined && deletion === undefined;

/** Only the download of the machine that launched a run lets providers delete its result, because that machine may still need it. */
export const isLaunchedHere = ({ task, controller }: RunRecord): boolean =>
  task !== undefined && !controller?.isHere;

/** Returns the ids of a run's orders, the oldest first. */
export const ordersIn = ({ run, foreign }: Pick<RunRecord, "run" | "foreign">): readonly Hex[] =>
  run?.orders ?? (foreign ? [foreign.taskId, ...(foreign.later ?? [])] : []);

/** The number of bytes of a run's name that fit into an order's label. */
const LABEL_BYTES = 32;

/** Truncates a name to the prefix that is stored on the chain. */
export const labelOf = (name: string): string =>
  name.slice(0, new TextEncoder().encodeInto(name, new Uint8Array(LABEL_BYTES)).read);

export const isOpenRequest = ({ settledAt }: RunRequest): boolean => settledAt === undefined;

/** Tells whether a request is a stop that this machine has yet to carry out. A controller's report never settles it. */
export const isOwnOpenStop = (request: RunRequest): request is StopRequest =>
  request.kind === "stop" && !request.isRelayed && isOpenRequest(request);

/** Returns the first stop request. A run that has one never orders again. */
export const stopRequestOf = ({ wishes }: RunRecord): StopRequest | undefined =>
  wishes.find((request) => request.kind === "stop");

/** Returns one entry per site, which is undefined unless the site needs a new provider. */
export const unassignedSitesOf = (record: RunRecord): (UnassignedSite | undefined)[] =>
  runOf(record)?.leases.map((lease) => record.vacancies[leaseKey(lease)]) ?? [];

/** Updates one request, unless it is already settled. */
export function withRequest(record: RunRecord, id: string, change: Partial<RunRequest>): RunRecord {
  const changed = (request: RunRequest) =>
    request.id === id && isOpenRequest(request) ? ({ ...request, ...change } as RunRequest) : request;
  return { ...record, wishes: record.wishes.map(changed) };
}

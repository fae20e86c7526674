import type { EndReason, LeaseRef, Outcome, Reached, TaskSpec } from "@dekuper/protocol";
import { DekuperError } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { EndKind } from "../model/ends.ts";
import {
  type KnownRun,
  type LeaseAt,
  leaseKey,
  type OrderedLease,
  type Run,
  type RunRef,
} from "../model/run.ts";
import type { ClientSettings } from "../task/client-settings.ts";
import type { PreparedTask } from "../task/task.ts";
import type { TrialValues } from "../task/trials.ts";
import type { StoredError } from "./stored-error.ts";

/** Where a run is in its life: docs/architecture.md has the picture. */
export type Phase =
  | "waiting"
  | "hiring"
  | "running"
  | "moving"
  | "replacing"
  | "stopping"
  | "delivering"
  | "warm"
  | "ended";

/** Token base units, as decimal text. */
export type Amount = string;

/** A task as it was submitted. It is enough to order the task again, without its file. */
export interface StoredTask
  extends ClientSettings,
    Pick<PreparedTask, "prepaid" | "sizing" | "secrets" | "sources"> {
  readonly spec: TaskSpec;
  readonly rateCap?: Amount | undefined;
  readonly budget?: Amount | undefined;
  readonly project?: { readonly name: string; readonly isCached: boolean } | undefined;
  /** The first paths that were left out of its inputs, to explain a missing file. */
  readonly leftOut?: readonly string[] | undefined;
  /** Names the host's copy of the inputs. The trials of a sweep share one. */
  readonly inputs?: Hex | undefined;
}

/** Where a run comes from. */
export interface Origin {
  /** Absolute path of the task file. It is for messages, and is not read again. */
  readonly file?: string | undefined;
  /** Runs with the same `project` share kept machines and saved work. For a task file, it is its folder. */
  readonly project?: string | undefined;
  /** The root of the repository, whose tasks share kept machines too. */
  readonly root?: string | undefined;
  /** The command line of a script or a command, with its flags. */
  readonly again?: string | undefined;
  /** The folder in which the user was. */
  readonly startedIn?: string | undefined;
  /** The app's name for the draft. */
  readonly draft?: Hex | undefined;
}

export interface Trial {
  /** The same for the trials that were submitted together. */
  readonly sweepId: string;
  /** The name of the task that is swept. */
  readonly sweep: string;
  readonly number: number;
  readonly values: TrialValues;
}

/** What the user agreed to before the first order. */
export interface Terms {
  /** True if the run waits for a free provider, for as long as that takes. */
  readonly waits?: boolean | undefined;
  /** Otherwise it may wait until this Unix time, as for the machine of a run that it replaces. */
  readonly waitsUntil?: number | undefined;
  /** The hourly price that was shown. A run that waits pays no more, and another one asks first. */
  readonly ratePerHour?: Amount | undefined;
  /** The most that was shown for a kept machine, with all its runs. */
  readonly atMost?: Amount | undefined;
  /** True if the user pays for other runs of this name too. */
  readonly isAdded?: boolean | undefined;
  /** It goes on from what the run of `resumes` had saved before a restart. */
  readonly isEarlier?: boolean | undefined;
}

/** An order that was saved, and whose fate the record does not know yet. */
export interface PendingOrder {
  readonly kind: "first" | "rerun" | "replace" | "move";
  readonly lease: Pick<OrderedLease, "taskId" | "index" | "node" | "orderBefore">;
  /** The run to go back to, if the order is never mined. */
  readonly before?: Run | undefined;
}

/** A site whose lease was given up, or has ended early. */
export interface UnassignedSite {
  readonly kind: EndKind;
  /** Unix time at which the search for another provider ends. */
  readonly until: number;
}

interface BaseRequest {
  readonly id: string;
  /** Set when a provider or the chain has confirmed or refused it. Unix time. */
  readonly settledAt?: number | undefined;
  readonly refusal?: StoredError | undefined;
}

export interface StopRequest extends BaseRequest {
  readonly kind: "stop";
  readonly why: EndReason;
  readonly now: boolean;
}

export interface ExtendRequest extends BaseRequest {
  readonly kind: "extend";
  readonly seconds: number;
  /** The run's budget with the extension, if the user has raised it. */
  readonly budget?: Amount | undefined;
  /** Set for a controller, which may forget `ends`: the seconds that all the run's extensions have with this one. */
  readonly upTo?: number | undefined;
  /** Saved before the transaction. Each later try asks for the same ends, so that the time is added once. */
  readonly ends?: readonly (LeaseRef & { readonly endsAt: number })[] | undefined;
}

export interface MoveRequest extends BaseRequest {
  readonly kind: "move";
  readonly site: number;
  /** The lease to leave: see `leaseKey`. */
  readonly from: string;
  readonly to?: Address | undefined;
  /** True until the user has agreed to the new provider's price. Nobody else can take up the wish before that. */
  readonly needsConsent?: boolean | undefined;
}

export type RunRequest = StopRequest | ExtendRequest | MoveRequest;

/** A step that has failed. */
export interface Retry {
  readonly tries: number;
  /** Unix time of the next try. Missing if there is none. */
  readonly againAt?: number | undefined;
  readonly error: StoredError;
}

/** How a run has ended. */
export interface RunEnd {
  readonly kind: EndKind;
  /** For people. */
  readonly words: string;
  /** Unix time at which the client learned of it. */
  readonly at: number;
  /** Set if a provider has signed a result. */
  readonly outcome?: Outcome | undefined;
  readonly ended?: EndReason | undefined;
  /** Set if only the chain tells of a result: Unix time until which its silent provider is asked for it. */
  readonly askUntil?: number | undefined;
  /** How far it had come, for a run that goes on from its work when its provider is gone. */
  readonly reached?: Reached | undefined;
  /** Why nothing was ordered. */
  readonly error?: StoredError | undefined;
}

/** The task that supervises a managed run. Times are Unix times. */
export interface Controller {
  /** The name of the run's allowance, and of the controller's order. */
  readonly allowance: string;
  /** Number of runs that it supervises. */
  readonly runs: number;
  /** Saved before its order is sent. */
  readonly lease?: (LeaseAt & Partial<Pick<OrderedLease, "orderBefore">>) | undefined;
  /** The end of the run's wait for its first provider. */
  readonly waitsUntil?: number | undefined;
  /** True in the controller's own record. */
  readonly isHere?: boolean | undefined;
  /** When it wrote the report that this record has, by its own clock. In milliseconds. */
  readonly toldAt?: number | undefined;
  /** The nodes that can tell whether its provider is gone. */
  readonly witnesses?: readonly Address[] | undefined;
  /** Set if its lease has ended before the run. */
  readonly goneAt?: number | undefined;
  /** True once this machine has the copies that it held at its end. */
  readonly isInherited?: boolean | undefined;
}

/** All that a client knows of one run. Only this run ever writes it. Its secrets are concealed: see `secrets.ts`. */
export interface RunRecord {
  /** The id of the task as it was submitted. Its first order has the same, unless it got fewer workers or a kept machine. */
  readonly id: Hex;
  /** Grows with each change. */
  readonly revision: number;
  /** Follows from the other fields: see `phaseOf`. */
  readonly phase: Phase;
  /** The key of the account that orders it. */
  readonly consumer: Address;
  /** Set if `consumer` is the allowance of a managed run: the account's key that has given it. */
  readonly parent?: Address | undefined;
  readonly controller?: Controller | undefined;
  /** Set while the record may lack orders of a controller: Unix time until which one more can be mined. */
  readonly unsureUntil?: number | undefined;
  readonly name: string;
  /** Unix time, milliseconds. */
  readonly createdAt: number;
  readonly origin: Origin;
  readonly trial?: Trial | undefined;
  /** Missing if another machine or an earlier release has ordered the run. */
  readonly task?: StoredTask | undefined;
  /** The values of its secrets, encrypted with the spending key. They are deleted when the run is closed. */
  readonly secrets?: Hex | undefined;
  readonly terms?: Terms | undefined;
  /** The record of the run whose saved work it goes on from, or else that run's task. */
  readonly resumes?: Hex | undefined;
  /** The record of the run whose kept machine it takes, and its own number there. */
  readonly reuses?: Hex | undefined;
  readonly round?: number | undefined;
  /** Its leases over all moves. */
  readonly run?: Run | undefined;
  /** In the place of `run`, if another machine has ordered it. `later`: its orders after the first. */
  readonly foreign?: (RunRef & { readonly later?: readonly Hex[] }) | undefined;
  readonly pending?: PendingOrder | undefined;
  /** True while a provider gets ready for it. */
  readonly isPreparing?: boolean | undefined;
  /** By `leaseKey`. */
  readonly vacancies: Readonly<Record<string, UnassignedSite>>;
  readonly wishes: readonly RunRequest[];
  /** By `keyOf` the step. */
  readonly retries: Readonly<Record<string, Retry>>;
  /** What its providers have said that it has saved. */
  readonly saved?: { readonly hasCheckpoint: boolean; readonly hasFiles: boolean } | undefined;
  /** Why its supervisor's copies wait for room on this machine. */
  readonly diskProblem?: string | undefined;
  /** Where its result goes on this machine. */
  readonly folder?: string | undefined;
  readonly end?: RunEnd | undefined;
  /** True once the result is in `folder`, and at the task's `output.to`. */
  readonly isDelivered?: boolean | undefined;
  /** Unix time until which its machine waits for the next run. */
  readonly warmUntil?: number | undefined;
  /** True when a supervisor has nothing left to do. */
  readonly isClosed?: boolean | undefined;
}

/** The optional fields that a record is certain to have at each stage of a run's life. The stored form is the same for all. */
interface StageFields {
  /** An order has been saved, and is not yet known to be mined. */
  ordering: { readonly run: Run; readonly pending: PendingOrder };
  /** This machine has ordered the run, so it knows its leases and its spec. */
  launched: { readonly run: Run };
  /** The run is delivering, warm or ended. */
  ended: { readonly end: RunEnd };
}

export type RecordAt<Stage extends keyof StageFields> = RunRecord & StageFields[Stage];

export function isAt<Stage extends keyof StageFields>(
  stage: Stage,
  record: RunRecord | undefined,
): record is RecordAt<Stage> {
  const { run, pending, end } = record ?? {};
  return { ordering: run && pending, launched: run, ended: end }[stage] !== undefined;
}

/** Narrows a record that the plan has found to be at a stage. Throws `INTERNAL` if it is not. */
export function requireAt<Stage extends keyof StageFields>(
  stage: Stage,
  record: RunRecord | undefined,
): RecordAt<Stage> {
  if (isAt(stage, record)) return record;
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

/** What it takes to tell whether a record is worth reading. */
export interface RecordHead
  extends Pick<
    RunRecord,
    "id" | "consumer" | "parent" | "name" | "createdAt" | "origin" | "round" | "reuses" | "folder"
  > {
  /** The first order of its machine, and all its orders. Missing before the first. */
  readonly taskId?: Hex | undefined;
  readonly orders?: readonly Hex[] | undefined;
  readonly hasSucceeded: boolean;
  /** False while a supervisor, or `tidy`, has work with it. */
  readonly isAtRest: boolean;
}

export const runOf = ({ run, foreign }: RunRecord): KnownRun | undefined => run ?? foreign;

/** Returns the ids of a run's orders, the oldest first. */
export const ordersIn = ({ run, foreign }: Pick<RunRecord, "run" | "foreign">): readonly Hex[] =>
  run?.orders ?? (foreign ? [foreign.taskId, ...(foreign.later ?? [])] : []);

/** Bytes of a name that an order's label holds. */
const LABEL_BYTES = 32;

/** Returns a name as the chain has it. */
export const labelOf = (name: string): string =>
  name.slice(0, new TextEncoder().encodeInto(name, new Uint8Array(LABEL_BYTES)).read);

export const isOpen = ({ settledAt }: RunRequest): boolean => settledAt === undefined;

/** Returns the first wish to stop. A run that has one never hires again. */
export const stopOf = ({ wishes }: RunRecord): StopRequest | undefined =>
  wishes.find((request) => request.kind === "stop");

/** Returns the vacancy of each site. */
export const unassignedSitesOf = (record: RunRecord): (UnassignedSite | undefined)[] =>
  runOf(record)?.leases.map((lease) => record.vacancies[leaseKey(lease)]) ?? [];

/** Returns the run's budget, as raised by the extensions that the user has agreed to. */
export function budgetOf({ run, wishes }: RunRecord): bigint | undefined {
  const raised = wishes.flatMap(
    (request) => (request.kind === "extend" && !request.refusal && request.budget) || [],
  );
  return run?.budget && raised.map(BigInt).reduce((most, one) => (one > most ? one : most), run.budget);
}

/** Changes one wish, unless it is settled. */
export function withRequest(record: RunRecord, id: string, change: Partial<RunRequest>): RunRecord {
  const changed = (request: RunRequest) =>
    request.id === id && isOpen(request) ? ({ ...request, ...change } as RunRequest) : request;
  return { ...record, wishes: record.wishes.map(changed) };
}

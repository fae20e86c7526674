/** Puts a run's provenance together from its note, its leases, and what its pod had installed. */

import type { Inventory, RunNote } from "@dekuper/protocol";
import { fetchInventory } from "../../data/fetch-incidents.ts";
import type { Provenance, RepeatableRun } from "../../model/provenance.ts";
import type { KnownRun } from "../../model/run.ts";
import type { Account } from "../account.ts";
import { readNote, settingsOfRecord } from "../note.ts";
import type { InternalOverview } from "../overview.ts";
import type { RunRecord } from "../record.ts";
import { repeatableTaskOf } from "./written-task.ts";

/** `show` must not wait long for a provider that has left the market. */
const PROVIDER_TIMEOUT_MS = 8_000;

function provenanceOf(
  run: Pick<Provenance, "id" | "name" | "startedAt">,
  note: RunNote,
  leases: readonly (KnownRun["leases"][number] & {
    readonly provider?: string;
    readonly gpu?: string | undefined;
  })[],
  { python, packages, cpu, driver }: Partial<Inventory> = {},
): Provenance {
  const { launchedWith, command, setup, env, moreEnv, git, uploads, downloads, image, imageDigest } = note;
  const providers = leases.map(({ node, provider: name, gpu }) => ({ node, name, gpu }));
  return {
    ...{ id: run.id, name: run.name, startedAt: run.startedAt, resumes: note.resumes },
    ...{ launchedWith, command, setup, env: Object.fromEntries(env), moreEnv, git, uploads, downloads },
    ...{ image, imageDigest, network: note.network, python, packages },
    machine: { workers: note.workers, resources: note.resources, providers, cpu, driver },
  };
}

/** Returns all that this machine's record says of a run. Undefined if another machine has launched it. */
export function repeatableRunOf(record: RunRecord): RepeatableRun | undefined {
  const note = settingsOfRecord(record);
  if (note === undefined) return undefined;
  const { run, name, createdAt, resumes, inventory, round } = record;
  const id = `${run?.taskId ?? record.id}${round === undefined ? "" : `-${round}`}`;
  const identity = { id, name, startedAt: Math.floor(createdAt / 1000) };
  const provenance = provenanceOf(identity, { ...note, resumes }, run?.leases ?? [], inventory);
  return { ...provenance, task: repeatableTaskOf(record) };
}

export interface ProvenanceOptions {
  /** Asks no provider. */
  readonly isLocalOnly?: boolean | undefined;
  /** Adds what it takes to repeat the run, and the digests of its files. */
  readonly withTask?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Returns undefined if neither this machine nor the run's provider knows it. A provider that does not answer is no error. */
export async function readProvenance(
  account: Account,
  run: InternalOverview,
  { signal, isLocalOnly, withTask }: ProvenanceOptions = {},
): Promise<RepeatableRun | undefined> {
  const { record } = run;
  const own = record && repeatableRunOf(record);
  const until = AbortSignal.any([AbortSignal.timeout(PROVIDER_TIMEOUT_MS), ...(signal ? [signal] : [])]);
  const mayHaveInventory = run.leases.length > 0 && !run.isSuperseded && !record?.isDelivered;
  const hasEnded = run.end !== undefined || !run.isActive;
  // A provider that is gone or has deleted the run leaves these out, and the rest is still worth showing.
  const optional = <Value>(answer: Promise<Value>) => answer.catch(() => void signal?.throwIfAborted());
  const [note, fetched] = isLocalOnly
    ? []
    : await Promise.all([
        own === undefined ? optional(readNote(account, run, until)) : undefined,
        record?.inventory === undefined && mayHaveInventory && hasEnded
          ? optional(fetchInventory({ ...account.access(run.consumer), run: record?.run ?? run }, until))
          : undefined,
      ]);
  const inventory = record?.inventory ?? fetched;
  if (record === undefined || own === undefined)
    return note && provenanceOf(run, note, run.leases, inventory);
  const { task, ...known } = fetched ? (repeatableRunOf({ ...record, inventory }) ?? own) : own;
  return { ...known, id: run.id, ...(withTask && { task }) };
}

/** Collects the outcomes of all runs' leases in one bounded list, so that a search for providers reads no run record. */

import type { Address } from "viem";
import { unixSecondsOf } from "../base/clock.ts";
import { isLeaseVerdict, type LeaseOutcome, retainedOutcomes } from "../model/lease-outcome.ts";
import type { RecordFormat } from "../model/record-format.ts";
import type { Host, OutcomeLog } from "./host.ts";
import type { RunRecord } from "./record.ts";
import { outcomesOf } from "./verdicts.ts";

export const OUTCOME_LOG_FORMAT: RecordFormat<OutcomeLog> = {
  name: "list of lease outcomes",
  version: 1,
  fields: { outcomes: "array" },
};

/** Returns the outcomes of the leases of some keys, including those of their managed runs. */
export async function readOutcomes(host: Host, keys: readonly Address[]): Promise<LeaseOutcome[]> {
  return (await readAll(host)).flatMap(({ account, ...outcome }) => (keys.includes(account) ? outcome : []));
}

/** Stores the verdicts in which two revisions of a record differ. */
export async function logChangedOutcomes(
  host: Host,
  before: RunRecord | undefined,
  after: RunRecord,
): Promise<void> {
  const now = unixSecondsOf(host.clock);
  const known = new Map(before && outcomesOf(before, now).map((one) => [one.lease, one]));
  const changed = outcomesOf(after, now).filter(
    ({ lease, verdict, seconds }) =>
      known.get(lease)?.verdict !== verdict || known.get(lease)?.seconds !== seconds,
  );
  // A controller has only its allowance's key.
  return logOutcomes(host, (!after.controller?.isHere && after.parent) || after.consumer, changed);
}

/** Stores outcomes in place of any earlier ones of the same leases. */
export async function logOutcomes(
  host: Host,
  account: Address,
  added: readonly LeaseOutcome[],
): Promise<void> {
  const { store, locks, clock } = host;
  if (store.outcomes === undefined || added.length === 0) return;
  const release = await locks.take("lease outcomes");
  try {
    const all = new Map((await readAll(host)).map((one) => [one.lease, one]));
    for (const one of added) all.set(one.lease, { ...one, account });
    await store.outcomes.save({ outcomes: retainedOutcomes([...all.values()], unixSecondsOf(clock)) });
  } finally {
    release();
  }
}

async function readAll({ store }: Host): Promise<OutcomeLog["outcomes"]> {
  return (await store.outcomes?.load())?.outcomes.filter((one) => isLeaseVerdict(one)) ?? [];
}

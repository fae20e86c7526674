/** Releases up to 0.6.0 stored a run's budget in both its task and its ordered run, and extensions raised only the second. */
import type { Amount, RunRecord } from "../record.ts";

/**
 * Gives such a record its `budget`. The task's field is left in place like any unknown one, so it still limits a supervisor that
 * was started before the upgrade.
 */
export function withGatheredBudget(record: RunRecord): RunRecord {
  const [ofTask = 0n, ofRun = 0n] = [record.task, record.run].map((part) =>
    BigInt((part as { readonly budget?: Amount | bigint } | undefined)?.budget ?? 0),
  );
  const amount = ofRun > ofTask ? ofRun : ofTask;
  return record.budget !== undefined || amount === 0n
    ? record
    : { ...record, budget: { amount: `${amount}` } };
}

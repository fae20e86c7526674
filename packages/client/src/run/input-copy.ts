import type { Account } from "./account.ts";
import type { SupervisorEvent } from "./events.ts";
import { HealthReporter } from "./health/health-reporter.ts";
import type { RunRecord } from "./record.ts";

const INPUT_COPY = { type: "input-copy" } as const;
/** A much later try could copy files that the user has edited since the launch. */
const MAX_TRIES = 3;

/** Runs `copy`, which saves a run's inputs for its next provider. A failure becomes a condition of the run, and is not thrown. */
export async function copyInputsOrReport(
  account: Account,
  record: RunRecord,
  copy: () => Promise<void>,
  onEvent?: (event: SupervisorEvent) => unknown,
): Promise<void> {
  const health = new HealthReporter(account, record.id, (event) => void onEvent?.(event));
  await health.open(record);
  const outcome = await health.duties.persist(INPUT_COPY, copy, {
    mayRetry: (_, tries) => tries < MAX_TRIES,
  });
  if (outcome.kind === "failed") health.duties.failed(INPUT_COPY, outcome.error, true);
  await health.close();
}

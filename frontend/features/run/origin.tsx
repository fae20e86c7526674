import type { RunOverview } from "@dekuper/client";
import { findResumedIn, findRunByOrder } from "@dekuper/client/internal/progress";
import { describeTrial } from "@dekuper/client/internal/tasks";
import { LEAD_SEAT, type RunNote } from "@dekuper/protocol";
import Link from "next/link";
import { shortHex } from "../../ui/short-hex.ts";
import { useListedRuns } from "../supervisor/run-queries.ts";
import styles from "./run.module.css";

const RunLink = ({ run }: { run: RunOverview }) => (
  <Link href={`/runs/${run.id}`}>
    {run.name} ({shortHex(run.taskId)})
  </Link>
);

/** Where a run comes from: its allowance, its group, and the run that it resumes. */
export function RunOrigin({ run, note }: { run: RunOverview; note: RunNote | undefined }) {
  const { data: runs = [] } = useListedRuns();
  const { trial, first } = note ?? {};
  const parent = findResumedIn(runs, { run, note });
  // A run that changed providers has several orders, which appear as separate runs except on the machine that placed them.
  const beginning = first === run.taskId ? undefined : findRunByOrder(runs, first);
  if ((run.allowance ?? trial ?? parent ?? beginning) === undefined) return null;
  return (
    <ul className={`muted ${styles.origin}`} aria-label="Origin">
      {run.allowance && <li>Ordered with the allowance {run.allowance}</li>}
      {trial && (
        <li>
          <code>{trial.replica?.name ?? describeTrial(trial.values)}</code>{" "}
          {trial.replica ? (trial.replica.seat === LEAD_SEAT ? "leads" : "is a member of") : "in the sweep"}{" "}
          <Link
            href={{
              pathname: "/runs",
              query: { search: trial.sweep, sweep: (run.local?.trial ?? trial).sweepId },
            }}
          >
            {trial.sweep}
          </Link>
        </li>
      )}
      {parent && (
        <li>
          Resumes <RunLink run={parent} />
        </li>
      )}
      {beginning && (
        <li>
          Began at another provider as <RunLink run={beginning} />
        </li>
      )}
    </ul>
  );
}

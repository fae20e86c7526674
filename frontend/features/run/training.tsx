import type { RunOverview } from "@dekuper/client";
import { describeChange, type Training } from "@dekuper/client/internal/progress";
import { formatMoney, type Token } from "@dekuper/protocol";
import Link from "next/link";
import { counted } from "../../ui/count.ts";
import { formatTime } from "../../ui/format-time.ts";
import { shortHex } from "../../ui/short-hex.ts";
import { type Column, Table, usePages } from "../../ui/table.tsx";
import { useTraining } from "../supervisor/use-lineage.ts";
import styles from "./run.module.css";

type Row = Training["runs"][number];

/** A deleted run's settings are gone, so nothing can be compared with them. */
function describeNoChange(rows: readonly Row[], row: Row): string {
  const before = rows[rows.indexOf(row) - 1];
  if (before === undefined) return "The first run";
  return before.isDeleted || row.isDeleted ? "Unknown" : "Nothing";
}

/** Lists the runs of a resumed training, newest first, with their total cost and the settings that each one changed. */
export function TrainingRuns({ run, token }: { run: RunOverview; token: Token }) {
  const training = useTraining(run);
  const { shown, pager } = usePages(training?.runs.toReversed() ?? []);
  if (training === undefined) return null;
  const columns: readonly Column<Row>[] = [
    {
      title: "Run",
      cell: ({ run: one, isDeleted }) => (
        <>
          {one.id === run.id ? (
            "This run"
          ) : isDeleted ? (
            `${shortHex(one.taskId)}, deleted`
          ) : (
            <Link href={`/runs/${one.id}`}>{shortHex(one.taskId)}</Link>
          )}
          <small>{formatTime(one.startedAt)}</small>
        </>
      ),
    },
    {
      title: "Changed",
      cell: (row) =>
        row.changes.length === 0 ? (
          <span className="muted">{describeNoChange(training.runs, row)}</span>
        ) : (
          row.changes.map((change) => (
            <div key={change.setting} className={styles.value}>
              {describeChange(change)}
            </div>
          ))
        ),
    },
    { title: "Cost", cell: ({ run: one }) => formatMoney(one.cost, token), isNumeric: true },
  ];
  return (
    <>
      <h2>
        Training{" "}
        <span className="muted">
          {formatMoney(training.cost, token)} for {counted(training.runs.length, "run")}
        </span>
      </h2>
      <Table label="Training" columns={columns} rows={shown} keyOf={(row) => row.run.id} footer={pager} />
    </>
  );
}

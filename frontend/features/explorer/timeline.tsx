import { describeStep, foldSteps, type PublicTask, type TaskStep } from "@dekuper/client/internal/explorer";
import type { Token } from "@dekuper/protocol";
import { useState } from "react";
import { HexText } from "../../ui/address.tsx";
import { Button } from "../../ui/button.tsx";
import { Time } from "../../ui/time.tsx";
import { ExplorerLink, TransactionLink } from "./links.tsx";
import styles from "./task.module.css";

/** How many more steps each click reveals at both ends of a fold. A run of 30 days has thousands. */
const UNFOLD_STEPS = 100;

export function Timeline({
  task,
  steps,
  token,
}: {
  task: PublicTask;
  steps: readonly TaskStep[];
  token: Token;
}) {
  const [kept, setKept] = useState(2);
  const rows = foldSteps(steps, kept).map((row, position) => ({ row, position }));
  return (
    <ol className={styles.timeline}>
      {rows.map(({ row, position }) => (
        <li key={position} data-kind={row.kind}>
          {row.kind === "folded" ? (
            <Button size="small" onClick={() => setKept(kept + UNFOLD_STEPS)}>
              {row.count.toLocaleString("en")} more payments and checkpoints
            </Button>
          ) : (
            <Step task={task} step={row} token={token} />
          )}
        </li>
      ))}
    </ol>
  );
}

function Step({ task, step, token }: { task: PublicTask; step: TaskStep; token: Token }) {
  const { title, detail } = describeStep(step, token);
  const lease = task.leases.length > 1 ? task.leases[step.lease ?? -1] : undefined;
  return (
    <>
      <p className={styles.what}>
        <strong>{title}</strong>
        {lease && <ExplorerLink kind="node" id={lease.node} name={task.providers[lease.index]} />}
        {lease && (detail || step.kind === "checkpoint") && " · "}
        {step.kind === "checkpoint" ? <HexText value={step.digest} label="checkpoint's digest" /> : detail}
      </p>
      <p className={styles.when}>
        <Time at={step.time} precision="second" />
        {step.transaction && (
          <span>
            tx <TransactionLink hash={step.transaction} />
          </span>
        )}
      </p>
    </>
  );
}

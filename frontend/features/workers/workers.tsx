import type { WorkerState } from "@dekuper/protocol";
import type { ReactNode } from "react";
import { Badge } from "../../ui/badge.tsx";
import type { Tone } from "../../ui/notice.tsx";
import type { LogBuffer } from "../watch/log-buffer.ts";
import { WORKER_STATE_LABELS } from "./worker-messages.ts";
import styles from "./workers.module.css";

/** Maximum number of workers to show as rows. With more, the page shows a grid. */
const MAX_WORKER_ROWS = 8;

interface WorkersProps {
  /** The state of each worker, indexed by rank. */
  readonly workers: readonly WorkerState[];
  readonly log: LogBuffer;
  /** The rank of the worker whose log is shown, or undefined for all workers. */
  readonly rank: number | undefined;
  readonly onChoose: (rank: number | undefined) => void;
}

/** Shows the state of each worker. Choosing one shows its log. */
export function Workers({ workers, log, rank, onChoose }: WorkersProps) {
  const isGrid = workers.length > MAX_WORKER_ROWS;
  const Worker = isGrid ? WorkerGridCell : WorkerRow;
  return (
    <fieldset className={styles.workers} data-grid={isGrid}>
      <legend className="visually-hidden">Show the log of</legend>
      <WorkerRadio isChosen={rank === undefined} onChoose={() => onChoose(undefined)}>
        All
      </WorkerRadio>
      {[...workers.entries()].map(([each, state]) => (
        <WorkerRadio
          key={each}
          tone={WORKER_STATE_LABELS[state].tone}
          isChosen={rank === each}
          onChoose={() => onChoose(each)}
        >
          <Worker rank={each} state={state} log={isGrid ? "" : log.newest(each)} />
        </WorkerRadio>
      ))}
    </fieldset>
  );
}

interface WorkerRadioProps {
  readonly tone?: Tone;
  readonly isChosen: boolean;
  readonly onChoose: () => void;
  readonly children: ReactNode;
}

function WorkerRadio({ tone, isChosen, onChoose, children }: WorkerRadioProps) {
  return (
    <label className={styles.worker} data-tone={tone}>
      <input type="radio" name="worker" checked={isChosen} onChange={onChoose} />
      {children}
    </label>
  );
}

interface WorkerProps {
  readonly rank: number;
  readonly state: WorkerState;
  readonly log: string;
}

function WorkerRow({ rank, state, log }: WorkerProps) {
  const { word, tone } = WORKER_STATE_LABELS[state];
  return (
    <>
      <span>worker-{rank}</span>
      <Badge tone={tone}>{word}</Badge>
      <code className={styles.newest} aria-hidden="true">
        {log}
      </code>
    </>
  );
}

function WorkerGridCell({ rank, state }: WorkerProps) {
  const { word, tone } = WORKER_STATE_LABELS[state];
  return (
    <span title={word}>
      <span className="visually-hidden">worker-</span>
      {rank}
      {tone === "bad" && <span aria-hidden="true">!</span>}
      <span className="visually-hidden"> {word}</span>
    </span>
  );
}

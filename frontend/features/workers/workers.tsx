import type { WorkerState } from "@dekuper/protocol";
import type { ReactNode } from "react";
import { Badge } from "../../ui/badge.tsx";
import type { Tone } from "../../ui/notice.tsx";
import type { LogBuffer } from "../watch/log-book.ts";
import { describeWorker } from "./worker-words.ts";
import styles from "./workers.module.css";

/** Maximum number of workers to show as rows. With more, the page shows a grid. */
const ROWS = 8;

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
  const isGrid = workers.length > ROWS;
  const Worker = isGrid ? Cell : Row;
  return (
    <fieldset className={styles.workers} data-grid={isGrid}>
      <legend className="visually-hidden">Whose log is shown</legend>
      <Choice isChosen={rank === undefined} onChoose={() => onChoose(undefined)}>
        All
      </Choice>
      {[...workers.entries()].map(([each, state]) => (
        <Choice
          key={each}
          tone={describeWorker[state].tone}
          isChosen={rank === each}
          onChoose={() => onChoose(each)}
        >
          <Worker rank={each} state={state} log={isGrid ? "" : log.newest(each)} />
        </Choice>
      ))}
    </fieldset>
  );
}

interface ChoiceProps {
  readonly tone?: Tone;
  readonly isChosen: boolean;
  readonly onChoose: () => void;
  readonly children: ReactNode;
}

function Choice({ tone, isChosen, onChoose, children }: ChoiceProps) {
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

function Row({ rank, state, log }: WorkerProps) {
  const { word, tone } = describeWorker[state];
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

function Cell({ rank, state }: WorkerProps) {
  const { word, tone } = describeWorker[state];
  return (
    <span title={word}>
      <span className="visually-hidden">worker-</span>
      {rank}
      {tone === "bad" && <span aria-hidden="true">!</span>}
      <span className="visually-hidden"> {word}</span>
    </span>
  );
}

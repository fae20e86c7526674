"use client";

import { FOLLOWED_LOGS } from "@dekuper/client";
import { useEffect, useState } from "react";
import type { Hex } from "viem";
import { Section } from "../../ui/page.tsx";
import type { RunView } from "../watch/run-view.ts";
import { useWatches } from "../watch/watches-provider.tsx";
import styles from "./log.module.css";
import { Log } from "./log.tsx";
import { countWords } from "./worker-words.ts";
import { Workers } from "./workers.tsx";

/** The workers of a run, if there are several, and the log of all or of one. */
export function WorkerLogs({ taskId, view, isLive }: { taskId: Hex; view: RunView; isLive: boolean }) {
  const watches = useWatches();
  const [rank, setRank] = useState<number>();
  useEffect(() => {
    if (rank !== undefined) watches?.readLog(taskId, rank);
  }, [watches, taskId, rank]);
  const { logs, status } = view;
  const workers = status?.workers ?? [];
  if (workers.length < 2) {
    return (
      <Section title="Log">
        <Log text={logs.byRank.get(0) ?? ""} label="Log of the run" isLive={isLive} />
      </Section>
    );
  }
  const several = workers.length > FOLLOWED_LOGS ? `the first ${FOLLOWED_LOGS} workers` : "all workers";
  const whose = rank === undefined ? several : `worker-${rank}`;
  const text = rank === undefined ? logs.merged : logs.byRank.get(rank);
  return (
    <>
      <Section title="Workers" aside={<span className={styles.whose}>{countWords(workers)}</span>}>
        <Workers workers={workers} logs={logs} rank={rank} onChoose={setRank} />
      </Section>
      <Section title="Log" aside={<span className={styles.whose}>{`Of ${whose}`}</span>}>
        <Log key={whose} text={text ?? ""} label={`Log of ${whose}`} isLive={isLive} />
      </Section>
    </>
  );
}

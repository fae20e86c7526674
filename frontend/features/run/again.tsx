"use client";

import type { RunSummary } from "@dekuper/client";
import { useQuery } from "@tanstack/react-query";
import { useRouter } from "next/navigation";
import { useEffect } from "react";
import { Button } from "../../ui/button.tsx";
import { type Draft, draftOf, keepNextDraft } from "../submit/use-draft.ts";
import { lastLines } from "../watch/log-book.ts";
import type { RunView } from "../watch/run-view.ts";
import { useWatches } from "../watch/watches-provider.tsx";
import styles from "./run.module.css";
import type { RunWords } from "./run-words.ts";

/** Lines of a failed run's log that are shown with its state. */
const LAST_LINES = 12;

/** Lets the user start a finished run again. For a failed run, it first shows the reason. */
export function Again({ run, view, words }: { run: RunSummary; view: RunView; words: RunWords }) {
  const router = useRouter();
  const { data: draft } = useQuery({
    queryKey: ["draft", run.taskId],
    queryFn: async () => (await draftOf(run.taskId)) ?? null,
  });
  const again = async (draft: Draft) => {
    await keepNextDraft(draft);
    router.push("/submit");
  };
  const watches = useWatches();
  const { logs, status } = view;
  const workers = status?.workers ?? [];
  const failed = Math.max(0, workers.indexOf("failed"));
  useEffect(() => {
    if (words.hasFailed) watches?.readLog(run.taskId, failed);
  }, [watches, run.taskId, words.hasFailed, failed]);
  const lines = lastLines(logs.byRank.get(failed) ?? "", LAST_LINES);
  return (
    <>
      {words.hasFailed && lines !== "" && (
        <pre className={styles.lastLines} role="alert" aria-label="Last lines of the log">
          {workers.length > 1 && `worker-${failed}:\n`}
          {lines}
        </pre>
      )}
      {draft && (
        <div>
          <Button variant={words.hasFailed ? "primary" : "secondary"} onClick={() => void again(draft)}>
            {words.hasFailed ? "Fix and run again" : "Run again"}
          </Button>
        </div>
      )}
    </>
  );
}

"use client";

import { formatBytes } from "@dekuper/protocol";
import type { Hex } from "viem";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Empty } from "../../ui/page.tsx";
import { useAction } from "../market/use-action.ts";
import type { KeptResult, RunView } from "../watch/run-view.ts";
import { SMALL_RESULT } from "../watch/run-watches.ts";
import { useWatches } from "../watch/watches-provider.tsx";
import { OutputFile } from "./output-file.tsx";
import styles from "./run.module.css";

/** Maximum size of a result in a browser tab, which holds the files in memory, in bytes. */
const MAX_BROWSER_BYTES = 512 * 1024 * 1024;

/** The files of a run that has ended: checked against what the provider signed, shown and saved. */
export function Files({ taskId, view }: { taskId: Hex; view: RunView }) {
  const watches = useWatches();
  const fetch = useAction(async () => watches?.fetch(taskId));
  const { result, status, error } = view;
  const bytes = status?.result?.deliveryBytes;
  const isComing = bytes !== undefined && bytes <= SMALL_RESULT && error === undefined;
  if (result !== undefined) return <Result result={result} />;
  if (view.fetching !== undefined || isComing)
    return <p role="status">{view.fetching ?? "Getting the files"}</p>;
  if (bytes === undefined) return <Empty title="No files yet">They arrive when the run has ended.</Empty>;
  if (bytes > MAX_BROWSER_BYTES) {
    return (
      <Empty title={formatBytes(bytes)}>
        That is too much for a browser tab. Run <code>dekuper fetch {taskId}</code> to download it.
      </Empty>
    );
  }
  return (
    <>
      <Empty
        title={formatBytes(bytes)}
        action={
          <Button variant="primary" busy={fetch.isPending} onClick={() => fetch.mutate()}>
            Get the files
          </Button>
        }
      >
        The provider keeps them for 7 days.
      </Empty>
      {fetch.error !== null && <ErrorNotice error={fetch.error} />}
    </>
  );
}

function Result({ result: { files, logs, skipped, unnamed } }: { result: KeptResult }) {
  return (
    <div className={styles.output}>
      <ul className={styles.files}>
        {[...files].map(([path, bytes]) => (
          <OutputFile key={path} path={path} bytes={bytes} />
        ))}
        {logs.map((bytes, rank) => (
          <OutputFile
            key={logName(rank)}
            path={logName(rank)}
            label={logLabel(rank, logs.length)}
            bytes={bytes}
          />
        ))}
      </ul>
      {skipped.length > 0 && (
        <Notice tone="warning">
          Left out by the provider: {skipped.map(({ path, reason }) => `${path} (${reason})`).join(", ")}
          {unnamed > 0 && `, and ${unnamed} more`}
        </Notice>
      )}
    </div>
  );
}

const logName = (rank: number) => (rank === 0 ? "log.txt" : `log-${rank}.txt`);
const logLabel = (rank: number, workers: number) =>
  workers === 1 ? "Whole log" : `Whole log of worker-${rank}`;

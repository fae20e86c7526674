import { deletionTimeOf } from "@dekuper/client/internal/results";
import { formatBytes, hasSkippedCheckpoint, MIN_PRIVATE_WORK_BYTES } from "@dekuper/protocol";
import { skipToken, useQuery } from "@tanstack/react-query";
import { Button } from "../../ui/button.tsx";
import { Snippet } from "../../ui/copy.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { formatTime } from "../../ui/format-time.ts";
import { Notice } from "../../ui/notice.tsx";
import { useAccess } from "../supervisor/supervision-provider.tsx";
import { describeDeletion } from "../watch/deletion.ts";
import { idOf } from "../watch/run-states.ts";
import type { RunSectionProps } from "../watch/run-view.ts";
import { fetchSiteStatuses } from "../watch/summaries.ts";
import { useDownload } from "./use-download.ts";

/** From this size on, the page also offers the command, which is faster and resumes a broken download. */
const LARGE_RESULT_BYTES = 256 * 2 ** 20;

/** Offers the download of a finished run's files, and says how long they remain available. */
export function ResultDownload({
  isMain,
  now,
  ...shown
}: RunSectionProps & { isMain: boolean; now: number }) {
  const { run, view } = shown;
  const access = useAccess(run);
  const download = useDownload(shown);
  // Fetch a fresh status, because a download on another machine may have brought the deletion forward.
  const { data: sites, isError } = useQuery({
    queryKey: ["deletion", idOf(run)],
    queryFn: access && view.isSettled && !run.isSuperseded ? () => fetchSiteStatuses(access, run) : skipToken,
    retry: false,
  });
  if (view.isDeleted) return <p className="muted">The provider has deleted the files.</p>;
  const { checkpointBytes } = download;
  const hasFiles = view.files.length > 0 || download.bytes >= MIN_PRIVATE_WORK_BYTES;
  if ((!hasFiles && checkpointBytes === undefined) || !view.isSettled) return null;
  const keptUntil = deletionTimeOf(sites ?? view.sites ?? [view.status]);
  const deletion = describeDeletion(
    sites ?? (isError ? (view.sites ?? [view.status]) : []),
    now,
    view.result !== undefined,
  );
  const hasCheckpoint = checkpointBytes !== undefined && keptUntil > now && !run.isSuperseded;
  // The checkpoint of a success is part of its result. Any other is only for resuming.
  const isWhole = hasCheckpoint && view.status?.result?.statement.outcome === "Success";
  return (
    <section className="stack" aria-label="Result">
      <div className="row">
        {(view.files.length > 0 || isWhole) && (
          <Button
            variant={isMain ? "primary" : "secondary"}
            disabled={download.isPending}
            onClick={isWhole ? download.startWhole : download.startResult}
          >
            Download the result, {formatBytes(download.listedBytes + (isWhole ? checkpointBytes : 0))}
          </Button>
        )}
        <p className="muted" role="status">
          {download.words ?? deletion}
        </p>
      </div>
      {isWhole && (
        <p className="muted">
          The result includes the final checkpoint, with {formatBytes(checkpointBytes)}. This browser has no
          copy of that.
        </p>
      )}
      {hasCheckpoint && !isWhole && (
        <div className="row">
          <Button size="small" disabled={download.isPending} onClick={download.startCheckpoint}>
            Download the final checkpoint, {formatBytes(checkpointBytes)}
          </Button>
          <p className="muted">
            The result does not include it. The provider keeps it until {formatTime(keptUntil)}.
          </p>
        </div>
      )}
      {download.privateLabel !== undefined && (
        <div className="row">
          <Button size="small" disabled={download.isPending} onClick={download.startPrivate}>
            {download.privateLabel}
          </Button>
          <p className="muted">
            {download.privateBytes >= MIN_PRIVATE_WORK_BYTES &&
              `${formatBytes(download.privateBytes)} that the result does not include. `}
            Not for sharing: they may hold credentials.
          </p>
        </div>
      )}
      {download.bytes >= LARGE_RESULT_BYTES && (
        <>
          <p className="muted">
            The command line downloads a result of this size faster, and resumes if it is interrupted. It
            needs your key file, which you can save under Balance.
          </p>
          <Snippet text={`dekuper fetch ${run.id.slice(0, 10)}${run.id.slice(66)} --key KEY_FILE`} />
        </>
      )}
      {sites?.some((site) => site?.newer?.isAtEnd && site.newer.kind === "cut") && (
        <Notice tone="warning">
          A save was cut short. The output is as the command left it, and a resumed run takes the last good
          snapshot.
        </Notice>
      )}
      {sites?.some(hasSkippedCheckpoint) && (
        <p className="muted">
          The final checkpoint was skipped. A resumed run takes the last snapshot before the end.
        </p>
      )}
      {download.error !== null && <ErrorNotice error={download.error} />}
    </section>
  );
}

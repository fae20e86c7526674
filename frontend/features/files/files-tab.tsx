import { fetchEarlier } from "@dekuper/client";
import { describeSkippedFile, fetchCheckpoint, type SkippedEntry } from "@dekuper/client/internal/results";
import { formatPathList } from "@dekuper/client/internal/runs";
import { formatBytes } from "@dekuper/protocol";
import { useQuery } from "@tanstack/react-query";
import { useMemo, useState } from "react";
import { VList } from "virtua";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Empty } from "../../ui/page.tsx";
import { saveStream } from "../../ui/save-stream.ts";
import { toggled } from "../../ui/toggled.ts";
import { useAccess } from "../supervisor/supervision-provider.tsx";
import { useRunViewStore } from "../supervisor/use-watch.ts";
import type { RunSectionProps } from "../watch/run-view.ts";
import styles from "./files.module.css";
import { Preview } from "./preview.tsx";
import { type FileSource, outputSourceOf, streamFile, streamZip } from "./transfer.ts";
import { treeRowsOf } from "./tree.ts";
import { saveAsZip, useDownload } from "./use-download.ts";

const describeSkippedFiles = (skipped: readonly SkippedEntry[]): string =>
  formatPathList(skipped.map((one) => `${one.path} (${describeSkippedFile(one)})`));

/** Shows a run's output files as a tree, both during the run and after it. */
export function FilesTab({ run, view }: RunSectionProps) {
  const access = useAccess(run);
  const watch = useRunViewStore(run);
  const { files, status, sites = [status], result, leftOut, isSettled, isDeleted } = view;
  const [open, setOpen] = useState<ReadonlySet<string>>(new Set());
  const [chosen, choose] = useState("metrics.json");
  const [heldBack, setHeldBack] = useState<readonly SkippedEntry[]>([]);
  const rows = useMemo(() => treeRowsOf(files, open), [files, open]);
  const saving = useDownload({ run, view });
  const { data: isPersistent } = useQuery({
    queryKey: ["persistent storage", result !== undefined],
    queryFn: async () => (await navigator.storage?.persisted?.()) ?? false,
  });
  if (access === undefined || watch === undefined) return null;

  const { onProgress, listedBytes } = saving;
  const output = outputSourceOf(watch, onProgress);
  const checkpoint: FileSource = async (sink) =>
    setHeldBack(
      (await fetchCheckpoint({ ...access, run: await watch.reader.current(), sink, onProgress })).skipped,
    );
  const earlier: FileSource = async (sink) => {
    const saved = await fetchEarlier({ ...access, run: await watch.reader.current(), sink, onProgress });
    setHeldBack(saved.checkpoint?.skipped ?? []);
  };
  const checkpointBytes = sites.reduce((sum, site) => sum + (site?.checkpoint?.size ?? 0), 0);
  const saves = sites.flatMap((site) => site?.earlier ?? []);
  const earlierBytes = saves.reduce(
    (sum, one) => sum + (one.output?.size ?? 0) + (one.checkpoint?.size ?? 0),
    0,
  );
  const shown = files.find(({ path }) => path === chosen);
  const where = result
    ? `This browser keeps a copy.${isPersistent === false ? " It may clear that when it needs space." : ""}`
    : status?.result
      ? ""
      : "As the provider last copied them.";
  return (
    <>
      <div className="row spread">
        <p className="muted" role="status">
          {saving.words ??
            (files.length > 0 && `${counted(files.length, "file")}, ${formatBytes(listedBytes)}. ${where}`)}
        </p>
        <div className="row">
          {saves.length > 0 && !isDeleted && (
            <Button
              disabled={saving.isPending}
              onClick={() =>
                saving.start(() => streamZip(earlier, saveAsZip(`${run.name}-earlier`, earlierBytes)))
              }
            >
              Download the earlier save
            </Button>
          )}
          {checkpointBytes > 0 && !isDeleted && (
            <Button
              disabled={saving.isPending}
              onClick={() =>
                saving.start(() =>
                  streamZip(checkpoint, saveAsZip(`${run.name}-checkpoint`, checkpointBytes)),
                )
              }
            >
              Download the checkpoint
            </Button>
          )}
          {leftOut && saving.privateLabel !== undefined && (
            <Button disabled={saving.isPending} onClick={saving.startPrivate}>
              {saving.privateLabel}
            </Button>
          )}
          {files.length > 0 && (
            <Button disabled={saving.isPending} onClick={saving.startResult}>
              Download these files
            </Button>
          )}
        </div>
      </div>
      {saving.error !== null && <ErrorNotice error={saving.error} />}
      {leftOut && leftOut.skipped.length > 0 && (
        <Notice tone="warning">
          The provider has left out {counted(leftOut.skipped.length + leftOut.unnamed, "file")}:{" "}
          {describeSkippedFiles(leftOut.skipped)}.
        </Notice>
      )}
      {leftOut?.privateFiles && (
        <p className="muted">
          The command also wrote {counted(leftOut.privateFiles.count, "file")} (
          {formatBytes(leftOut.privateFiles.bytes)}) into its home and temporary folders. Such files may hold
          credentials, so this browser keeps no copy. They are a separate download, for at least a day after
          the run.
          {saves.length > 0 && " The earlier save includes its own private files."}
        </p>
      )}
      {heldBack.length > 0 && (
        <Notice tone="warning">The checkpoint lacks {describeSkippedFiles(heldBack)}.</Notice>
      )}
      {files.length === 0 ? (
        <Empty title={leftOut?.privateFiles ? "No other files" : isSettled ? "No files" : "No files yet"}>
          {isDeleted
            ? "A provider keeps them for 30 days at most."
            : "What the script writes to its working folder or to /output appears here."}
        </Empty>
      ) : (
        <div className={styles.panes}>
          <section aria-label="Files" style={{ height: `min(28rem, ${rows.length * 2.75 + 0.25}rem)` }}>
            <VList data={rows} itemSize={44}>
              {({ path, name, size, depth, files: inside }) => (
                <div key={path} className={styles.entry} aria-current={path === chosen || undefined}>
                  <button
                    type="button"
                    className="one-line"
                    style={{ paddingLeft: `${Math.min(depth, 6) + 1}rem` }}
                    aria-expanded={inside === undefined ? undefined : open.has(path)}
                    onClick={() => (inside === undefined ? choose(path) : setOpen(toggled(open, path)))}
                  >
                    {name}
                  </button>
                  <span className="muted">{formatBytes(size)}</span>
                  {inside === undefined ? (
                    <Button
                      size="small"
                      variant="ghost"
                      aria-label={`Download ${path}`}
                      onClick={() =>
                        saving.start(() =>
                          streamFile(output, path, (stream) => saveStream(path, stream, size)),
                        )
                      }
                    >
                      Download
                    </Button>
                  ) : (
                    <span className="muted">{counted(inside, "file")}</span>
                  )}
                </div>
              )}
            </VList>
          </section>
          {shown && (
            // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region has to be reachable by keyboard
            <section className={`stack ${styles.preview}`} aria-label="Preview" tabIndex={0}>
              <h3>{shown.path}</h3>
              <Preview {...shown} source={outputSourceOf(watch)} />
            </section>
          )}
        </div>
      )}
    </>
  );
}

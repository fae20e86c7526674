import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { saveStream } from "../../ui/save-stream.ts";
import { useRunViewStore } from "../supervisor/use-watch.ts";
import type { RunSectionProps } from "../watch/run-view.ts";
import {
  checkpointBytesOf,
  type Download,
  downloadArchive,
  extrasOf,
  type FileSource,
  outputSourceOf,
  withCheckpoint,
} from "./transfer.ts";

export const saveAsZip = (name: string, size: number) => (stream: ReadableStream<Uint8Array>) =>
  saveStream(`${name}.zip`, stream, size);

/** Runs one download of a run's files at a time, and reports its progress. */
export function useDownload({ run, view }: Pick<RunSectionProps, "run" | "view">) {
  const watch = useRunViewStore(run);
  const queries = useQueryClient();
  const [percent, setPercent] = useState(0);
  const { mutate, isPending, error } = useMutation({
    mutationFn: (save: () => Promise<void>) => save(),
    onMutate: () => setPercent(0),
  });
  const onProgress = (done: number, total: number): void =>
    setPercent(Math.floor((100 * done) / Math.max(1, total)));
  const listedBytes = view.files.reduce((sum, { size }) => sum + size, 0);
  const { privateFiles, hasSnapshot, snapshotBytes } = extrasOf(view);
  const privateBytes = (privateFiles?.bytes ?? 0) + snapshotBytes;
  const contents = [
    ...(view.status?.result ? ["logs", ...(hasSnapshot ? ["snapshot"] : [])] : []),
    ...(privateFiles ? ["private files"] : []),
  ];
  const checkpointBytes = checkpointBytesOf(view);
  const save = async (kind: Download, name: string, bytes: number): Promise<void> => {
    if (watch === undefined) return;
    const output = outputSourceOf(watch, onProgress);
    const checkpoint: FileSource = (sink) => watch.reader.checkpoint(sink, onProgress);
    const source =
      kind === "whole" ? withCheckpoint(output, checkpoint) : kind === "checkpoint" ? checkpoint : output;
    await downloadArchive(watch, source, saveAsZip(name, bytes), kind);
    void queries.invalidateQueries({ queryKey: ["deletion"] });
  };
  return {
    start: mutate,
    startResult: () => mutate(() => save("result", run.name, listedBytes)),
    startWhole: () => mutate(() => save("whole", run.name, listedBytes + (checkpointBytes ?? 0))),
    startPrivate: () => mutate(() => save("private", `${run.name}-private`, privateBytes)),
    startCheckpoint: () => mutate(() => save("checkpoint", `${run.name}-checkpoint`, checkpointBytes ?? 0)),
    /** The label of the private download. Undefined if it would be empty. */
    privateLabel:
      contents.length > 0 ? `Download ${new Intl.ListFormat("en-GB").format(contents)}` : undefined,
    isPending,
    onProgress,
    bytes: listedBytes + privateBytes + (checkpointBytes ?? 0),
    checkpointBytes,
    listedBytes,
    privateBytes,
    words: isPending ? `Downloading: ${percent} %. Keep this site open.` : undefined,
    error: error?.name === "AbortError" ? null : error,
  };
}

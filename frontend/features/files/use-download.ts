import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { saveStream } from "../../ui/save-stream.ts";
import { useRunViewStore } from "../supervisor/use-watch.ts";
import type { RunSectionProps } from "../watch/run-view.ts";
import { downloadAll, outputSourceOf } from "./transfer.ts";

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
  // The archive also has the private files, and its size decides whether it is streamed to disk.
  const bytes = listedBytes + (view.leftOut?.privateFiles?.bytes ?? 0);
  const all = async (): Promise<void> => {
    if (watch === undefined) return;
    await downloadAll(watch, outputSourceOf(watch, onProgress), saveAsZip(run.name, bytes));
    void queries.invalidateQueries({ queryKey: ["deletion"] });
  };
  return {
    start: mutate,
    startAll: () => mutate(all),
    isPending,
    onProgress,
    bytes,
    listedBytes,
    words: isPending ? `Downloading: ${percent} %. Keep this site open.` : undefined,
    error: error?.name === "AbortError" ? null : error,
  };
}

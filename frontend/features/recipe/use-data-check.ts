import type { PickedFile } from "@dekuper/client";
import type { StartModel } from "@dekuper/tune/recipes";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import type { Draft } from "../draft/draft.ts";
import type { CheckOutcome, CheckRequest } from "./check-files.ts";
import { choicesOf, readOptionsOf } from "./choices.ts";
import { deleteUnreservedFolders, reserveFolder } from "./row-files.ts";

const WORKER_FAILED: CheckOutcome = {
  problem: { fault: "browser", message: "The check could not start.", hint: "Check your connection." },
  columnNames: [],
};

async function checkInWorker(
  request: Omit<CheckRequest, "folder">,
  onProgress: (percent: number) => void,
  signal: AbortSignal,
): Promise<CheckOutcome> {
  onProgress(0);
  await deleteUnreservedFolders();
  const { folder, release } = await reserveFolder();
  const worker = new Worker(new URL("./check-worker.ts", import.meta.url));
  let outcome: CheckOutcome | undefined;
  try {
    outcome = await new Promise<CheckOutcome>((resolve, reject) => {
      signal.throwIfAborted();
      signal.addEventListener("abort", () => reject(signal.reason));
      worker.addEventListener("error", () => resolve(WORKER_FAILED));
      worker.addEventListener("message", ({ data }) =>
        typeof data === "number" ? onProgress(data) : resolve(data),
      );
      worker.postMessage({ ...request, folder } satisfies CheckRequest);
    });
    return outcome;
  } finally {
    worker.terminate();
    // A draft or an order may use checked rows for as long as the tab is open.
    if (outcome?.rows === undefined) release();
  }
}

/** Checks a draft's data, and starts over when the data or the way to read it changes. */
export function useDataCheck(draft: Draft, originals: readonly PickedFile[], start: StartModel | undefined) {
  const [percent, setPercent] = useState(0);
  const options = readOptionsOf(choicesOf(draft));
  const { data, error, isFetching, refetch } = useQuery({
    queryKey: ["data check", draft.recipe?.data, options, start?.version],
    queryFn: ({ signal }) =>
      checkInWorker({ originals, options: { ...options, earlier: start?.earlier } }, setPercent, signal),
    staleTime: "static",
    structuralSharing: false,
    networkMode: "always",
    retry: false,
  });
  const outcome = isFetching ? undefined : error ? WORKER_FAILED : data;
  return { outcome, percent, retry: () => void refetch() };
}

/** The state that the dialogs for predict and export share: the tuned run, and the way from a recipe's task to an order. */
import type { PickedFile } from "@dekuper/client";
import {
  MAX_TUNED_FILE_BYTES,
  type RecipeTask,
  renderRecipeTask,
  TUNED_FILES,
  type TunedRun,
  tunedRunOf,
} from "@dekuper/tune/recipes";
import { skipToken, useQuery } from "@tanstack/react-query";
import { type Draft, newDraft, TASK_FILE } from "../draft/draft.ts";
import { outputSourceOf, readTexts } from "../files/transfer.ts";
import { useRunViewStore } from "../supervisor/use-watch.ts";
import { idOf } from "../watch/run-states.ts";
import type { RunSectionProps } from "../watch/run-view.ts";

const DATA_FOLDER = "data";

/** The held-out rows quote the data, so the browser stores none of this. */
export function useTunedRun({ run, view, spec }: RunSectionProps) {
  const watch = useRunViewStore(run);
  return useQuery({
    queryKey: ["tuned run", idOf(run), spec !== undefined],
    queryFn:
      watch && !view.isDeleted
        ? async (): Promise<TunedRun> =>
            tunedRunOf(run, spec, await readTexts(outputSourceOf(watch), TUNED_FILES, MAX_TUNED_FILE_BYTES))
        : skipToken,
    staleTime: Number.POSITIVE_INFINITY,
    structuralSharing: false,
    retry: 1,
  });
}

/** `data` has the files of the task's data folder that are not in `files`. */
export function draftOfFollowUp({ task, files }: RecipeTask, data: readonly PickedFile[] = []): Draft {
  const now = Date.now();
  const isData = (path: string): boolean => path.startsWith(`${DATA_FOLDER}/`);
  const written = Object.entries(files).flatMap(([path, text]) =>
    isData(path) ? { path, blob: new Blob([text]) } : [],
  );
  return newDraft({
    yaml: renderRecipeTask(task),
    texts: Object.fromEntries(Object.entries(files).filter(([path]) => !isData(path))),
    // Stored copies are told apart by size and modification time.
    files: [...written, ...data].map(({ path, blob }) => ({
      path,
      blob: new File([blob], path, { lastModified: now }),
    })),
    sources: [{ name: DATA_FOLDER, isProject: false, addedAt: now, leftOut: [] }],
    start: TASK_FILE,
  });
}

/** Reads a recipe's result. The browser caches the report and the model card, but never the samples, which quote the data. */
import { OUTPUT_PREFIX } from "@dekuper/client/internal/results";
import { parseRecipeReport, parseRecipeSamples, RECIPE_RESULT } from "@dekuper/tune/recipes";
import { skipToken, useQuery } from "@tanstack/react-query";
import { outputSourceOf, readTexts } from "../files/transfer.ts";
import { runCache } from "../storage/run-cache.ts";
import { useRunViewStore } from "../supervisor/use-watch.ts";
import { idOf } from "../watch/run-states.ts";
import type { RunSectionProps } from "../watch/run-view.ts";
import type { RunViewStore } from "../watch/view-store.ts";

const MODEL_CARD = `${RECIPE_RESULT.model}/README.md`;
const MAX_REPORT_BYTES = 256 * 1024;
const MAX_SAMPLES_BYTES = 4 * 2 ** 20;

/** Holds the files as the recipe wrote them, so the report carries its own version. */
const cache = runCache<ReadonlyMap<string, string>>("histories");

async function readReport(watch: RunViewStore) {
  const { status, files } = watch.view;
  const key = `model ${idOf(watch.run)}`;
  const paths = [RECIPE_RESULT.report, MODEL_CARD];
  // A resumed run that fails still has the report of the run before it.
  const hasReport =
    status?.result?.statement.outcome === "Success" &&
    paths.every((wanted) =>
      files.some(({ path, size }) => OUTPUT_PREFIX + path === wanted && size <= MAX_REPORT_BYTES),
    );
  const cached = await cache.get(key);
  const texts =
    cached ?? (hasReport ? await readTexts(outputSourceOf(watch), paths, MAX_REPORT_BYTES) : undefined);
  const report = parseRecipeReport(texts?.get(RECIPE_RESULT.report) ?? "");
  if (texts === undefined || report === undefined) return null;
  if (cached === undefined) await cache.put(key, texts);
  return { ...report, card: texts.get(MODEL_CARD) };
}

async function readSamples(watch: RunViewStore) {
  if (watch.view.isDeleted) return [];
  const texts = await readTexts(outputSourceOf(watch), [RECIPE_RESULT.samples], MAX_SAMPLES_BYTES);
  return parseRecipeSamples(texts.get(RECIPE_RESULT.samples) ?? "");
}

/** The report is null unless the run was a recipe that succeeded. */
export function useTunedModel({ run, view }: Pick<RunSectionProps, "run" | "view">) {
  const watch = useRunViewStore(run);
  const once = { staleTime: Number.POSITIVE_INFINITY, retry: 1 };
  const report = useQuery({
    ...once,
    queryKey: ["recipe report", idOf(run), view.files.length],
    queryFn: watch ? () => readReport(watch) : skipToken,
  });
  const samples = useQuery({
    ...once,
    queryKey: ["recipe samples", idOf(run)],
    queryFn: watch && report.data ? () => readSamples(watch) : skipToken,
  });
  return { report, samples };
}

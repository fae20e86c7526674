import { HUGGING_FACE_URL } from "@dekuper/protocol";
import { planRecipe, recipeTaskOf, type StartModel } from "@dekuper/tune/recipes";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useEffect, useEffectEvent, useRef } from "react";
import { useSettled } from "../../ui/use-settled.ts";
import type { Draft } from "../draft/draft.ts";
import { isFormEditable } from "../draft/edit.ts";
import type { RecipePanelProps } from "../draft/recipe.ts";
import { useNodes } from "../market/market-queries.ts";
import type { CheckedRows } from "./check-files.ts";
import { choicesOf, openQuestions } from "./choices.ts";
import { addressOfModel } from "./earlier-model.tsx";
import { recipeRequestOf, resumeConflictsOf, withGeneratedTask } from "./recipe-draft.ts";

/** How long typing must pause before the model is looked up, in milliseconds. */
const LOOKUP_DEBOUNCE_MS = 400;

/** Changes whenever the draft needs another task. */
const versionOf = (draft: Draft): string =>
  JSON.stringify([
    draft.recipe?.data,
    draft.recipe?.choices,
    draft.recipe?.earlier,
    recipeRequestOf(draft),
    draft.secrets.HF_TOKEN,
  ]);

/** Generates the task for rows that have passed the check, and puts both into the draft, which can then be ordered. */
export function useRecipeTask(
  { draft, change }: RecipePanelProps,
  rows: CheckedRows,
  start: StartModel | undefined,
) {
  const { data: nodes, error: marketError } = useNodes();
  const offered = nodes
    ?.flatMap(({ offer, isRetired }) => (isRetired ? [] : (offer?.machines ?? [])))
    .filter(({ gpus }) => gpus > 0);
  const version = versionOf(draft);
  const isSettled = useSettled(version, LOOKUP_DEBOUNCE_MS) === version;
  const {
    data: plan,
    error,
    isPlaceholderData,
    refetch,
  } = useQuery({
    queryKey: ["recipe task", version, rows.data.digest, offered !== undefined],
    queryFn: async ({ signal }) => {
      const { name, gpu, ...request } = recipeRequestOf(draft);
      const login = { endpoint: HUGGING_FACE_URL, token: draft.secrets.HF_TOKEN?.trim() ?? "" };
      // One GPU is the form's default. The SDK's is the same, except on a market without GPUs.
      const plan = await planRecipe(
        { ...request, start, data: rows.data, gpu: gpu === "1" ? undefined : gpu, offered },
        { login, signal },
      );
      const earlier = draft.recipe?.earlier;
      const weights = start && earlier && { ...start, from: addressOfModel(earlier) };
      return { ...plan, ...(await recipeTaskOf({ ...plan, start: weights, name, data: rows.data })) };
    },
    enabled: isSettled && Boolean(nodes ?? marketError),
    placeholderData: keepPreviousData,
    staleTime: "static",
    gcTime: 0,
    retry: false,
  });
  const conflicts = plan ? resumeConflictsOf(draft, plan) : [];
  // A resumed run must get the rows that it had, so its questions are settled.
  const questions = draft.resume ? [] : openQuestions(plan?.questions ?? [], choicesOf(draft));
  const ready =
    isPlaceholderData || conflicts.length + questions.length > 0 || !isFormEditable(draft) ? undefined : plan;
  const handOver = useEffectEvent((task: NonNullable<typeof ready>) =>
    change((now) => (versionOf(now) === version ? withGeneratedTask(now, task, rows) : now)),
  );
  const handed = useRef(ready);
  const isChecked = draft.recipe?.isChecked;
  useEffect(() => {
    if (ready && (!isChecked || handed.current !== ready)) void handOver(ready);
    handed.current = ready;
  }, [ready, isChecked]);
  return {
    plan,
    conflicts,
    questions: isPlaceholderData ? [] : questions,
    error,
    retry: () => void refetch(),
  };
}

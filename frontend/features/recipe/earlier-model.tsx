/** Continues the model of an earlier run. The browser reads only its configuration, and the providers copy the weights. */
import type { RunOverview } from "@dekuper/client";
import { OUTPUT_PREFIX } from "@dekuper/client/internal/results";
import { MAX_TUNED_FILE_BYTES, RECIPE_RESULT, type StartModel, startModelOf } from "@dekuper/tune/recipes";
import { skipToken, useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Skeleton } from "../../ui/page.tsx";
import type { EarlierRun } from "../draft/draft.ts";
import { outputSourceOf, readTexts } from "../files/transfer.ts";
import { useRun } from "../supervisor/run-queries.ts";
import { useRunView, useRunViewStore } from "../supervisor/use-watch.ts";
import type { RunViewStore } from "../watch/view-store.ts";

const MODEL_PREFIX = `${RECIPE_RESULT.model.slice(OUTPUT_PREFIX.length)}/`;

interface Props {
  readonly earlier: EarlierRun;
  readonly children: (start: StartModel) => ReactNode;
}

/** The input from which a task gets the weights. */
export const addressOfModel = ({ id }: EarlierRun): string => `run://${id}/${MODEL_PREFIX.slice(0, -1)}`;

async function readStartModel(watch: RunViewStore, { id, name }: EarlierRun): Promise<StartModel> {
  const files = watch.view.files.filter(({ path }) => path.startsWith(MODEL_PREFIX));
  const read = async (path: string): Promise<string> =>
    (await readTexts(outputSourceOf(watch), [path], MAX_TUNED_FILE_BYTES)).get(path) ?? "";
  const sizes = new Map(files.map(({ path, size }) => [path.slice(MODEL_PREFIX.length), size]));
  return startModelOf({
    name,
    version: id,
    sizes,
    read: async (path) => (sizes.has(path) ? read(`${RECIPE_RESULT.model}/${path}`) : ""),
    dataset: await read(RECIPE_RESULT.dataset),
  });
}

export function EarlierModelNotice({ name, onLeave }: EarlierRun & { onLeave: () => void }) {
  return (
    <Notice tone="info">
      <div className="row spread">
        <p>The training continues the model of {name}, and compares the result with it.</p>
        <Button size="small" onClick={onLeave}>
          Start from a base model
        </Button>
      </div>
    </Notice>
  );
}

const Unavailable = ({ name }: EarlierRun) => (
  <Notice tone="bad" alert>
    No provider has the model of {name} for this account. Start from a base model, or give your downloaded
    result to <code>dekuper tune</code>.
  </Notice>
);

/** Shows its children once the model is known. */
export function WithEarlierModel(props: Props) {
  const { data: run } = useRun(props.earlier.id);
  if (run === undefined) return <Skeleton height="8rem" />;
  return run ? <WithModelOf run={run} {...props} /> : <Unavailable {...props.earlier} />;
}

function WithModelOf({ run, earlier, children }: Props & { run: RunOverview }) {
  const watch = useRunViewStore(run);
  const { isSettled, isDeleted, files } = useRunView(run);
  const { data, error, refetch } = useQuery({
    queryKey: ["start model", earlier.id],
    queryFn: watch && isSettled && files.length > 0 ? () => readStartModel(watch, earlier) : skipToken,
    staleTime: Number.POSITIVE_INFINITY,
    structuralSharing: false,
    retry: 1,
  });
  if (isDeleted || watch === undefined) return <Unavailable {...earlier} />;
  if (error) return <ErrorNotice error={error} onRetry={() => void refetch()} />;
  return data ? children(data) : <Skeleton height="8rem" />;
}

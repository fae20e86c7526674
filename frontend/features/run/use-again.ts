import { rateOfAll, readCommitments, shortfallOf } from "@dekuper/client";
import { DekuperError, type TaskSpec } from "@dekuper/protocol";
import { useMutation } from "@tanstack/react-query";
import Router from "next/router";
import { type Draft, taskFileOf } from "../draft/draft.ts";
import { withFields } from "../draft/edit.ts";
import { draftOfSpec } from "../draft/from-spec.ts";
import { keepOpened } from "../draft/kept-drafts.ts";
import { releasedDraftOf } from "../draft/released-drafts.ts";
import type { Client } from "../market/client.ts";
import type { PaidRun } from "../market/paid-runs.ts";
import { useClient } from "../market/use-client.ts";
import { originOf } from "../order/sealed-drafts.ts";
import { usePlaceOrder } from "../order/use-place-order.tsx";

/** Returns the draft from which this browser has ordered a run. Of a sweep, only that trial. What was resumed goes on again. */
async function ownDraft(client: Client, { taskId }: PaidRun): Promise<Draft | undefined> {
  const { draft, order } = (await originOf(client, taskId)) ?? {};
  if (draft === undefined) return releasedDraftOf(taskId);
  const { name, env } = taskFileOf(draft, order?.trial?.number);
  return {
    ...(order?.trial ? withFields(draft, { name, env }) : draft),
    sweep: undefined,
    resume: draft.resume && taskId,
  };
}

/**
 * Orders a run again, at no more than its price. It opens the form instead if it gets a change, if the balance is short, or if the run
 * was resumed or ordered elsewhere.
 */
export function useAgain(run: PaidRun, spec: TaskSpec | undefined) {
  const client = useClient();
  const { place, isPlacing, dialogs } = usePlaceOrder();
  const { mutate, isPending, error } = useMutation({
    mutationFn: async (change: ((draft: Draft) => Draft) | undefined) => {
      if (client === undefined) return;
      const own = await ownDraft(client, run);
      const ratePerHour = rateOfAll(run.tasks.slice(0, 1));
      const isShort = async () =>
        shortfallOf(await readCommitments(client.market, run.consumer), { ...run.order, ratePerHour });
      if (own && !own.resume && change === undefined && !(await isShort()))
        return place({ draft: own, ratePerHour });
      const draft = own ?? (spec && draftOfSpec(spec, client.market.network));
      if (draft === undefined)
        throw new DekuperError(
          "INPUT_MISSING",
          "This browser did not order the run, and its provider does not give the task.",
          { hint: "Add its task.yaml under New run." },
        );
      await keepOpened(change?.(draft) ?? draft);
      await Router.push("/submit");
    },
  });
  return { again: mutate, isBusy: isPending || isPlacing || client === undefined, error, dialogs };
}

/** Puts the cause of a failure above a draft. */
export const withCause = (draft: Draft, cause: string): Draft => ({
  ...draft,
  note: [`The last run failed: ${cause}`, draft.note].filter(Boolean).join("\n"),
});

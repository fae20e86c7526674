import type { RunOverview } from "@dekuper/client";
import { readCommitments, shortfallOf } from "@dekuper/client";
import type { AccountSigner } from "@dekuper/client/internal/account";
import { totalRateOf } from "@dekuper/client/internal/offers";
import { DekuperError, type TaskSpec } from "@dekuper/protocol";
import { useMutation } from "@tanstack/react-query";
import Router from "next/router";
import type { Hex } from "viem";
import { type Draft, taskFileOf } from "../draft/draft.ts";
import { withFields } from "../draft/edit.ts";
import { draftOfSpec } from "../draft/from-spec.ts";
import { saveImportedDraft } from "../draft/kept-drafts.ts";
import { draftOfRun } from "../draft/sealed-drafts.ts";
import { usePlaceOrder } from "../order/use-place-order.tsx";
import { useSupervision } from "../supervisor/supervision-provider.tsx";

/**
 * Returns the draft from which this browser ordered a run. A trial that has not succeeded runs again in its sweep. Any other
 * trial, and one that `change` resumes, becomes a run of its own. If the run resumed an earlier run, the returned draft
 * resumes this run in turn.
 */
async function draftForRerun(
  access: AccountSigner,
  { id, taskId, local, end }: RunOverview,
  change: ((draft: Draft) => Draft) | undefined,
): Promise<Draft | undefined> {
  const draft = await draftOfRun(access, local ?? { id: taskId, origin: {} });
  if (draft === undefined) return undefined;
  const trial = local?.trial;
  if (trial && draft.sweep && end?.kind !== "succeeded" && !(change?.(draft) ?? draft).resume)
    return { ...draft, onlyFailed: true };
  const { env, command } = taskFileOf(draft, trial?.position);
  const hasOverrides = `${command}` !== `${taskFileOf(draft).command}`;
  return {
    ...(trial ? withFields(draft, { name: local.name, env, ...(hasOverrides && { command }) }) : draft),
    sweep: undefined,
    resume: draft.resume && (id as Hex),
  };
}

/**
 * Offers to order a run again. It opens the New run form instead if the caller passes a change, if the balance is too low,
 * or if the run has added files, was resumed, or was ordered outside this browser.
 */
export function useRerun(run: RunOverview, spec: TaskSpec | undefined) {
  const access = useSupervision()?.dekuper.account.access();
  const { place, isPlacing, dialogs } = usePlaceOrder();
  const { mutate, isPending, error } = useMutation({
    mutationFn: async (change: ((draft: Draft) => Draft) | undefined) => {
      if (access === undefined) return;
      const own = await draftForRerun(access, run, change);
      const ratePerHour = totalRateOf(run.tasks.slice(0, 1));
      const isShort = async () =>
        shortfallOf(await readCommitments(access.market, access.key.account.address), {
          ...run.order,
          ratePerHour,
        });
      if (
        own?.files.length === 0 &&
        !own.sources?.length &&
        !own.resume &&
        change === undefined &&
        !(await isShort())
      )
        return place({ draft: own });
      const draft = own ?? (spec && draftOfSpec(spec, access.market.network));
      if (draft === undefined)
        throw new DekuperError(
          "INPUT_MISSING",
          "This browser did not order the run, and its provider did not return its settings.",
          { hint: "Add its task.yaml under New run." },
        );
      await saveImportedDraft(change?.(draft) ?? draft);
      await Router.push("/submit");
    },
  });
  return { again: mutate, isBusy: isPending || isPlacing || access === undefined, error, dialogs };
}

/** Adds the cause of the last run's failure to the notice shown above a draft. */
export const withFailureNote = (draft: Draft, cause: string): Draft => ({
  ...draft,
  note: [`The last run failed: ${cause}`, draft.note].filter(Boolean).join("\n"),
});

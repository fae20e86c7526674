import type { Dekuper, RunOptions } from "@dekuper/client";
import type { IfRunningChoice, PlannedTrial } from "@dekuper/client/internal/runs";
import { taskOfTrial, trialsOf } from "@dekuper/client/internal/tasks";
import type { Hex } from "viem";
import { type Draft, sweepsOf, taskFileOf } from "../draft/draft.ts";
import { loadDraft } from "../draft/load.ts";
import { withoutStaleOriginals } from "../draft/recipe.ts";
import { readEncryptedDraft, storeEncryptedDraft } from "../draft/sealed-drafts.ts";
import { withSecretsExtracted } from "../draft/secrets.ts";

type Submission = Parameters<Dekuper["submit"]>[0][number];

export interface OrderPrompts
  extends Required<
    Pick<
      RunOptions,
      "confirm" | "confirmSecrets" | "confirmStrangers" | "trust" | "allow" | "onEvent" | "signal"
    >
  > {
  /** Asks the user what to do when a different run with the same name is active. */
  choose(): Promise<IfRunningChoice>;
  /** Asks whether to pay again for trials that have succeeded with the same code and data. */
  askToRerun(kept: readonly PlannedTrial[], unseenInputs: readonly string[]): Promise<boolean>;
}

export const ORDER_ID_PREFIX = "order-";

/** Creates one submission for a draft, or one for each trial of its sweep. `sealed` identifies the draft's stored copy. */
export function submissionsOf(
  draft: Draft,
  { sealed, trust, signal }: Pick<RunOptions, "trust" | "signal"> & { readonly sealed?: Hex } = {},
): [Submission, ...Submission[]] {
  const file = taskFileOf(withSecretsExtracted(draft));
  const { name } = file;
  return trialsOf(sweepsOf(draft)).map((values, at): Submission => {
    const trial = sweepsOf(draft).length > 0 ? { sweep: name, number: at + 1, values } : undefined;
    return {
      origin: { project: name, draft: sealed },
      trial,
      file: trial && taskOfTrial(file, trial.number, values),
      load: (access, salt) => loadDraft(access, draft, { trial: trial?.number, salt, trust, signal }),
    };
  }) as [Submission];
}

/** Returns the SDK's options for the parts of a draft that are not in its task file. */
export const runOptionsOf = ({ resume, managed }: Draft): RunOptions => ({
  resume,
  // A managed run waits anyway. With this option, it would lock the price of a longer wait even if a provider is free.
  wait: managed === undefined,
  managed: managed !== undefined,
  controller: managed?.controller && [managed.controller],
  controllerDisk: managed?.disk?.trim() || undefined,
});

/**
 * Records a draft's runs, which their controller or any open tab then orders. Returns the path of the page that shows them, or that
 * shows an identical run if one is already active.
 */
export async function placeOrder(dekuper: Dekuper, draft: Draft, questions: OrderPrompts): Promise<string> {
  const { confirm, confirmSecrets, confirmStrangers, choose, askToRerun, trust, allow, onEvent, signal } =
    questions;
  const { key } = dekuper.account.access();
  const sealed = await storeEncryptedDraft(key, await withoutStaleOriginals(draft));
  // Submit from the stored copy, so that every provider gets the same files even if they change on disk.
  const submissions = submissionsOf((await readEncryptedDraft([key], sealed)) ?? draft, {
    sealed,
    trust,
    signal,
  });
  const hasHistory = async (sweep: string) =>
    (await dekuper.account.list()).some((run) => run.sweep === sweep);
  const { trial } = submissions[0];
  const { sweep } =
    trial && (await hasHistory(trial.sweep)) ? await dekuper.propose(submissions, { trust, signal }) : {};
  const kept = sweep?.trials.filter(({ action }) => action === "keep") ?? [];
  const handles = await dekuper.submit(submissions, {
    ...runOptionsOf(draft),
    rerun: kept.length > 0 && (await askToRerun(kept, sweep?.unseenInputs ?? [])),
    by: "app",
    ifRunning: async (namesakes, preset) =>
      preset && namesakes.every(({ run }) => run.phase !== "warm") ? preset : choose(),
    confirm,
    confirmSecrets,
    confirmStrangers,
    allow,
    onEvent,
    signal,
  });
  await Promise.all(handles.map((handle) => handle.release()));
  const { sweepId } = (await handles[0]?.local())?.trial ?? {};
  if (trial) return kept.length > 0 ? `/runs?sweep=${sweepId}` : "/runs";
  return `/runs/${ORDER_ID_PREFIX}${handles[0]?.id}`;
}

import type { Dekuper, Proposal, RunOptions } from "@dekuper/client";
import type { IfRunningChoice } from "@dekuper/client/internal/runs";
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
  askToRerun(proposal: Proposal): Promise<boolean>;
}

export const ORDER_ID_PREFIX = "order-";

/** Creates one submission for a draft, or one for each trial of its sweep. `sealed` identifies the draft's stored copy. */
export function submissionsOf(
  draft: Draft,
  { sealed, trust, signal }: Pick<RunOptions, "trust" | "signal"> & { readonly sealed?: Hex } = {},
): [Submission, ...Submission[]] {
  const file = taskFileOf(withSecretsExtracted(draft));
  const { name } = file;
  const sweeps = sweepsOf(draft);
  return trialsOf(sweeps).map((values, at): Submission => {
    const trial = sweeps.length > 0 ? { sweep: name, number: at + 1, values } : undefined;
    return {
      origin: { project: name, draft: sealed },
      trial,
      file: trial && taskOfTrial(file, trial.number, values),
      load: (access, salt) => loadDraft(access, draft, { trial: trial?.number, salt, trust, signal }),
    };
  }) as [Submission];
}

/** Returns the SDK's options for the parts of a draft that are not in its task file. */
export const runOptionsOf = ({ resume, managed, onlyFailed }: Draft): RunOptions => ({
  resume,
  onlyFailed,
  // A managed run waits anyway. With this option, it would lock the price of a longer wait even if a provider is free.
  wait: managed === undefined,
  managed: managed !== undefined,
  controller: managed?.controller && [managed.controller],
  controllerDisk: managed?.disk?.trim() || undefined,
});

/** Matches a sweep's trials with the earlier ones. Returns undefined if there are none. */
export async function proposeRepeat(
  dekuper: Dekuper,
  submissions: readonly Submission[],
  options: Pick<RunOptions, "trust" | "signal" | "onlyFailed">,
): Promise<Proposal | undefined> {
  const name = submissions[0]?.trial?.sweep;
  const hasHistory = name !== undefined && (await dekuper.account.list()).some(({ sweep }) => sweep === name);
  return hasHistory ? dekuper.propose(submissions, options) : undefined;
}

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
  const repeat = draft.onlyFailed ? undefined : await proposeRepeat(dekuper, submissions, { trust, signal });
  const keeps = repeat?.sweep?.trials.some(({ action }) => action === "keep") === true;
  const handles = await dekuper.submit(submissions, {
    ...runOptionsOf(draft),
    rerun: keeps && (await askToRerun(repeat)),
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
  if (submissions[0].trial) return keeps || draft.onlyFailed ? `/runs?sweep=${sweepId}` : "/runs";
  return `/runs/${ORDER_ID_PREFIX}${handles[0]?.id}`;
}

/** What a recipe's plan can foresee: how long the run will take, and whether this browser can back it up. */

import { costOf, formatCost, formatSeconds, type Token } from "@dekuper/protocol";
import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { Notice } from "../../ui/notice.tsx";
import type { Draft } from "../draft/draft.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { backupProblemOf, expectedSeconds, formatRoughBytes } from "./estimate.ts";
import type { Plan } from "./use-plan.ts";

interface Props {
  readonly draft: Draft;
  readonly plan: Plan;
}

const estimateOf = ({ recipe }: Draft) => (recipe?.isChecked ? recipe.estimate : undefined);

export function CostEstimate({ draft, plan: { task, ratePerHour, runs }, token }: Props & { token: Token }) {
  const estimate = estimateOf(draft);
  // A resumed run has only part of the work left.
  if (!estimate || !task || ratePerHour === undefined || draft.resume) return null;
  const [least, most] = expectedSeconds(estimate.trainingSeconds, task.spec.duration);
  const costFor = (seconds: number): bigint => costOf(ratePerHour, seconds) * BigInt(runs);
  return (
    <p>
      Roughly {formatCost(costFor(least), token)} to {formatCost(costFor(most), token)}, for{" "}
      {formatSeconds(least)} to {formatSeconds(most)}
    </p>
  );
}

/** `children` are the remedies for a backup that may not fit. */
export function BackupForecast({ draft, plan, children }: Props & { children: ReactNode }) {
  const bytes = estimateOf(draft)?.checkpointBytes;
  const supervision = useSupervision();
  const { data: storage } = useQuery({
    queryKey: ["storage estimate", bytes],
    queryFn: async () => (await navigator.storage?.estimate?.()) ?? {},
    networkMode: "always",
  });
  if (!bytes || !supervision || !storage || draft.managed || plan.ratePerHour === undefined) return null;
  const problem = backupProblemOf(bytes * plan.runs, supervision.hasBackups ? storage : undefined);
  if (problem === undefined)
    return (
      <p className="muted">
        While this site is open, your browser backs up the run's checkpoint, of up to about{" "}
        {formatRoughBytes(bytes)}.
      </p>
    );
  return (
    <Notice tone="warning">
      <p>{problem} Without a backup, a lost provider would cost all work.</p>
      {children}
    </Notice>
  );
}

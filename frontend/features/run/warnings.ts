/** The warnings that follow from a running run's status. */

import type { RunOverview } from "@dekuper/client";
import { UNUSED_GPU_WARNING, warningsOfSites } from "@dekuper/client/internal/runs";
import { costOf, formatCost, formatSeconds, type TaskSpec, type Token } from "@dekuper/protocol";
import type { RunView } from "../watch/run-view.ts";
import { idleSeconds } from "../watch/usage.ts";

interface Facts {
  readonly run: Pick<RunOverview, "taskId" | "leases" | "ratePerHour">;
  readonly view: Pick<RunView, "sites" | "status" | "usage">;
  readonly spec: Pick<TaskSpec, "env"> | undefined;
  readonly isSimulated: boolean;
  readonly token: Token;
  /** Unix time. */
  readonly now: number;
}

/** A simulated GPU is always idle. A recipe's user has no script to change, so the advice about one is left out. */
export function statusWarningsOf({ run, view, spec, isSimulated, token, now }: Facts): string[] {
  const { sites = [], status, usage } = view;
  const isRecipe = spec?.env.RECIPE !== undefined;
  const overdueSince = Math.min(...sites.map((site) => site?.overdueSince ?? now));
  const warnings = warningsOfSites(run, sites).flatMap(({ kind, message }) => {
    switch (kind) {
      case "snapshot-overdue":
        return isRecipe ? `A restart would lose the last ${formatSeconds(now - overdueSince)}.` : message;
      case "slow-copy":
        return isRecipe ? [] : message; // a recipe saves every few minutes, so it needs no last save
      case "gpu-unused":
        if (isSimulated) return [];
        return isRecipe ? "The run trains without its GPU. Move it to another provider." : UNUSED_GPU_WARNING;
      case "began-again":
      case "provider-disk-full":
        return []; // the supervisor reports these
      default:
        return message;
    }
  });
  const idle = idleSeconds(usage, now);
  if (idle && !isSimulated && !sites.some((site) => site?.isGpuUnused)) {
    const gpus = (status?.workers.length ?? 1) > 1 ? "The GPUs of worker-0" : "GPUs";
    const cost = formatCost(costOf(run.ratePerHour, idle), token);
    warnings.push(`${gpus} idle for ${formatSeconds(idle)}: ${cost} spent.`);
  }
  return [...new Set(warnings)];
}

import type { RunOverview } from "@dekuper/client";
import type { PaymentLine } from "@dekuper/client/internal/account";
import type { CommandContext } from "../../context/context.ts";

/** The individual payments made for a run. */
export interface Payments {
  readonly lines: readonly PaymentLine[];
  /** False if some of the run's payments are missing from `lines`, because the RPC limits the event logs per request. */
  readonly isComplete: boolean;
}

/** Reads a run's payments from the chain: all of them with `isThorough`, otherwise those that a few RPC requests find. */
export async function paymentsOf(
  context: CommandContext,
  run: RunOverview,
  isThorough: boolean,
): Promise<Payments> {
  if (run.paid === 0n) return { lines: [], isComplete: true };
  const { market } = await context.session();
  const tasks = new Set(run.tasks.map(({ taskId }) => taskId));
  const statement = isThorough
    ? await market.statement(run.consumer, { from: run.orderedAt }, context.scan)
    : await market.focusedStatement?.(run.consumer, { runs: run.tasks, hasBalances: context.out.json });
  const lines = (statement?.lines ?? []).filter(
    (line): line is PaymentLine => line.kind === "spent" && tasks.has(line.taskId),
  );
  return { lines, isComplete: lines.reduce((sum, { amount }) => sum + amount, 0n) >= run.paid };
}

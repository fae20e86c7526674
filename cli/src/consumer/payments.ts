import type { RunOverview } from "@dekuper/client";
import type { PaymentLine } from "@dekuper/client/internal";
import type { CommandContext } from "../context.ts";

/** The single payments of a run. */
export interface Payments {
  readonly lines: readonly PaymentLine[];
  /** False if they add up to less than the run has paid, because the RPC serves few logs at once. */
  readonly isComplete: boolean;
}

/** Reads a run's payments: those that cost only a few requests, or with `isThorough` all. */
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
    : await market.recentStatement(run.consumer);
  const lines = (statement?.lines ?? []).filter(
    (line): line is PaymentLine => line.kind === "spent" && tasks.has(line.taskId),
  );
  return { lines, isComplete: lines.reduce((sum, { amount }) => sum + amount, 0n) >= run.paid };
}

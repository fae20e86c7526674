/** Repeats and names the deletions that providers have not confirmed, for the commands that users type anyway. */
import type { DeletionReport } from "@dekuper/client";
import { formatPathList } from "@dekuper/client/internal/runs";
import { escapeControls } from "@dekuper/client/internal/trust";
import type { CommandContext } from "../context/context.ts";
import type { Terminal } from "../output/terminal.ts";

type PendingDeletions = DeletionReport["pending"];

/** A failure here must not fail the command, and the next one tries again. */
export async function retryDeletions(context: CommandContext): Promise<PendingDeletions> {
  const dekuper = await context.dekuper();
  return dekuper.retryDeletions({ isBackground: true, signal: context.signal }).catch(() => []);
}

export function printPendingDeletions(out: Terminal, pending: PendingDeletions): void {
  if (pending.length === 0) return;
  out.line();
  out.warningParagraph("These providers have not confirmed a deletion:");
  for (const { provider, runs, reason } of pending) {
    const names = formatPathList([...new Set(runs.map(({ name }) => name))]);
    out.paragraph(escapeControls(`${provider}, of ${names}. ${reason}`));
  }
  out.paragraph("`dekuper list` and `dekuper run` ask them again.");
}

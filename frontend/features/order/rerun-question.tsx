import type { Proposal } from "@dekuper/client";
import { formatPathList } from "@dekuper/client/internal/runs";
import { describeTrial } from "@dekuper/client/internal/tasks";
import { formatCost } from "@dekuper/protocol";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";

/** Asks whether a repeated sweep keeps the trials that have succeeded, with the price of each answer. */
export function RerunQuestion({
  proposal: { sweep, trials, price, token },
  onAnswer,
}: {
  proposal: Proposal;
  onAnswer: (rerun: boolean) => void;
}) {
  const { trials: planned = [], unseenInputs = [] } = sweep ?? {};
  const kept = planned.filter(({ action }) => action === "keep");
  const priced = (count: number): string =>
    counted(count, "trial") +
    (price ? ` for at most ${formatCost(price.atMost * BigInt(count), token)}` : "");
  return (
    <div className="stack">
      <p>
        Already run with this code and data:{" "}
        {formatPathList(kept.map(({ name, values }) => `${name} (${describeTrial(values)})`))}.
      </p>
      {unseenInputs.length > 0 && (
        <p>Dekuper cannot see changes in {new Intl.ListFormat("en").format(unseenInputs)}.</p>
      )}
      <Button variant="primary" onClick={() => onAnswer(false)}>
        Keep them, and {trials > 0 ? `run ${priced(trials)}` : "pay nothing"}
      </Button>
      <Button onClick={() => onAnswer(true)}>Run {priced(trials + kept.length)}</Button>
    </div>
  );
}

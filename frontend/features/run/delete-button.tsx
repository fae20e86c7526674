import type { RunOverview } from "@dekuper/client";
import { skipToken, useQuery, useQueryClient } from "@tanstack/react-query";
import Router from "next/router";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { formatTime } from "../../ui/format-time.ts";
import { Notice } from "../../ui/notice.tsx";
import { shortHex } from "../../ui/short-hex.ts";
import { useAction } from "../market/use-action.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";

/** Several runs can have one name, so this says which are meant. */
function describeRuns(runs: readonly RunOverview[]): string {
  const [first, second] = runs.toSorted((one, other) => one.startedAt - other.startedAt);
  if (first === undefined) return "";
  const start = formatTime(first.startedAt, "second");
  return second
    ? `${runs.length} runs, the first of which started on ${start}.`
    : `Run ${shortHex(first.taskId)}, which started on ${start}.`;
}

/** Deletes an ended run, or all runs of a group, after a confirmation. It then opens the list of runs. */
export function DeleteButton({
  name,
  runs,
  size = "medium",
}: {
  name: string;
  runs: readonly RunOverview[];
  size?: "small" | "medium";
}) {
  const supervision = useSupervision();
  const queries = useQueryClient();
  const [isOpen, setOpen] = useState(false);
  const deletion = useAction(async () => {
    await supervision?.delete(runs);
    await queries.invalidateQueries({ queryKey: ["deletions"] });
    await Router.push("/runs");
  });
  const { data: loss, isPending } = useQuery({
    queryKey: ["deletion loss", ...runs.map(({ id }) => id)],
    queryFn:
      isOpen && supervision ? async () => (await supervision.dekuper.describeLoss(runs)) ?? null : skipToken,
    staleTime: 0,
    gcTime: 0,
  });
  return (
    <>
      <Button size={size} onClick={() => setOpen(true)}>
        Delete
      </Button>
      <Dialog open={isOpen} title={`Delete ${name}?`} onClose={() => setOpen(false)}>
        <div className="stack">
          <p>{describeRuns(runs)}</p>
          <p>
            This deletes the files, checkpoints, logs and settings{" "}
            {runs.length > 1 && `of all ${runs.length} runs `}at the providers and in this browser, and cannot
            be undone. Your downloads, drafts and volumes stay, and so do the payments on the chain.
          </p>
          {loss && <Notice tone="warning">{loss}</Notice>}
          {deletion.error && <ErrorNotice error={deletion.error} />}
          <Button variant="danger" busy={isPending || deletion.isPending} onClick={() => deletion.mutate()}>
            Delete permanently
          </Button>
        </div>
      </Dialog>
    </>
  );
}

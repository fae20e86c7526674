import { stopRun } from "@dekuper/client";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useAction } from "../market/use-action.ts";
import { useLinks } from "../peers/links-provider.tsx";
import { keepEndReason, keptEndReason } from "../watch/end-reasons.ts";
import type { Shown } from "./use-spec.ts";

/** Asks once, and lets the provider save. After that, or if the provider is silent, one click stops the clock on the chain. */
export function StopButton({
  run,
  view,
  size = "medium",
}: Omit<Shown, "spec"> & { size?: "small" | "medium" }) {
  const market = useMarket();
  const links = useLinks();
  const [isAsking, setAsking] = useState(false);
  const end = (now: boolean): Promise<unknown> => {
    const why = { reason: "requested", by: "app" };
    setAsking(false);
    keepEndReason(run.taskId, why);
    return stopRun({
      market,
      links,
      run: { leases: run.leases.filter(({ state }) => state === "running") },
      why,
      now,
    });
  };
  const [saving, atOnce] = [useAction(() => end(false)), useAction(() => end(true))];
  const stop = atOnce.isIdle ? saving : atOnce;
  const isUrgent =
    view.silentSince !== undefined || stop.isPending || keptEndReason(run.taskId)?.reason === "requested";
  return (
    <>
      <Button
        variant="danger"
        size={size}
        busy={atOnce.isPending}
        onClick={() => (isUrgent ? atOnce.mutate() : setAsking(true))}
      >
        {isUrgent && run.state === "running" ? "Stop paying now" : "Stop"}
      </Button>
      <Dialog open={isAsking} title={`Stop ${run.name}?`} onClose={() => setAsking(false)}>
        <div className="stack">
          <p>You keep what it has written, and can resume it. You pay until the provider has saved that.</p>
          <Button variant="danger" onClick={() => saving.mutate()}>
            Stop and save
          </Button>
        </div>
      </Dialog>
      <Dialog open={stop.error !== null} title="The run may still go on" onClose={stop.reset}>
        <ErrorNotice error={stop.error} />
      </Dialog>
    </>
  );
}

"use client";

import { type RunRef, stopRun } from "@dekuper/client";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useAction } from "../market/use-action.ts";
import { useLinks } from "../peers/links-provider.tsx";
import { keepEndReason } from "../watch/end-reasons.ts";

/** Ends a run: the provider saves what was written. No wallet window opens. */
export function StopButton({ run }: { run: RunRef }) {
  const market = useMarket();
  const links = useLinks();
  const stop = useAction(() => {
    const why = { reason: "requested", by: "app" };
    keepEndReason(run.taskId, why);
    return stopRun({ market, links, run, why });
  });
  return (
    <>
      <Button variant="danger" busy={stop.isPending} onClick={() => stop.mutate()}>
        {stop.isPending ? "Stopping" : "Stop"}
      </Button>
      {stop.error !== null && <ErrorNotice error={stop.error} />}
    </>
  );
}

import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { useAction } from "../market/use-action.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import type { Sweep } from "./listing.ts";

/** Stops a whole sweep or list after a confirmation, with the members that wait on another machine. */
export function GroupStopButton({ sweep: { id, name, noun, runs, tally, canStop } }: { sweep: Sweep }) {
  const supervision = useSupervision();
  const [isOpen, setOpen] = useState(false);
  const stop = useAction(async () => {
    const [first] = runs;
    if (first) await supervision?.stopGroup(first.consumer, id);
    setOpen(false);
  });
  if (!canStop && !isOpen) return null;
  return (
    <>
      <Button variant="danger" size="small" busy={stop.isPending} onClick={() => setOpen(true)}>
        Stop
      </Button>
      <Dialog open={isOpen} title={`Stop all of ${name}?`} onClose={() => setOpen(false)}>
        <div className="stack">
          <p>
            {tally.running && `This stops ${counted(tally.running, `running ${noun}`)}. `}
            No waiting {noun} starts, whichever machine has submitted it. You keep all that has been written,
            and pay until the providers have saved it.
          </p>
          {stop.error && <ErrorNotice error={stop.error} />}
          <Button variant="danger" busy={stop.isPending} onClick={() => stop.mutate()}>
            Stop all and save
          </Button>
        </div>
      </Dialog>
    </>
  );
}

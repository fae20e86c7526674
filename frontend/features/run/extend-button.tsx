import { extendRun } from "@dekuper/client";
import { costOf, formatCost, parseSeconds, type Token } from "@dekuper/protocol";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { TextField } from "../../ui/field.tsx";
import { Notice } from "../../ui/notice.tsx";
import { unlessWrong } from "../draft/edit.ts";
import type { Client } from "../market/client.ts";
import type { PaidRun } from "../market/paid-runs.ts";
import { useAction } from "../market/use-action.ts";

/** Gives a run more time at the same price. It asks again before that passes the run's budget. */
export function ExtendButton({ client, run, token }: { client: Client; run: PaidRun; token: Token }) {
  const [isOpen, setOpen] = useState(false);
  const [text, setText] = useState("1h");
  /** The most that the run would cost, once the user has been told that this is above its budget. */
  const [above, setAbove] = useState<bigint>();
  const seconds = unlessWrong(() => parseSeconds(text));
  const extending = useAction(
    async (seconds: number) => {
      const record = await client.store.load(run.taskId);
      const limit = above ?? record?.budget;
      const confirm = async ({ atMost }: { atMost: bigint }) => {
        const isWithin = limit === undefined || atMost <= limit;
        setAbove(isWithin ? undefined : atMost);
        return isWithin;
      };
      await extendRun({ ...client, run: record ?? run, seconds, confirm });
      if (record && above) await client.store.save({ ...record, budget: above });
    },
    () => setOpen(false),
  );
  const type = (text: string) => {
    setText(text);
    setAbove(undefined);
    extending.reset();
  };
  return (
    <>
      <Button onClick={() => setOpen(true)}>Extend</Button>
      <Dialog open={isOpen} title="More time" onClose={() => setOpen(false)}>
        <div className="stack">
          <TextField
            label="Time to add"
            value={text}
            error={seconds ? undefined : "Enter a time such as 30m or 4h."}
            onChange={({ target }) => type(target.value)}
          />
          {above === undefined ? (
            extending.error && <ErrorNotice error={extending.error} />
          ) : (
            <Notice tone="warning" alert>
              The run could then cost {formatCost(above, token)}, which is above its budget.
            </Notice>
          )}
          <Button
            variant="primary"
            busy={extending.isPending}
            disabled={!seconds}
            onClick={() => seconds && extending.mutate(seconds)}
          >
            {above
              ? "Extend all the same"
              : `Extend for at most ${formatCost(costOf(run.ratePerHour, seconds ?? 0), token)}`}
          </Button>
        </div>
      </Dialog>
    </>
  );
}

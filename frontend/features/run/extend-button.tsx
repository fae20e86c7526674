import type { RunOverview } from "@dekuper/client";
import type { ExtensionProposal } from "@dekuper/client/internal/runs";
import { formatSeconds, parseSeconds, type Token } from "@dekuper/protocol";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { TextField } from "../../ui/field.tsx";
import { useQuestion } from "../../ui/use-question.ts";
import { undefinedIfInvalid } from "../draft/edit.ts";
import { useAction } from "../market/use-action.ts";
import { PriceConfirmation, priceOfExtension } from "../order/price-question.tsx";
import type { Supervision } from "../supervisor/supervision.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";

/** How long the dialog waits for an extension before it says that the supervisor will keep trying, in milliseconds. */
const EXTENSION_TIMEOUT_MS = 60_000;

/** A button and dialog that extend a run's time limit at the same hourly price. `needed` suggests the seconds to add. */
export function ExtendButton({ run, token, needed }: { run: RunOverview; token: Token; needed?: number }) {
  const supervision = useSupervision();
  const [isOpen, setOpen] = useState(false);
  const [text, setText] = useState("1h");
  const { asked, ask, dismiss } = useQuestion<ExtensionProposal>();
  const seconds = undefinedIfInvalid(() => parseSeconds(text));
  const open = (): void => {
    if (needed !== undefined) setText(formatSeconds(needed).replaceAll(" ", ""));
    setOpen(true);
  };
  const close = (): void => {
    setOpen(false);
    dismiss();
  };
  const { mutate, isPending, error } = useAction(async (seconds: number) => {
    const { dekuper, signal } = supervision as Supervision;
    await (await dekuper.attach(run, { signal })).extend(seconds, {
      confirm: ask,
      patienceMs: EXTENSION_TIMEOUT_MS,
    });
  }, close);
  return (
    <>
      <Button size={needed ? "small" : "medium"} onClick={open}>
        {needed ? `Extend by ${formatSeconds(needed)}` : "Extend"}
      </Button>
      <Dialog open={isOpen} title={asked ? "Extend at this price?" : "More time"} onClose={close}>
        {asked ? (
          <PriceConfirmation
            price={priceOfExtension(asked.question, seconds ?? 0, token)}
            token={token}
            onAgree={() => asked.answer()}
          />
        ) : (
          <div className="stack">
            <TextField
              label="Time to add"
              value={text}
              disabled={isPending}
              error={seconds ? undefined : "Enter a time such as 30m or 4h."}
              onChange={({ target }) => setText(target.value)}
            />
            {error !== null && error.name !== "AbortError" && <ErrorNotice error={error} />}
            <Button
              variant="primary"
              busy={isPending}
              disabled={!seconds}
              onClick={() => seconds && mutate(seconds)}
            >
              Show the price
            </Button>
          </div>
        )}
      </Dialog>
    </>
  );
}

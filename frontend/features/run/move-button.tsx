import type { RunOptions, RunOverview } from "@dekuper/client";
import type { FoundOffer } from "@dekuper/client/internal/offers";
import type { OrderedLease } from "@dekuper/client/internal/runs";
import { credentialsOf, type PreparedTask } from "@dekuper/client/internal/tasks";
import { costOf, DekuperError, formatCost, handOverSeconds, type Token } from "@dekuper/protocol";
import { useRef, useState } from "react";
import type { Address } from "viem";
import { Button } from "../../ui/button.tsx";
import { needsStrangers } from "../../ui/describe-error.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { SelectField } from "../../ui/field.tsx";
import { useQuestion } from "../../ui/use-question.ts";
import { ProviderOptions } from "../market/provider-options.tsx";
import { useAction } from "../market/use-action.ts";
import { saveNotebook } from "../notebook/open-notebooks.ts";
import { type Price, PriceConfirmation, trustFacts } from "../order/price-question.tsx";
import type { Supervision } from "../supervisor/supervision.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { useSecretConsent } from "../trust/use-secret-consent.tsx";

/** How long a failing move is retried before the dialog reports it, in milliseconds. */
const MOVE_RETRY_TIMEOUT_MS = 60_000;

/** A button and dialog that move a run to another provider. Only the browser that ordered the run, or its controller, can. */
export function MoveButton({
  run,
  token,
  isOpen,
  setOpen,
}: {
  run: RunOverview;
  token: Token;
  isOpen: boolean;
  setOpen: (isOpen: boolean) => void;
}) {
  const supervision = useSupervision();
  const [site, setSite] = useState(0);
  const [to, setTo] = useState<Address>();
  const { asked, ask, dismiss } = useQuestion<Price>();
  const consent = useSecretConsent();
  /** Cancels the move. Set only until the user has agreed to it. */
  const unconfirmed = useRef<AbortController>(undefined);
  const leases = run.local?.launched?.leases ?? [];
  const isManaged = run.supervisor?.isController === true;
  const close = (): void => {
    unconfirmed.current?.abort();
    dismiss();
    setOpen(false);
  };
  const { mutate, isPending, error } = useAction(async (trust: RunOptions["trust"]) => {
    const { dekuper, signal } = supervision as Supervision;
    const cancelled = new AbortController();
    unconfirmed.current = isManaged ? undefined : cancelled;
    if (!(await saveNotebook(run.id)))
      throw new DekuperError(
        "WRONG_STATE",
        "JupyterLab could not save your changes, so the run stays here.",
        {
          hint: "Save or close its documents, and move the run again.",
        },
      );
    const handle = await dekuper.attach(run, { signal: AbortSignal.any([signal, cancelled.signal]) });
    await handle
      .move({
        site,
        to,
        trust,
        confirmSecrets: (exposure) => consent.confirmSecrets(exposure).catch(() => false), // closing the dialog refuses
        patienceMs: MOVE_RETRY_TIMEOUT_MS,
        confirmProvider: async (offer, task) => {
          cancelled.signal.throwIfAborted();
          setOpen(true);
          await ask(priceOfMove(run, leases[site] as OrderedLease, offer, task, token)).catch(() =>
            cancelled.abort(),
          );
          cancelled.signal.throwIfAborted();
          unconfirmed.current = undefined;
        },
      })
      .catch((failure: unknown) => {
        cancelled.signal.throwIfAborted();
        setOpen(true); // the user may have closed the dialog during a long move
        throw failure;
      });
    setTo(undefined);
  }, close);
  if (leases.length === 0) return null;
  return (
    <>
      <Button disabled={run.phase !== "running"} onClick={() => setOpen(true)}>
        Move
      </Button>
      <Dialog
        open={isOpen}
        title={asked ? "Move at this price?" : "Move to another provider"}
        onClose={close}
      >
        {asked ? (
          <PriceConfirmation
            price={asked.question}
            token={token}
            waitsForGas
            onAgree={() => asked.answer()}
          />
        ) : (
          <div className="stack">
            <p>
              The command restarts at the new provider with the files that it has saved. Without checkpoints,
              training starts over. Shells and their jobs end.{" "}
              {isManaged ? "The controller pays from the run's budget." : "Keep this site open until then."}
            </p>
            {leases.length > 1 && (
              <SelectField
                label="Move from"
                value={site}
                disabled={isPending}
                onChange={({ target }) => setSite(Number(target.value))}
              >
                {leases.map(({ node, provider }, at) => (
                  <option key={node} value={at}>
                    {provider}
                  </option>
                ))}
              </SelectField>
            )}
            <SelectField
              label="Move to"
              value={to ?? ""}
              disabled={isPending}
              onChange={({ target: { value } }) => setTo(value ? (value as Address) : undefined)}
            >
              <option value="">The best offer</option>
              <ProviderOptions except={[...leases.map(({ node }) => node), run.controller?.node]} />
            </SelectField>
            {error !== null && error.name !== "AbortError" && <ErrorNotice error={error} />}
            {needsStrangers(error) && !isManaged && (
              <Button onClick={() => mutate("anyone")}>Admit strangers to this run</Button>
            )}
            <Button variant="primary" busy={isPending} onClick={() => mutate(undefined)}>
              {isPending && unconfirmed.current === undefined
                ? "Moving"
                : isManaged
                  ? "Move the run"
                  : "Show the price"}
            </Button>
          </div>
        )}
      </Dialog>
      {consent.dialog}
    </>
  );
}

function priceOfMove(
  { timeLimitAt = 0 }: RunOverview,
  from: OrderedLease,
  to: FoundOffer,
  task: PreparedTask,
  token: Token,
): Price {
  const describe = ({ provider, gpu, ratePerHour }: OrderedLease | FoundOffer): string =>
    [provider, gpu, `${formatCost(ratePerHour, token)} an hour`].filter(Boolean).join(", ");
  const secondsLeft = Math.max(0, Math.ceil(timeLimitAt - Date.now() / 1000));
  return {
    facts: [
      ["From", describe(from)],
      ["To", describe(to)],
      ...trustFacts([to]),
      ["It gets", ["Your files", ...credentialsOf(task)].join(", ")],
    ],
    warnings: [],
    atMost: costOf(to.ratePerHour, secondsLeft + handOverSeconds(task.spec)),
  };
}

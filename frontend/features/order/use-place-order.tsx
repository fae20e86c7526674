import type { Proposal, RunOptions, SupervisorEvent } from "@dekuper/client";
import type { IfRunningChoice } from "@dekuper/client/internal/runs";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import Router from "next/router";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { useLeaveWarning } from "../../ui/use-leave-warning.ts";
import { useQuestion } from "../../ui/use-question.ts";
import type { Draft } from "../draft/draft.ts";
import { useRotationStep } from "../key/use-rotation-step.ts";
import { useAction } from "../market/use-action.ts";
import type { Supervision } from "../supervisor/supervision.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { useSecretConsent } from "../trust/use-secret-consent.tsx";
import { useStrangerConsent } from "../trust/use-stranger-consent.tsx";
import { describeProgress } from "../watch/order-progress.ts";
import { FindingsDialog } from "./findings-dialog.tsx";
import { placeOrder } from "./place-order.ts";
import { PriceConfirmation, priceOfOrder, unusedFilesOf } from "./price-question.tsx";
import { RerunQuestion } from "./rerun-question.tsx";

export interface OrderIntent extends Pick<RunOptions, "trust" | "allow"> {
  readonly draft: Draft;
  /** The total hourly price that the page showed along with the maximum cost. If set, the click counts as agreeing to it. */
  readonly shownRate?: bigint | undefined;
}

/** Places an order and opens its page. The returned `dialogs` resolve name conflicts, confirm the price and show errors. */
export function usePlaceOrder(onPlaced?: () => void) {
  const supervision = useSupervision();
  const step = useRotationStep();
  const namesake = useQuestion<undefined, IfRunningChoice>();
  const rerun = useQuestion<Proposal, boolean>();
  const price = useQuestion<Proposal>();
  const consent = useSecretConsent();
  const strangers = useStrangerConsent();
  /** The current step of a controller's launch. Unlike an order, no other tab can finish that. */
  const [launchStep, setLaunchStep] = useState<string>();
  useLeaveWarning(launchStep !== undefined);
  const onEvent = (event: SupervisorEvent): void => {
    if (event.kind === "activity") setLaunchStep((step) => step && `Now ${event.doing}.`);
    if (event.kind === "progress")
      setLaunchStep((step) => step && (describeProgress(event.progress) ?? step));
  };
  const { mutate, variables, error, isPending, reset } = useAction(
    ({ draft, shownRate, trust, allow }: OrderIntent) => {
      if (step === "replace")
        throw new DekuperError(
          "NOT_ALLOWED",
          "Others may be able to compute your key, and could read this run.",
          { hint: "Replace the key on the Balance page first." },
        );
      const { dekuper, signal } = supervision as Supervision;
      const confirm = async (proposal: Proposal): Promise<void> => {
        const rate = (proposal.price?.ratePerHour ?? 0n) * BigInt(proposal.trials);
        const isAnswered =
          shownRate !== undefined &&
          rate <= shownRate &&
          !proposal.warm &&
          !proposal.controller &&
          unusedFilesOf(proposal).length === 0;
        if (!proposal.problem && !isAnswered) await price.ask(proposal);
        if (proposal.controller) setLaunchStep("Launching the controller.");
      };
      return placeOrder(dekuper, draft, {
        choose: () => namesake.ask(undefined),
        askToRerun: rerun.ask,
        confirm,
        confirmSecrets: consent.confirmSecrets,
        confirmStrangers: strangers.confirmStrangers,
        trust,
        allow,
        onEvent,
        signal,
      }).finally(() => setLaunchStep(undefined));
    },
    (path) => {
      onPlaced?.();
      return Router.push(path);
    },
  );
  const choose = (choice: IfRunningChoice) => () => namesake.asked?.answer(choice);
  const proposal = price.asked?.question;
  const refusal = isDekuperError(error, "LAUNCH_REFUSED") ? error : undefined;
  const dialogs = (
    <>
      {launchStep && (
        <p className="muted" role="status">
          {launchStep} Keep this page open.
        </p>
      )}
      <Dialog
        open={namesake.asked !== undefined}
        title="A run with this name is already active"
        onClose={namesake.dismiss}
      >
        <div className="stack">
          <Button variant="primary" onClick={choose("follow")}>
            Open it
          </Button>
          <Button onClick={choose("replace")}>Stop it, and run this</Button>
          <Button onClick={choose("both")}>Run both, and pay for both</Button>
        </div>
      </Dialog>
      <Dialog
        open={rerun.asked !== undefined}
        title="Keep the trials that have succeeded?"
        onClose={rerun.dismiss}
      >
        {rerun.asked && <RerunQuestion proposal={rerun.asked.question} onAnswer={rerun.asked.answer} />}
      </Dialog>
      <Dialog open={proposal !== undefined} title="Order at this price?" onClose={price.dismiss}>
        {proposal?.price && (
          <PriceConfirmation
            price={priceOfOrder(proposal, proposal.price)}
            token={proposal.token}
            waitsForGas
            onAgree={() => price.asked?.answer()}
          />
        )}
      </Dialog>
      {strangers.dialog}
      {consent.dialog}
      {refusal && variables && (
        <FindingsDialog
          error={refusal}
          onAllow={(kinds) => mutate({ ...variables, allow: [...(variables.allow ?? []), ...kinds] })}
          onClose={reset}
        />
      )}
      <Dialog
        open={error !== null && !refusal && error.name !== "AbortError"}
        title="Nothing was ordered"
        onClose={reset}
      >
        <ErrorNotice error={error} />
      </Dialog>
    </>
  );
  return { place: mutate, isPlacing: isPending, dialogs };
}

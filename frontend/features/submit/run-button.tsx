import { shortfallOf } from "@dekuper/client";
import { formatCount } from "@dekuper/client/internal/tasks";
import { costOf, formatCost } from "@dekuper/protocol";
import { useEffect, useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Notice } from "../../ui/notice.tsx";
import { LowBalanceNotice } from "../account/short-balance.tsx";
import { LowGasNotice, useHasGas } from "../account/short-gas.tsx";
import { SignInDialog } from "../account/sign-in-dialog.tsx";
import type { Draft } from "../draft/draft.ts";
import { useKey } from "../key/key-provider.tsx";
import { useRotationStep } from "../key/use-rotation-step.ts";
import { useCommitments, usePaymentToken } from "../market/market-queries.ts";
import type { OrderIntent } from "../order/use-place-order.tsx";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import { useOrderWithFreshFiles } from "./use-place-files.tsx";
import type { Plan } from "./use-plan.ts";

interface Props {
  readonly draft: Draft;
  readonly plan: Plan;
  readFiles(): Promise<Draft | undefined>;
  onPlaced(): void;
}

/** The button that orders the run at the displayed price. It first asks the user to sign in and deposit, if needed. */
export function RunButton({ draft, plan, readFiles, onPlaced }: Props) {
  const { task, found, ratePerHour, runs, trials, controller, trust, isCurrent } = plan;
  const token = usePaymentToken();
  const { key } = useKey();
  const supervision = useSupervision();
  const { data: commitments } = useCommitments();
  const { place, isPlacing, dialogs } = useOrderWithFreshFiles(readFiles, onPlaced);
  /** A click on Run that is waiting for sign-in and enough money. Changing the draft cancels it. */
  const [clicked, setClicked] = useState<OrderIntent>();
  const demand =
    task && ratePerHour !== undefined
      ? { ...task.order, ratePerHour: ratePerHour * BigInt(runs) }
      : undefined;
  const shortfall =
    demand && !controller ? shortfallOf(commitments ?? { free: 0n, leases: [] }, demand) : undefined;
  const ahead = controller?.total ?? (demand && costOf(demand.ratePerHour, demand.prepaid));
  const free = commitments?.free ?? 0n;
  const isShort = commitments !== undefined && ahead !== undefined && commitments.free < ahead;
  const isFunded = key !== undefined && commitments !== undefined && !isShort;
  const hasGas = useHasGas();
  // Others could read a run ordered with an exposed key, so the click starts the key rotation instead. That dialog stays open
  // even if the price becomes unavailable.
  const mustRotate = useRotationStep() !== undefined;
  const isPaid = isFunded && hasGas === true;
  const isVoid =
    clicked?.draft !== draft || clicked.trust !== trust || ratePerHour === undefined || mustRotate;
  useEffect(() => {
    if (clicked === undefined || !(isVoid || (isPaid && supervision))) return;
    setClicked(undefined);
    if (!isVoid) place(clicked);
  }, [clicked, isVoid, isPaid, supervision, place]);
  const [isAsking, setAsking] = useState(false);
  const mustAsk = mustRotate
    ? isAsking || clicked !== undefined
    : clicked !== undefined && !isPaid && (isAsking || key === undefined || isShort || hasGas === false);
  if (mustAsk !== isAsking) setAsking(mustAsk);
  const share = `${runs < trials ? `${formatCount(runs)} of` : "all"} ${formatCount(trials)}`;
  const verb = found?.hires === 0 ? "Wait, then run" : trials > 1 ? `Run ${share}` : "Run";
  return (
    <>
      {token && isShort && !mustRotate && (
        <Notice tone="warning">
          It needs {formatCost(ahead, token)} in your balance to start.
          {shortfall && ` Add ${formatCost(shortfall.missing, token)} to reach its time limit.`}
        </Notice>
      )}
      {token && isFunded && shortfall && <LowBalanceNotice shortfall={shortfall} token={token} />}
      {isFunded && <LowGasNotice />}
      <Button
        variant="primary"
        size="large"
        busy={isPlacing || clicked !== undefined}
        disabled={demand === undefined || !isCurrent || (isFunded && hasGas === false && !mustRotate)}
        onClick={() => setClicked({ draft, trust, shownRate: demand?.ratePerHour })}
      >
        {demand && token
          ? `${verb} for ${formatCost(demand.ratePerHour + (controller?.ratePerHour ?? 0n), token)} an hour`
          : "Run"}
      </Button>
      <SignInDialog
        open={isAsking}
        missing={controller && controller.total > free ? controller.total - free : shortfall?.missing}
        onClose={() => (mustRotate ? setAsking(false) : isPaid || setClicked(undefined))}
      />
      {dialogs}
    </>
  );
}

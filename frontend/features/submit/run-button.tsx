import { shortfallOf } from "@dekuper/client";
import { costOf, formatCost } from "@dekuper/protocol";
import { useEffect, useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Notice } from "../../ui/notice.tsx";
import { ShortBalance } from "../account/short-balance.tsx";
import type { Draft } from "../draft/draft.ts";
import { SignInDialog } from "../key/sign-in-dialog.tsx";
import { useCommitments, useToken } from "../market/market-queries.ts";
import { useClient } from "../market/use-client.ts";
import { usePlaceOrder } from "../order/use-place-order.tsx";
import type { Plan } from "./use-plan.ts";

/** Orders at the price that it shows, or less. It leads through sign-in and a deposit where they are missing. */
export function RunButton({ draft, plan }: { draft: Draft; plan: Plan }) {
  const { task, found, ratePerHour, runs, isCurrent } = plan;
  const token = useToken();
  const client = useClient();
  const { data: commitments } = useCommitments();
  const { place, isPlacing, dialogs } = usePlaceOrder();
  /** What the user saw at the click. The order waits for a key and enough money; a change of the draft takes it back. */
  const [agreed, setAgreed] = useState<{ draft: Draft; ratePerHour: bigint }>();
  const [hasRisen, setRisen] = useState(false);
  const demand =
    task && ratePerHour !== undefined
      ? { ...task.order, ratePerHour: ratePerHour * BigInt(runs) }
      : undefined;
  const shortfall = demand && shortfallOf(commitments ?? { free: 0n, leases: [] }, demand);
  const ahead = demand && costOf(demand.ratePerHour, demand.prepaid);
  const isShort = commitments !== undefined && ahead !== undefined && commitments.free < ahead;
  const isPaid = client !== undefined && commitments !== undefined && !isShort;
  const isVoid = agreed?.draft !== draft || ratePerHour === undefined;
  useEffect(() => {
    if (agreed === undefined || !(isVoid || (isPaid && isCurrent))) return;
    setAgreed(undefined);
    if (isVoid) return;
    setRisen(ratePerHour > agreed.ratePerHour);
    if (ratePerHour <= agreed.ratePerHour) place(agreed);
  }, [agreed, ratePerHour, isVoid, isPaid, isCurrent, place]);
  const [isAsking, setAsking] = useState(false);
  const mustAsk = agreed !== undefined && !isPaid && (isAsking || client === undefined || isShort);
  if (mustAsk !== isAsking) setAsking(mustAsk);
  const verb = found?.hires === 0 ? "Wait, then run" : runs > 1 ? `Run all ${runs}` : "Run";
  return (
    <>
      {hasRisen && (
        <Notice tone="warning" alert>
          The price has risen meanwhile. Nothing was ordered.
        </Notice>
      )}
      {token && isShort && (
        <Notice tone="warning">
          It needs {formatCost(ahead, token)} in your balance to start.
          {shortfall && ` Add ${formatCost(shortfall.missing, token)} to reach its time limit.`}
        </Notice>
      )}
      {token && isPaid && shortfall && <ShortBalance shortfall={shortfall} token={token} />}
      <Button
        variant="primary"
        size="large"
        busy={isPlacing || agreed !== undefined}
        disabled={demand === undefined || !isCurrent}
        onClick={() => ratePerHour !== undefined && setAgreed({ draft, ratePerHour })}
      >
        {demand && token ? `${verb} for ${formatCost(demand.ratePerHour, token)} an hour` : "Run"}
      </Button>
      <SignInDialog
        open={isAsking}
        missing={shortfall?.missing}
        onClose={() => isPaid || setAgreed(undefined)}
      />
      {dialogs}
    </>
  );
}

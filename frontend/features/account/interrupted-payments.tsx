import { describePayment, type StoredPayment } from "@dekuper/client/internal/account";
import type { Token } from "@dekuper/protocol";
import { useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Notice } from "../../ui/notice.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { usePaymentToken } from "../market/market-queries.ts";
import { refreshAccountQueries, useAction } from "../market/use-action.ts";
import type { Supervision } from "../supervisor/supervision.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import styles from "./account.module.css";
import { PaymentError } from "./payment-error.tsx";

const STORAGE_POLL_MS = 500;
const CHECK_INTERVAL_MS = 2_000;

/** Follows the payments that a reload or an outage has interrupted, and shows their outcomes above every page. */
export function InterruptedPayments() {
  const { payments, wallet } = useMarket();
  const token = usePaymentToken();
  const { data: unfinished = [] } = useQuery({
    queryKey: ["unfinished payments", wallet?.account.address],
    queryFn: () => payments.unfinished(),
    refetchInterval: STORAGE_POLL_MS,
    networkMode: "always",
    gcTime: 0,
  });
  const [finishing, setFinishing] = useState<StoredPayment>();
  const supervision = useSupervision();
  const giving = useAction(
    ({ to, amount }: StoredPayment) =>
      (supervision as Supervision).dekuper.allowances.give(to, BigInt(amount)),
    () => setFinishing(undefined),
  );
  if (token === undefined || (unfinished.length === 0 && finishing === undefined)) return null;
  const finish = (gift: StoredPayment): void => {
    setFinishing(gift);
    giving.mutate(gift);
  };
  return (
    <div className={`stack ${styles.abovePage}`}>
      {unfinished
        .filter(({ id }) => id !== finishing?.id || !giving.isPending)
        .map((payment) => (
          <PaymentNotice
            key={payment.id}
            payment={payment}
            token={token}
            onFinish={payment.kind === "gift" && supervision && !giving.isPending ? finish : undefined}
          />
        ))}
      {finishing && giving.isPending && (
        <Notice tone="info">
          <p role="status">Finishing the gift to {finishing.to}…</p>
        </Notice>
      )}
      {giving.error !== null && <PaymentError error={giving.error} />}
    </div>
  );
}

interface NoticeProps {
  readonly payment: StoredPayment;
  readonly token: Token;
  readonly onFinish: ((payment: StoredPayment) => void) | undefined;
}

function PaymentNotice({ payment, token, onFinish }: NoticeProps) {
  const { payments } = useMarket();
  const queries = useQueryClient();
  const { id, signed } = payment;
  const { data: outcome = "unknown" } = useQuery({
    // A repetition reuses the id, but signs anew.
    queryKey: ["payment outcome", id, signed?.hashes[0]],
    queryFn: async () => {
      const found = await payments.decide(id);
      if (found !== "unknown") void refreshAccountQueries(queries);
      return found;
    },
    refetchInterval: ({ state }) => (state.data ?? "unknown") === "unknown" && CHECK_INTERVAL_MS,
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
  });
  // The record has to outlive the outcome's discovery, because a form may still offer to repeat the payment.
  const dismiss = (): void => payments.forget(id);
  if (outcome === "unknown" && signed === undefined) return null;
  return (
    <Notice tone={({ paid: "good", unpaid: "warning", unknown: "info" } as const)[outcome]}>
      <div className="row spread">
        <p role="status" className={styles.payment}>
          {describePayment(payment, outcome, token)}
        </p>
        {outcome !== "unknown" && (
          <span className="row">
            {outcome === "unpaid" && onFinish && (
              <Button size="small" variant="primary" onClick={() => onFinish(payment)}>
                Finish the gift
              </Button>
            )}
            <Button size="small" onClick={dismiss}>
              Dismiss
            </Button>
          </span>
        )}
      </div>
    </Notice>
  );
}

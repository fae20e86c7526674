import { CHAIN_RECORD_MESSAGES, readChainRecord } from "@dekuper/client/internal/receipts";
import { useQuery } from "@tanstack/react-query";
import Link from "next/link";
import { Badge } from "../../ui/badge.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useProviderNames } from "../market/use-provider-names.ts";
import type { RunSectionProps } from "../watch/run-view.ts";

/** Tells the payer that this browser has checked the result's signatures, and whether the chain records the result. */
export function SignatureCheck({ run, view }: RunSectionProps) {
  const signed = (view.sites ?? [view.status]).flatMap((site) => {
    const { statement } = site?.result ?? {};
    const lease = run.leases.find(
      ({ taskId, index }) => taskId === statement?.taskId && index === statement.index,
    );
    return statement && lease ? { ...lease, statement } : [];
  });
  const market = useMarket();
  const { data: records } = useQuery({
    queryKey: [
      "chain record",
      signed.map(({ statement, state, result }) => [statement.delivery, state, result]),
    ],
    queryFn: () => Promise.all(signed.map(({ statement }) => readChainRecord(market, statement))),
  });
  const names = useProviderNames({ leases: signed });
  if (!view.isSignatureChecked || signed.length === 0 || records === undefined) return null;
  const record = records.find((one) => one !== "recorded") ?? "recorded";
  const hasReceipt =
    view.files.length > 0 && (view.result === undefined || view.result.receipt !== undefined);
  return (
    <p className="muted">
      <Badge tone="good">Signature checked</Badge> The result of {names} is {CHAIN_RECORD_MESSAGES[record]}.{" "}
      {view.receiptProblem !== undefined
        ? `The download has no complete receipt: ${view.receiptProblem}.`
        : hasReceipt && (
            <>
              Its download has a receipt for the output, with which anybody can{" "}
              <Link href="/verify">verify its files</Link>.
            </>
          )}
    </p>
  );
}

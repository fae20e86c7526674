import {
  type BilledLease,
  CHAIN_RECORD_MESSAGES,
  describeLooseFiles,
  describeSignedOutcome,
  describeSignedShare,
  describeUnchecked,
  RECEIPT_DISCLAIMER,
  type Verification,
  type VerifiedResult,
  verdictOf,
} from "@dekuper/client/internal/receipts";
import { formatMoney, type Token } from "@dekuper/protocol";
import Link from "next/link";
import type { Hex } from "viem";
import { HexText } from "../../ui/address.tsx";
import { Facts } from "../../ui/facts.tsx";
import { formatTime } from "../../ui/format-time.ts";
import { Notice } from "../../ui/notice.tsx";
import { Card } from "../../ui/page.tsx";
import { shortHex } from "../../ui/short-hex.ts";
import { usePaymentToken } from "../market/market-queries.ts";

const MAX_OPEN_FINDINGS = 25;

const leaseKey = ({ taskId, index }: BilledLease): string => `${taskId}/${index}`;

interface Props {
  readonly found: Verification;
  readonly taskId: Hex | undefined;
  /** The token of another market, if the result is a recording from there. Its task then has no page here. */
  readonly recordedToken?: Token | undefined;
}

/** Shows the verdict, and for files that have passed, who signed them and was paid. */
export function VerificationReport({ found, taskId, recordedToken }: Props) {
  const { isVerified, headline, problems, warnings } = verdictOf(found, { tasks: taskId && [taskId] });
  const passedTone = warnings.length > 0 ? "warning" : "good";
  const findings = [...problems, ...warnings];
  const lines = [
    ...findings.slice(0, MAX_OPEN_FINDINGS),
    ...describeLooseFiles(found),
    ...describeUnchecked(found),
  ];
  const folded = findings.slice(MAX_OPEN_FINDINGS);
  return (
    <>
      <Notice tone={isVerified ? passedTone : "bad"}>
        <p>
          <strong>{headline}</strong>
        </p>
        {lines.map((line) => (
          <p key={line}>{line}</p>
        ))}
        {folded.length > 0 && (
          <details>
            <summary>{folded.length.toLocaleString("en")} more</summary>
            <p style={{ whiteSpace: "pre-line" }}>{folded.join("\n")}</p>
          </details>
        )}
      </Notice>
      {isVerified && (
        <>
          {found.results.map((result) => (
            <SignedResult
              key={leaseKey(result)}
              result={result}
              share={describeSignedShare(found, result)}
              recordedToken={recordedToken}
            />
          ))}
          {found.earlierLeases.map((lease) => (
            <p key={leaseKey(lease)}>
              The payer says that the run also had task <TaskLink lease={lease} /> at{" "}
              <Provider lease={lease} />, which was paid <Cost amount={lease.paid} />.
            </p>
          ))}
          <p className="muted">{RECEIPT_DISCLAIMER}</p>
        </>
      )}
    </>
  );
}

function SignedResult({
  result,
  share,
  recordedToken,
}: Pick<Props, "recordedToken"> & { result: VerifiedResult; share: string | undefined }) {
  const { payer, statement, record, orderedAt, endedAt, paid, ratePerHour } = result;
  return (
    <Card>
      <Facts
        facts={[
          ["Task", recordedToken ? shortHex(result.taskId) : <TaskLink key="task" lease={result} />],
          ["Provider", <Provider key="provider" lease={result} />],
          ...(share === undefined ? [] : [["Signed", share] as const]),
          ["Payer", <HexText key="payer" value={payer} label="payer's address" />],
          ["Outcome", describeSignedOutcome(statement)],
          ["Result", CHAIN_RECORD_MESSAGES[record]],
          [
            "Billed",
            `from ${formatTime(orderedAt, "second")}${endedAt === undefined ? "" : ` to ${formatTime(endedAt, "second")}`}`,
          ],
          [
            record === "pending" ? "Paid so far" : "Paid",
            <span key="paid">
              <Cost amount={paid} token={recordedToken} />, at{" "}
              <Cost amount={ratePerHour} token={recordedToken} /> an hour
            </span>,
          ],
        ]}
      />
    </Card>
  );
}

function TaskLink({ lease }: { lease: BilledLease }) {
  return <Link href={`/tasks/${lease.taskId}`}>{shortHex(lease.taskId)}</Link>;
}

function Provider({ lease }: { lease: BilledLease }) {
  return (
    <span>
      {lease.provider} <HexText value={lease.node} label="provider's address" />
    </span>
  );
}

function Cost({ amount, token: given }: { amount: bigint; token?: Token | undefined }) {
  const own = usePaymentToken();
  const token = given ?? own;
  return token ? formatMoney(amount, token) : "…";
}

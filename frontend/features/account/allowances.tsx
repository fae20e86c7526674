import { type Allowance, activeOrdersOf } from "@dekuper/client/internal";
import { formatCost, type Token } from "@dekuper/protocol";
import { counted } from "../../ui/count.ts";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Section } from "../../ui/page.tsx";
import { useAllowances } from "../supervisor/run-queries.ts";
import styles from "./account.module.css";

/** Lists each allowance with its balance, spending and active runs. Closed, empty allowances appear only under Spending. */
export function Allowances({ token }: { token: Token }) {
  const { data, error, refetch } = useAllowances();
  if (error !== null) return <ErrorNotice error={error} onRetry={() => void refetch()} />;
  const shown = data?.filter(({ isSettled }) => !isSettled) ?? [];
  if (shown.length === 0) return null;
  const left = shown.reduce((sum, allowance) => sum + allowance.left, 0n);
  return (
    <Section title="Allowances" aside={<span className="muted">{formatCost(left, token)} left in all</span>}>
      <ul className={styles.statement}>
        {shown.map((allowance) => (
          <li key={allowance.address}>
            <span className={styles.name}>{allowance.name}</span>
            <span className={styles.amount}>{formatCost(allowance.left, token)} left</span>
            <span className={styles.detail}>{describeState(allowance, token)}</span>
            <span className={styles.after}>{formatCost(allowance.spent, token)} spent</span>
          </li>
        ))}
      </ul>
    </Section>
  );
}

function describeState(allowance: Allowance, token: Token): string {
  const { running, ratePerHour } = activeOrdersOf(allowance);
  const runs =
    running === 0
      ? "Nothing runs."
      : `${counted(running, "run")} at ${formatCost(ratePerHour, token)} an hour.`;
  if (allowance.isClosed) return `Closed. ${runs}`;
  return allowance.isOfFormerKey
    ? `${runs} Your former key opens it too, so close it with the command.`
    : runs;
}

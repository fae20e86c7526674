import { type Allowance, activeOrdersOf, isManagedName } from "@dekuper/client/internal/account";
import { formatMoney, type Token } from "@dekuper/protocol";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Section } from "../../ui/page.tsx";
import { useRotationStep } from "../key/use-rotation-step.ts";
import { useAllowances } from "../supervisor/run-queries.ts";
import styles from "./account.module.css";
import { CloseAllowance } from "./close-allowance.tsx";
import { GiveAllowance, saveAllowanceKey } from "./give-allowance.tsx";
import { useAllowanceLabels } from "./use-allowance-labels.ts";

/** Lists, gives and closes allowances. Those that are finished and empty appear only under Spending. */
export function Allowances({ token }: { token: Token }) {
  const { data, error, refetch } = useAllowances();
  const labels = useAllowanceLabels();
  // Whoever can compute an exposed key could also compute its allowances' keys.
  const canGive = useRotationStep() === undefined;
  const [giving, setGiving] = useState<{ to?: string }>();
  const [closing, setClosing] = useState<Allowance>();
  const shown =
    data?.filter(({ isSettled, name, left }) => !isSettled && (left > 0n || !isManagedName(name))) ?? [];
  const left = shown.reduce((sum, allowance) => sum + allowance.left, 0n);
  const actionsOf = (allowance: Allowance) => {
    const { name, address, isClosed, isOfFormerKey } = allowance;
    const action = (label: string, onClick: () => void) => (
      <Button size="small" aria-label={`${label}: ${labels.get(address)}`} onClick={onClick}>
        {label}
      </Button>
    );
    const isUsable = canGive && !isClosed && !isOfFormerKey && !isManagedName(name);
    return (
      <span className={`${styles.buttons} ${styles.actions}`}>
        {isUsable && action("Top up", () => setGiving({ to: name }))}
        {isUsable && action("Save key", () => saveAllowanceKey(allowance))}
        {action(isClosed ? "Collect" : "Close", () => setClosing(allowance))}
      </span>
    );
  };
  return (
    <Section
      title="Allowances"
      aside={
        <span className="row">
          {shown.length > 0 && <span className="muted">{formatMoney(left, token)} left in total</span>}
          <Button size="small" disabled={!canGive || data === undefined} onClick={() => setGiving({})}>
            Give an allowance
          </Button>
        </span>
      }
    >
      {error !== null && <ErrorNotice error={error} onRetry={() => void refetch()} />}
      {shown.length === 0 ? (
        <p className="muted">
          An allowance is a key with a balance of its own, for a colleague or for CI. You see its runs, and
          can take back what is left.
        </p>
      ) : (
        <ul className={styles.statement}>
          {shown.map((allowance) => (
            <li key={allowance.address}>
              <span className={styles.name}>{labels.get(allowance.address)}</span>
              <span className={styles.amount}>{formatMoney(allowance.left, token)} left</span>
              <span className={styles.detail}>{describeState(allowance, token)}</span>
              <span className={styles.after}>{formatMoney(allowance.spent, token)} spent</span>
              {actionsOf(allowance)}
            </li>
          ))}
        </ul>
      )}
      <Dialog
        open={giving !== undefined}
        title={giving?.to ? `Top up ${giving.to}` : "Give an allowance"}
        onClose={() => setGiving(undefined)}
      >
        <GiveAllowance to={giving?.to} token={token} />
      </Dialog>
      <Dialog
        open={closing !== undefined}
        title={closing ? `Close ${labels.get(closing.address)}` : "Close"}
        onClose={() => setClosing(undefined)}
      >
        {closing && <CloseAllowance allowance={closing} token={token} />}
      </Dialog>
    </Section>
  );
}

function describeState(allowance: Allowance, token: Token): string {
  const { running, ratePerHour } = activeOrdersOf(allowance);
  const runs =
    running === 0
      ? "No active runs."
      : `${counted(running, "run")} at ${formatMoney(ratePerHour, token)} an hour.`;
  if (allowance.isClosed) return `Closed. ${runs}`;
  return allowance.isOfFormerKey
    ? `${runs} Your former key opens it too, so close it and give it again.`
    : runs;
}

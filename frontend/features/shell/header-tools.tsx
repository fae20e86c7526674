import { formatMoney, formatSeconds } from "@dekuper/protocol";
import Link from "next/link";
import { useState } from "react";
import { Badge } from "../../ui/badge.tsx";
import { Button, LinkButton } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { BalanceSummary, useBalanceRunwaySeconds } from "../account/balance-figures.tsx";
import { SignInDialog } from "../account/sign-in-dialog.tsx";
import { useIsClosedAllowance } from "../account/use-closed-allowance.ts";
import { useKey } from "../key/key-provider.tsx";
import { ChainStatus } from "../market/chain-status.tsx";
import { useCommitments, usePaymentToken } from "../market/market-queries.ts";
import { useRuns } from "../supervisor/run-queries.ts";
import styles from "./app-shell.module.css";

/** The header's controls: the number of active runs, and either the balance or a sign-in button. */
export function HeaderTools() {
  const { key } = useKey();
  const token = usePaymentToken();
  const free = useCommitments().data?.free;
  const lasts = useBalanceRunwaySeconds();
  const running = useRuns().data?.filter(({ isActive, tasks }) => isActive && tasks.length > 0).length ?? 0;
  const isClosed = useIsClosedAllowance();
  const [isPanelOpen, setPanelOpen] = useState(false);
  const [isAdding, setAdding] = useState(false);
  return (
    <>
      {running > 0 ? (
        <Link href="/runs" className={styles.running}>
          <Badge tone="info">{running} running</Badge>
        </Link>
      ) : (
        <ChainStatus />
      )}
      {key === undefined ? (
        <Button size="small" variant="primary" onClick={() => setAdding(true)}>
          Sign in
        </Button>
      ) : (
        <Button size="small" className={styles.balance} onClick={() => setPanelOpen(true)}>
          <span className="visually-hidden">Balance </span>
          {token && free !== undefined ? formatMoney(free, token) : "…"}
          {lasts !== undefined && <span className={styles.lasts}>lasts {formatSeconds(lasts)}</span>}
        </Button>
      )}
      <Dialog open={isPanelOpen} title="Your balance" onClose={() => setPanelOpen(false)}>
        <div className="stack">
          <BalanceSummary />
          {!isClosed && (
            <Button variant="primary" onClick={() => setAdding(true)}>
              Add money
            </Button>
          )}
          <LinkButton href="/account" onClick={() => setPanelOpen(false)}>
            Withdraw, payments and key
          </LinkButton>
        </div>
      </Dialog>
      <SignInDialog open={isAdding} onAdded={() => setAdding(false)} onClose={() => setAdding(false)} />
    </>
  );
}

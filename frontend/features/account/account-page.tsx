"use client";

import type { SpendingKey } from "@dekuper/client";
import { formatNumber, type Token } from "@dekuper/protocol";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Figures } from "../../ui/facts.tsx";
import { Card, Empty, PageHeader, Skeleton } from "../../ui/page.tsx";
import { useKey } from "../key/key-provider.tsx";
import { SignInDialog } from "../key/sign-in-dialog.tsx";
import { useAccountInfo, useRuns, useToken } from "../market/market-queries.ts";
import styles from "./account.module.css";
import { AddMoney } from "./add-money.tsx";
import { KeyCard } from "./key-card.tsx";
import { StatementSection } from "./statement-section.tsx";
import { Withdraw } from "./withdraw.tsx";

/** Balance, deposits, withdrawals, the spending key, and the statement. */
export function AccountPage() {
  const { key } = useKey();
  const [open, setOpen] = useState(false);
  return (
    <>
      <PageHeader title="Account" lead="Your balance pays for your runs, by the second." />
      {key === undefined ? (
        <Empty
          title="Sign in to see your balance"
          action={
            <Button variant="primary" onClick={() => setOpen(true)}>
              Sign in
            </Button>
          }
        >
          Signing in costs nothing and moves no money.
        </Empty>
      ) : (
        <Account spendingKey={key} />
      )}
      <SignInDialog open={open} onAdded={() => setOpen(false)} onClose={() => setOpen(false)} />
    </>
  );
}

function Account({ spendingKey }: { spendingKey: SpendingKey }) {
  const token = useToken();
  const { data: account, error, refetch } = useAccountInfo();
  const { newest = spendingKey } = useKey();
  const spent = useRuns().data?.reduce((sum, { paid }) => sum + paid, 0n);
  return (
    <>
      {error !== null && <ErrorNotice error={error} onRetry={() => void refetch()} />}
      <Card className={styles.balances}>
        <Figures
          long
          facts={[
            ["Balance", <Money key="free" amount={account?.free} token={token} />],
            ["Paid ahead for runs", <Money key="prepaid" amount={account?.prepaid} token={token} />],
            ["Spent", <Money key="spent" amount={spent} token={token} />],
          ]}
        />
      </Card>
      {token !== undefined && account !== undefined && (
        <div className={styles.forms}>
          <Card>
            <h2 className={styles.title}>Add money</h2>
            <AddMoney token={token} />
          </Card>
          <Card>
            <h2 className={styles.title}>Withdraw</h2>
            <Withdraw free={account.free} token={token} />
          </Card>
        </div>
      )}
      <KeyCard newest={newest} />
      <StatementSection account={spendingKey.account.address} token={token} />
    </>
  );
}

function Money({ amount, token }: { amount: bigint | undefined; token: Token | undefined }) {
  if (amount === undefined || token === undefined) return <Skeleton width="5rem" />;
  return (
    <>
      {formatNumber(amount, token)} <small>{token.symbol}</small>
    </>
  );
}

import type { SpendingKey } from "@dekuper/client/internal/account";
import { Fragment, useState } from "react";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Card, Empty, PageHeader } from "../../ui/page.tsx";
import { shortHex } from "../../ui/short-hex.ts";
import { useKey } from "../key/key-provider.tsx";
import { useRotationStep } from "../key/use-rotation-step.ts";
import { useFunds, usePaymentToken } from "../market/market-queries.ts";
import { WalletProvider } from "../wallet/wallets.tsx";
import styles from "./account.module.css";
import { AddMoney } from "./add-money.tsx";
import { Allowances } from "./allowances.tsx";
import { BalanceSummary } from "./balance-figures.tsx";
import { KeyCard, SignedOutCard } from "./key-card.tsx";
import { SignInDialog } from "./sign-in-dialog.tsx";
import { Spending } from "./spending.tsx";
import { StatementSection } from "./statement-section.tsx";
import { useIsClosedAllowance } from "./use-closed-allowance.ts";
import { Withdraw } from "./withdraw.tsx";

/** The Balance page: deposits, withdrawals, the spending key and the account statement. */
export function AccountPage() {
  const { key } = useKey();
  const [open, setOpen] = useState(false);
  return (
    <WalletProvider>
      <PageHeader title="Balance" lead="Runs are billed by the second, with a minimum of one minute." />
      {key === undefined ? (
        <div className="stack">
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
          <SignedOutCard />
        </div>
      ) : (
        <Account spendingKey={key} />
      )}
      <SignInDialog open={open} onAdded={() => setOpen(false)} onClose={() => setOpen(false)} />
    </WalletProvider>
  );
}

function Account({ spendingKey }: { spendingKey: SpendingKey }) {
  const token = usePaymentToken();
  const { data: account, error, refetch } = useFunds();
  const { former } = useKey();
  const step = useRotationStep();
  const isClosed = useIsClosedAllowance();
  const { address } = spendingKey.account;
  const others = former.map((key) => key.account.address);
  return (
    <>
      {error !== null && <ErrorNotice error={error} onRetry={() => void refetch()} />}
      <Card className={styles.balances}>
        <BalanceSummary />
      </Card>
      <div className={styles.forms}>
        {token !== undefined && account !== undefined && (
          <Fragment key={address}>
            <Card className={styles.adding}>
              <h2 className={styles.title}>
                {isClosed ? "Closed allowance" : step ? "Replace your key" : "Add money"}
              </h2>
              <AddMoney spendingKey={spendingKey} token={token} />
            </Card>
            <Card>
              <h2 className={styles.title}>Withdraw</h2>
              <Withdraw funds={account} token={token} />
            </Card>
          </Fragment>
        )}
        <KeyCard newest={spendingKey} />
      </div>
      <SignedOutCard />
      {token !== undefined && <Allowances token={token} />}
      {token !== undefined && <Spending token={token} />}
      <StatementSection title="Statement" account={address} token={token} />
      {others.map((other) => (
        <StatementSection
          key={other}
          title={`Statement of key ${shortHex(other)}`}
          account={other}
          token={token}
        />
      ))}
    </>
  );
}

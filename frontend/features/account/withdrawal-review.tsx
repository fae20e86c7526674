import { type Funds, sendAllCoin, unfundedCostOf } from "@dekuper/client/internal/account";
import { formatCoin, formatCost, formatMoney, type Token } from "@dekuper/protocol";
import { skipToken, useQuery } from "@tanstack/react-query";
import type { Address } from "viem";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { type Fact, Facts } from "../../ui/facts.tsx";
import { Notice } from "../../ui/notice.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useCommitments } from "../market/market-queries.ts";
import { useAction } from "../market/use-action.ts";
import { describeMarketChain } from "../network/network-words.tsx";
import { useWallet } from "../wallet/use-wallet.ts";
import styles from "./account.module.css";
import { PaymentError } from "./payment-error.tsx";

export interface Withdrawal {
  /** The amount to withdraw, in token base units. */
  readonly amount: bigint;
  readonly to: Address;
  /** True to also send the key's unused gas, in a second transaction. */
  readonly withGas: boolean;
}

interface Props {
  /** The withdrawal to review. The dialog is closed while this is undefined. */
  readonly withdrawal: Withdrawal | undefined;
  readonly funds: Funds;
  readonly token: Token;
  /** Called after each transaction with what remains to be sent, so that a retry sends nothing twice. */
  readonly onSent: (rest: Withdrawal | undefined, wasAlreadyPaid?: boolean) => void;
  readonly onClose: () => void;
}

/** A dialog that shows a withdrawal with any warnings, and sends it on confirmation. Errors stay visible after it closes. */
export function WithdrawalReview({ withdrawal, funds, token, onSent, onClose }: Props) {
  const market = useMarket();
  const { network, publicClient } = market;
  const wallet = useWallet();
  const needed = unfundedCostOf(useCommitments().data?.leases ?? []);
  const address = withdrawal?.to;
  const { data: isContract, isLoading } = useQuery({
    queryKey: ["is contract", address],
    queryFn: address ? async () => (await publicClient.getCode({ address })) !== undefined : skipToken,
  });
  const sending = useAction(async ({ amount, to, withGas }: Withdrawal) => {
    const sent = amount > 0n ? await market.withdraw(amount, to) : undefined;
    if (withGas) {
      onSent({ amount: 0n, to, withGas });
      await sendAllCoin(market, to);
    }
    onSent(undefined, sent?.wasAlreadyPaid);
  });
  const error = sending.error !== null && <PaymentError error={sending.error} />;
  const { amount = 0n, withGas = false } = withdrawal ?? {};
  const rest = funds.free - amount;
  const sum = amount > 0n ? formatMoney(amount, token) : "the gas";
  const facts: (Fact | false)[] = [
    amount > 0n && ["Amount", sum],
    withGas && ["Unused gas", `${formatCoin(funds.coin, network)}, less the fees`],
    [
      "To",
      <code key="to" className={styles.name}>
        {address}
      </code>,
    ],
    ["On", describeMarketChain(network)],
  ];
  const warnings = [
    address === funds.address &&
      "That is your key's own address. The tokens leave the balance, but reach no wallet of yours.",
    isContract &&
      address !== wallet.address &&
      "That address is a contract. If it cannot pass tokens on, they are lost.",
    amount > 0n &&
      rest < needed &&
      `Your runs need ${formatCost(needed, token)} of the balance to reach their time limits. They may end early.`,
    withGas &&
      rest > 0n &&
      "Without gas, the rest of your balance can be neither spent nor withdrawn, until you add some.",
  ];
  return (
    <>
      <Dialog open={withdrawal !== undefined} title="Send this withdrawal?" onClose={onClose}>
        <div className="stack">
          <Facts facts={facts.filter((fact) => fact !== false)} />
          {warnings.filter(Boolean).map((words) => (
            <Notice key={`${words}`} tone="warning">
              {words}
            </Notice>
          ))}
          <p className="muted">
            {address === wallet.address
              ? "That is the connected wallet."
              : `Check the address, and that its owner takes ${token.symbol} on this network.`}{" "}
            Nobody can undo a withdrawal.
          </p>
          {error}
          <Button
            variant="primary"
            busy={sending.isPending}
            disabled={isLoading}
            onClick={() => withdrawal && sending.mutate(withdrawal)}
          >
            Withdraw {sum}
          </Button>
        </div>
      </Dialog>
      {withdrawal === undefined && error}
    </>
  );
}

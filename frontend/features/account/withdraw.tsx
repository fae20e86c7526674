import { describeAlreadyPaid, type Funds, receiverProblem } from "@dekuper/client/internal/account";
import { formatCoin, formatMoney, type Token } from "@dekuper/protocol";
import { type FormEvent, useState } from "react";
import { formatUnits, getAddress } from "viem";
import { addressProblem } from "../../ui/address-problem.ts";
import { Button } from "../../ui/button.tsx";
import { TextField } from "../../ui/field.tsx";
import { useCommitments } from "../market/market-queries.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { useWallet } from "../wallet/use-wallet.ts";
import styles from "./account.module.css";
import { describeAmountProblem, tryParseAmount } from "./amount.ts";
import { type Withdrawal, WithdrawalReview } from "./withdrawal-review.tsx";

/** The withdrawal form, with a review step. The recipient defaults to the connected wallet, but can be any address. */
export function Withdraw({ funds, token }: { funds: Funds; token: Token }) {
  const { free, coin } = funds;
  const network = useNetwork();
  const { address } = useWallet();
  const isIdle = useCommitments().data?.leases.length === 0;
  const [text, setText] = useState("");
  const [typed, setTyped] = useState<string>();
  const [isTicked, setTicked] = useState(false);
  const [reviewed, setReviewed] = useState<Withdrawal>();
  const [outcome, setOutcome] = useState<string>();
  const to = (typed ?? address ?? "").trim();
  const withGas = isTicked && isIdle && coin > 0n;
  const amount = withGas && text === "" ? 0n : tryParseAmount(text, token);
  const wrongAmount = withGas && amount === 0n ? undefined : describeAmountProblem(text, free, token);
  const wrongReceiver = addressProblem(to) ?? receiverProblem(network, to);
  const isReady = amount !== undefined && to !== "" && (wrongAmount ?? wrongReceiver) === undefined;
  const review = (event: FormEvent) => {
    event.preventDefault();
    setOutcome(undefined);
    if (isReady) setReviewed({ amount, to: getAddress(to), withGas });
  };
  const onSent = (rest: Withdrawal | undefined, wasAlreadyPaid = false): void => {
    setText("");
    setTicked(rest !== undefined);
    setReviewed((open) => open && rest);
    if (rest === undefined) setOutcome(wasAlreadyPaid ? describeAlreadyPaid("withdrawal") : "Withdrawn.");
  };
  return (
    <>
      <form className={styles.form} onSubmit={review} noValidate>
        <TextField
          label="Amount to withdraw"
          inputMode="decimal"
          placeholder="0.00"
          value={text}
          suffix={token.symbol}
          error={text === "" ? undefined : wrongAmount}
          hint={`Balance: ${formatMoney(free, token)}`}
          onChange={(event) => setText(event.target.value)}
        />
        <TextField
          label="To"
          value={to}
          placeholder="0x…"
          error={wrongReceiver}
          onChange={(event) => setTyped(event.target.value)}
        />
        {coin > 0n && (
          <label className="muted">
            <input
              type="checkbox"
              checked={withGas}
              disabled={!isIdle}
              onChange={({ target }) => setTicked(target.checked)}
            />{" "}
            Include the unused gas, {formatCoin(coin, network)}
            {!isIdle && ", after your runs have ended"}
          </label>
        )}
        <div className={styles.buttons}>
          <Button type="submit" disabled={!isReady}>
            Review withdrawal
          </Button>
          <Button
            variant="ghost"
            disabled={free === 0n}
            onClick={() => setText(formatUnits(free, token.decimals))}
          >
            Maximum
          </Button>
          <p className={styles.done} role="status">
            {text === "" && outcome}
          </p>
        </div>
      </form>
      <WithdrawalReview
        withdrawal={reviewed}
        funds={funds}
        token={token}
        onSent={onSent}
        onClose={() => setReviewed(undefined)}
      />
    </>
  );
}

import { describeAlreadyPaid, type SpendingKey } from "@dekuper/client/internal/account";
import { formatCoinNeeded, formatCost, formatMoney, type Token } from "@dekuper/protocol";
import { type FormEvent, useState } from "react";
import { formatUnits } from "viem";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { TextField } from "../../ui/field.tsx";
import { useKey } from "../key/key-provider.tsx";
import { useRotationStep } from "../key/use-rotation-step.ts";
import { useFunds } from "../market/market-queries.ts";
import { useAction } from "../market/use-action.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { BURNER_ID } from "../wallet/burner-connector.ts";
import { useWallet } from "../wallet/use-wallet.ts";
import { WalletConnection } from "../wallet/wallet-connection.tsx";
import { useWalletRequests } from "../wallet/wallet-requests.tsx";
import styles from "./account.module.css";
import { describeAmountProblem, tryParseAmount } from "./amount.ts";
import { Arrival } from "./arrival.tsx";
import { useGasTopUp } from "./balance-figures.tsx";
import type { DepositRequest } from "./deposit-request.ts";
import { KeyBackupReminder } from "./key-file.tsx";
import { KeyRotation } from "./key-rotation.tsx";
import { PlayMoneyButton, useOffersPlayMoney } from "./play-money.tsx";
import { TransferInstructions } from "./transfer.tsx";
import { useIsClosedAllowance } from "./use-closed-allowance.ts";
import { useKeyExposureCheck } from "./use-origin-check.ts";

/** Suggested first deposit, in tokens. */
const DEFAULT_DEPOSIT = "20";

type Props = DepositRequest & { spendingKey: SpendingKey; token: Token };

/**
 * The deposit form, which takes money from the connected wallet or by a transfer from any address. It first makes the user
 * replace an exposed key, or back up a new one.
 */
export function AddMoney(props: Props) {
  const { isSafe } = useKey();
  const { lab } = useNetwork();
  const step = useRotationStep();
  useKeyExposureCheck(useWallet().address);
  if (useIsClosedAllowance())
    return (
      <p>
        This key is an allowance that has been closed. You can still read its runs. To launch more, ask for a
        new key.
      </p>
    );
  if (step !== undefined) return <KeyRotation step={step} current={props.spendingKey} />;
  if (lab !== undefined)
    return <p>Ask your lab's founder for more credits. Gas is refilled automatically.</p>;
  return (
    <div className={styles.form}>
      <PlayMoneyButton size="large" {...props} />
      {isSafe ? <DepositForm {...props} /> : <KeyBackupReminder />}
    </div>
  );
}

function DepositForm({ spendingKey, token, missing = 0n, isExact, isGasOnly, minGas, onAdded }: Props) {
  const to = spendingKey.account.address;
  const network = useNetwork();
  const wallet = useWallet();
  const { data: inWallet } = useFunds(wallet.address);
  const [text, setText] = useState(() =>
    isExact
      ? (formatCost(missing, token).split(" ")[0] ?? "").replaceAll(",", "")
      : suggestedDeposit(missing, token),
  );
  const amount = isGasOnly ? 0n : tryParseAmount(text, token);
  const coin = useGasTopUp(minGas);
  const offersPlayMoney = useOffersPlayMoney();
  const adding = useAction(
    async (paid: { amount: bigint; coin: bigint }) =>
      (await wallet.market()).deposit(paid.amount, { to, coin: paid.coin, mints: network.local }),
    () => onAdded?.(),
  );
  // A deposit can take several requests, and none of them may begin while an earlier one is open.
  const isWaiting = useWalletRequests().some(({ state }) => state === "pending");
  const isConnected = wallet.address !== undefined;
  const mistake = isGasOnly ? undefined : describeAmountProblem(text, undefined, token);
  // On a local network, the app mints missing tokens.
  const limit = isConnected && !network.local ? inWallet?.tokens : undefined;
  const canPay =
    !mistake &&
    amount !== undefined &&
    coin !== undefined &&
    amount + coin > 0n &&
    amount <= (limit ?? amount);
  const submit = (event: FormEvent) => {
    event.preventDefault();
    if (isConnected && canPay && !isWaiting) adding.mutate({ amount, coin });
  };
  const sums = [amount && formatMoney(amount, token), coin && formatCoinNeeded(coin, network)].filter(
    Boolean,
  );
  // No phone or exchange can reach a local chain.
  const transfer = !offersPlayMoney && coin !== undefined && (
    <TransferInstructions to={to} amount={mistake ? undefined : amount} coin={coin} token={token} />
  );
  return (
    <form className={styles.form} onSubmit={submit} noValidate>
      {offersPlayMoney && <p className="muted">Or pay an amount of your choice from a wallet.</p>}
      {!isGasOnly && (
        <TextField
          label="Amount to add"
          inputMode="decimal"
          value={text}
          suffix={token.symbol}
          error={text === "" ? undefined : mistake}
          hint={
            network.local
              ? "This is a local market, so its money is worthless."
              : "Runs are paid from it by the second. You can withdraw the rest at any time."
          }
          onChange={(event) => setText(event.target.value)}
        />
      )}
      <Arrival token={token} />
      {isConnected ? (
        <>
          {limit !== undefined && !isGasOnly && (
            <p className="muted">Your wallet has {formatMoney(limit, token)}.</p>
          )}
          {Boolean(coin) && (
            <p className="muted">
              Your wallet {!isGasOnly && "also "}sends {sums.at(-1)}, for the gas of your runs. You can
              withdraw unused gas.
            </p>
          )}
          {!isGasOnly && wallet.connector?.id !== BURNER_ID && (
            <p className="muted">
              Your wallet may ask more than once: first to approve exactly this amount, and then to pay it.
            </p>
          )}
          <div className={styles.buttons}>
            <Button
              type="submit"
              variant={offersPlayMoney ? "secondary" : "primary"}
              className={styles.wraps}
              busy={adding.isPending}
              disabled={!canPay || isWaiting}
            >
              Add {canPay ? sums.join(" and ") : "money"}
            </Button>
            <p className={styles.done} role="status">
              {adding.isSuccess && (adding.data.wasAlreadyPaid ? describeAlreadyPaid("deposit") : "Added.")}
            </p>
          </div>
          {adding.error !== null && <ErrorNotice error={adding.error} />}
          <WalletConnection />
          {transfer && (
            <details className={styles.folded}>
              <summary>Or send it from an exchange or a phone</summary>
              {transfer}
            </details>
          )}
        </>
      ) : (
        <>
          {transfer}
          <WalletConnection lead={offersPlayMoney ? "" : "Or pay with a wallet in this browser:"} />
        </>
      )}
    </form>
  );
}

/** Returns the deposit to suggest: the missing amount rounded up to whole tokens, but at least the default deposit. */
function suggestedDeposit(missing: bigint, token: Token): string {
  const whole = Math.ceil(Number(formatUnits(missing, token.decimals)));
  return whole > Number(DEFAULT_DEPOSIT) ? `${whole}` : DEFAULT_DEPOSIT;
}

import { coinSymbol, formatCoinNeeded, formatMoney, type Token } from "@dekuper/protocol";
import dynamic from "next/dynamic";
import { useState } from "react";
import type { Address } from "viem";
import { Choices } from "../../ui/choices.tsx";
import { Snippet } from "../../ui/copy.tsx";
import { Facts } from "../../ui/facts.tsx";
import { useFunds } from "../market/market-queries.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { ContractLink, describeMarketChain } from "../network/network-words.tsx";
import styles from "./account.module.css";

const QrCode = dynamic(async () => (await import("../../ui/qr-code.tsx")).QrCode);

interface Props {
  readonly to: Address;
  /** The amount to request, in token base units. Zero requests only gas, and undefined lets the sender decide. */
  readonly amount: bigint | undefined;
  /** How much more gas the key needs, in wei. */
  readonly coin: bigint;
  readonly token: Token;
}

/** Shows how to send money to the key's address, both as text and as a QR code with an ERC-681 payment request. */
export function TransferInstructions({ to, amount, coin, token }: Props) {
  const network = useNetwork();
  const { chainId, token: contract } = network.deployment;
  const { data: funds } = useFunds();
  const [before, setBefore] = useState<bigint>();
  if (funds !== undefined && (before === undefined || funds.free < before)) setBefore(funds.free);
  const hasArrived = Boolean(funds?.tokens);
  // The user's choice of tab applies until the tokens arrive. The view then switches to the gas transfer.
  const [choice, setChoice] = useState<{ isGas: boolean; hasArrived: boolean }>();
  const isGas =
    amount === 0n || (coin > 0n && (choice?.hasArrived === hasArrived ? choice.isGas : hasArrived));
  if (isGas && coin === 0n) return null;
  const tokens = amount === undefined ? token.symbol : formatMoney(amount, token);
  const gas = formatCoinNeeded(coin, network);
  const request = isGas
    ? `ethereum:${to}@${chainId}?value=${coin}`
    : `ethereum:${contract}@${chainId}/transfer?address=${to}${amount ? `&uint256=${amount}` : ""}`;
  return (
    <div className={styles.transfer}>
      {coin > 0n && amount !== 0n && (
        <Choices
          label="Transfer"
          options={{ tokens: `First ${tokens}`, gas: `Then ${gas}` }}
          value={isGas ? "gas" : "tokens"}
          onChange={(value) => setChoice({ isGas: value === "gas", hasArrived })}
        />
      )}
      <a className={styles.code} href={request} title="Scan it, or open it in a wallet app">
        <QrCode text={request} label={`QR code that asks a wallet app for ${isGas ? gas : tokens}`} />
      </a>
      <Facts
        facts={[
          ["Send", <strong key="sum">{isGas ? gas : tokens}</strong>],
          ["Only on", describeMarketChain(network)],
          isGas
            ? ["Coin", `${coinSymbol(network)}, which pays for transactions there`]
            : ["Token contract", <ContractLink key="token" address={contract} />],
        ]}
      />
      <div className={styles.formHead}>
        <p>To your address. Check that your wallet shows it; for an exchange, copy it.</p>
        <Snippet text={to} />
      </div>
      <p className="muted" role="status">
        {funds && before !== undefined && funds.free > before ? (
          <strong className={styles.done}>Your balance is now {formatMoney(funds.free, token)}.</strong>
        ) : (
          !isGas &&
          `${coin > 0n ? `The ${coinSymbol(network)} is for gas. ` : ""}While this site is open, incoming tokens are deposited automatically.`
        )}
      </p>
    </div>
  );
}

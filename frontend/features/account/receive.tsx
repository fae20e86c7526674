import { formatMoney, type Token } from "@dekuper/protocol";
import { formatEther } from "viem";
import { Button } from "../../ui/button.tsx";
import { Snippet } from "../../ui/copy.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useAccountInfo } from "../market/market-queries.ts";
import { useAction } from "../market/use-action.ts";
import { useGasOfOrders } from "./balance-figures.tsx";

/** Takes money that is sent to the key's own address, from an exchange or a wallet on another device. */
export function Receive({ token, onAdded }: { token: Token; onAdded?: (() => void) | undefined }) {
  const market = useMarket();
  const { data: account } = useAccountInfo();
  const gas = useGasOfOrders();
  const adding = useAction((amount: bigint) => market.deposit(amount), onAdded);
  if (account === undefined || gas === undefined) return null;
  const { tokens, coin } = account;
  const { chainId, token: contract } = market.network.deployment;
  const ether = Number(formatEther(gas)).toLocaleString("en", {
    maximumSignificantDigits: 2,
    roundingMode: "ceil",
  });
  return (
    <>
      <p>
        Send {token.symbol}
        {coin * 2n < gas && `, and ${ether} of the chain's coin for gas,`} to your address:
      </p>
      <Snippet text={account.address} />
      <p className="muted">
        Only on the chain with the id {chainId}, and only the token {contract}.
      </p>
      <Button
        variant="primary"
        busy={adding.isPending}
        disabled={tokens === 0n || coin === 0n}
        onClick={() => adding.mutate(tokens)}
      >
        {tokens === 0n
          ? "Waiting for the money"
          : coin === 0n
            ? "Waiting for the gas"
            : `Add ${formatMoney(tokens, token)}`}
      </Button>
      {adding.error !== null && <ErrorNotice error={adding.error} />}
    </>
  );
}

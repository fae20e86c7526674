import { formatCoinNeeded, isDekuperError, roundCoinUp } from "@dekuper/protocol";
import { useQuery } from "@tanstack/react-query";
import { type Address, isAddress } from "viem";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useAction } from "../market/use-action.ts";
import { useWallet } from "../wallet/use-wallet.ts";
import { WalletConnection } from "../wallet/wallet-connection.tsx";

/** An action can take several transactions, so the remedy adds the gas for this many orders. */
const SPARE_ORDERS = 3;

/** Shows why a spending key's transaction failed. If the key lacks gas, a wallet can send it with one button. */
export function PaymentError({ error }: { error: unknown }) {
  const { lab } = useMarket().network;
  const details = isDekuperError(error, "INSUFFICIENT_GAS") ? error.details : undefined;
  const account = String(details?.account);
  if (lab !== undefined || !isAddress(account)) return <ErrorNotice error={error} />;
  return <GasShortage error={error} to={account} needs={BigInt(String(details?.needs ?? 0))} />;
}

function GasShortage({ error, to, needs }: { error: unknown; to: Address; needs: bigint }) {
  const market = useMarket();
  const wallet = useWallet();
  const { data: spare } = useQuery({
    queryKey: ["gas", SPARE_ORDERS],
    queryFn: () => market.coinFor(SPARE_ORDERS),
  });
  const coin = roundCoinUp(needs + (spare ?? 0n));
  const sending = useAction(async () => (await wallet.market()).deposit(0n, { to, coin }));
  if (sending.isSuccess)
    return (
      <Notice tone="good" alert>
        The gas has arrived, so you can try again.
      </Notice>
    );
  const remedy = wallet.address && (
    <Button
      size="small"
      busy={sending.isPending}
      disabled={spare === undefined}
      onClick={() => sending.mutate()}
    >
      Send {formatCoinNeeded(coin, market.network)} from your wallet
    </Button>
  );
  return (
    <>
      <ErrorNotice error={error} actions={remedy} />
      {sending.error !== null && <ErrorNotice error={sending.error} />}
      <WalletConnection lead="A wallet in this browser can send it:" />
    </>
  );
}

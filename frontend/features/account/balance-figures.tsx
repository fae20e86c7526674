import { formatNumber, formatSeconds, roundCoinUp, type Token } from "@dekuper/protocol";
import { useQuery } from "@tanstack/react-query";
import { counted } from "../../ui/count.ts";
import { Figures } from "../../ui/facts.tsx";
import { Skeleton } from "../../ui/page.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useAccountInfo, useCommitments, useFunds, usePaymentToken } from "../market/market-queries.ts";
import { useRuns } from "../supervisor/run-queries.ts";

/** A deposit includes enough gas for this many orders. */
const ORDERS_PER_GAS_TOP_UP = 20;

/** Returns the estimated gas cost of `ORDERS_PER_GAS_TOP_UP` orders, in wei. */
function useTargetGasBalance(): bigint | undefined {
  const market = useMarket();
  return useQuery({
    queryKey: ["gas"],
    queryFn: () => market.coinFor(ORDERS_PER_GAS_TOP_UP),
    staleTime: 60_000,
  }).data;
}

/** Returns how much gas to send with a deposit, in wei. It is zero while the key has `minGas`, plus half of a full top-up. */
export function useGasTopUp(minGas = 0n): bigint | undefined {
  const [gas, coin] = [useTargetGasBalance(), useFunds().data?.coin];
  if (gas === undefined || coin === undefined) return undefined;
  return (coin - minGas) * 2n > gas ? 0n : roundCoinUp(minGas + gas - coin);
}

/**
 * Returns how many seconds the balance will last at the rate of the active runs, or undefined if none draws on it. Managed
 * runs never do: their budget and their controller are paid at the launch.
 */
export function useBalanceRunwaySeconds(): number | undefined {
  const { free = 0n, leases: all = [] } = useCommitments().data ?? {};
  const controllers = new Set(useRuns().data?.map(({ controller }) => controller?.taskId));
  const leases = all.filter(({ taskId }) => !controllers.has(taskId));
  const rate = leases.reduce((sum, { ratePerHour }) => sum + ratePerHour, 0n);
  const ahead = leases.reduce(
    (sum, { ratePerHour, funded }) => sum + ratePerHour * BigInt(Math.max(0, funded)),
    0n,
  );
  return rate === 0n ? undefined : Number((free * 3600n + ahead) / rate);
}

export function BalanceSummary() {
  const token = usePaymentToken();
  const { data: account } = useAccountInfo();
  const lasts = useBalanceRunwaySeconds();
  const gas = useTargetGasBalance();
  const orders = account && gas ? Number((account.coin * BigInt(ORDERS_PER_GAS_TOP_UP)) / gas) : undefined;
  return (
    <Figures
      long
      facts={[
        ["Available", <Money key="free" amount={account?.free} token={token} />],
        ["Reserved for runs", <Money key="prepaid" amount={account?.prepaid} token={token} />],
        ...(lasts === undefined ? [] : [["Time left", formatSeconds(lasts)] as const]),
        ["Gas for about", orders === undefined ? "…" : orders > 999 ? "999+ runs" : counted(orders, "run")],
      ]}
    />
  );
}

export function Money({ amount, token }: { amount: bigint | undefined; token: Token | undefined }) {
  if (amount === undefined || token === undefined) return <Skeleton width="5rem" />;
  return (
    <>
      {formatNumber(amount, token)} <small>{token.symbol}</small>
    </>
  );
}

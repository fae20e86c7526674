import type { Heartbeat } from "@dekuper/protocol";
import { claimsIn, coinSpentOn, gasOf, readGasPrices } from "@dekuper/protocol";
import { useQuery } from "@tanstack/react-query";
import type { Address } from "viem";
import { Badge } from "../../ui/badge.tsx";
import { counted } from "../../ui/count.ts";
import { DAY_SECONDS } from "../explorer/payment-bars.ts";
import { useMarket } from "../market/market-provider.tsx";
import { usePolledQuery } from "../market/market-queries.ts";
import { usePeerConnections } from "../peers/links-provider.tsx";

/** Badges for what the browser can check by itself: whether it reaches a node, and how long the node's gas lasts. */
export function NodeChecks(props: { address: Address; heartbeat: Heartbeat | undefined; showsGas: boolean }) {
  const { address, heartbeat, showsGas } = props;
  const { publicClient, network } = useMarket();
  const links = usePeerConnections();
  const reach = useQuery({
    queryKey: ["reach", address],
    queryFn: () => links.fileRoute(address),
    refetchInterval: 30_000,
  });
  /** Returns how many days the node's gas would last if it claimed payment for a single lease. */
  const readDays = async () => {
    const [coin, prices] = await Promise.all([
      publicClient.getBalance({ address }),
      readGasPrices(publicClient, network.deployment),
    ]);
    return Number(coin / (claimsIn(DAY_SECONDS) * coinSpentOn(gasOf("claim", prices), prices) || 1n));
  };
  // A change of health reads the gas again, so that the badge does not contradict it.
  const { data: ofOne } = usePolledQuery(
    ["gas of node", address, heartbeat?.health],
    readDays,
    10_000,
    60_000,
  );
  const days = ofOne === undefined ? undefined : Math.floor(ofOne / (heartbeat?.leases || 1));
  return (
    <>
      {reach.isSuccess && <Badge tone="good">Reachable from browsers</Badge>}
      {reach.isError && <Badge tone="warning">Not reachable from this browser</Badge>}
      {showsGas && days !== undefined && (
        <Badge tone={days < 3 ? "bad" : "neutral"}>
          Gas for{" "}
          {days > 365 ? "over a year" : days < 1 ? "less than a day" : `about ${counted(days, "day")}`}
        </Badge>
      )}
    </>
  );
}

import type { MarketNode } from "@dekuper/client/internal";
import { formatCost, type Token } from "@dekuper/protocol";
import { claimsIn, coinSpentOn, gasOf, readGasPrices } from "@dekuper/protocol/internal";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import type { Address } from "viem";
import { HexText } from "../../ui/address.tsx";
import { Badge } from "../../ui/badge.tsx";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Figures } from "../../ui/facts.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Card, Skeleton } from "../../ui/page.tsx";
import { Money } from "../account/balance-figures.tsx";
import { countGpus, type GpuModel, gpuModelsOf } from "../gpus/models.ts";
import { PresenceBadge } from "../gpus/node-card.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { useAccountInfo, usePolledQuery, useStatement } from "../market/market-queries.ts";
import { useAction } from "../market/use-action.ts";
import { usePeerConnections } from "../peers/links-provider.tsx";
import type { PresenceState } from "../peers/presence.ts";
import { useWallet } from "../wallet/use-wallet.ts";

const DAY_SECONDS = 86_400;

interface MarketDataProps {
  readonly models: readonly GpuModel[];
  readonly peers: PresenceState;
  readonly token: Token;
}

/** Shows the earnings and the nodes that belong to an owner's address. */
export function OwnNodes({ owner, ...view }: MarketDataProps & { owner: Address }) {
  const { peers, token } = view;
  const market = useMarket();
  const wallet = useWallet();
  const isOwner = wallet.address === owner;
  const { data, error } = usePolledQuery(["all nodes"], () => market.allNodes(), 5_000, 60_000);
  const free = useAccountInfo(owner).data?.free;
  const withdrawing = useAction(async (amount: bigint) => (await wallet.market()).withdraw(amount));
  if (data === undefined) return error ? <ErrorNotice error={error} /> : <Skeleton height="8rem" />;
  const nodes = data.filter((node) => node.owner === owner && !node.isRetired);
  const none = nodes.length === 0 && (
    <Notice>No node of this owner has announced itself in the last two days.</Notice>
  );
  if (none && !free) return none;
  const all = nodes.reduce((sum, { offer }) => sum + countGpus(offer?.machines), 0);
  const busy = nodes.reduce((sum, { offer, address }) => {
    const beat = peers.presence.get(address)?.heartbeat;
    return sum + (beat?.leases ? Math.max(0, countGpus(offer?.machines) - beat.freeGpus) : 0);
  }, 0);
  return (
    <>
      {none}
      <Card className="stack">
        <Figures
          facts={[
            ["Earned today", <EarnedToday key="today" owner={owner} token={token} />],
            ["GPUs busy", `${busy} of ${all}`],
            ["Owner's balance", <Money key="free" amount={free} token={token} />],
          ]}
        />
        <div className="row">
          <Button
            variant="primary"
            disabled={!isOwner || !free}
            busy={withdrawing.isPending}
            onClick={() => withdrawing.mutate(free ?? 0n)}
          >
            Withdraw
          </Button>
          <span className="muted" role="status">
            {isOwner ? withdrawing.isSuccess && "Withdrawn." : "Connect the owner's wallet to withdraw."}
          </span>
        </div>
        {withdrawing.error !== null && <ErrorNotice error={withdrawing.error} />}
      </Card>
      {nodes.map((node) => (
        <OwnNode key={node.address} node={node} {...view} />
      ))}
    </>
  );
}

/** Sums today's earnings from the chain's logs. If that would take many RPC requests, it waits for a click first. */
function EarnedToday({ owner, token }: { owner: Address; token: Token }) {
  const midnight = new Date().setHours(0, 0, 0, 0) / 1000;
  const [percent, setPercent] = useState<number>();
  const from = percent === undefined ? undefined : midnight;
  const { data, error } = useStatement(owner, from, (done, total) =>
    setPercent(Math.floor((100 * done) / total)),
  );
  if (error !== null) return <small>The RPC does not tell</small>;
  if (data === null)
    return (
      <Button size="small" onClick={() => setPercent(0)}>
        Read the logs
      </Button>
    );
  if (data === undefined && percent !== undefined) return <small>{percent} % read</small>;
  const earned = data?.lines.filter(({ kind, time }) => kind === "earned" && time >= midnight);
  return <Money amount={earned?.reduce((sum, { change }) => sum + change, 0n)} token={token} />;
}

function OwnNode({ node, models, peers, token }: MarketDataProps & { node: MarketNode }) {
  const { publicClient, network } = useMarket();
  const links = usePeerConnections();
  const { address } = node;
  const presence = peers.presence.get(address);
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
  const { data: ofOne } = usePolledQuery(["gas of node", address], readDays, 10_000, 60_000);
  const days = ofOne === undefined ? undefined : Math.floor(ofOne / (presence?.heartbeat.leases || 1));
  return (
    <Card className="row spread">
      <div>
        <h2>{node.offer?.name ?? "No offer"}</h2>
        {gpuModelsOf([node], peers.presence).map(({ model, memoryGb, from }) => {
          const lowest = models.find((other) => other.model === model && other.memoryGb === memoryGb)?.from;
          return (
            <p key={`${model} ${memoryGb}`} className="muted">
              {model || "vCPU"}: {formatCost(from, token)} an hour
              {lowest !== undefined && `, in the market from ${formatCost(lowest, token)}`}
            </p>
          );
        })}
      </div>
      <div className="row">
        <PresenceBadge presence={presence} hasListened={peers.hasListened} />
        {reach.isSuccess && <Badge tone="good">Browsers reach it</Badge>}
        {reach.isError && <Badge tone="warning">This browser does not reach it</Badge>}
        {days !== undefined && (
          <Badge tone={days < 3 ? "bad" : "neutral"}>
            Gas for {days > 365 ? "over a year" : `about ${counted(days, "day")}`}
          </Badge>
        )}
        <HexText value={address} label="node's address" />
      </div>
    </Card>
  );
}

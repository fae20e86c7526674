"use client";

import type { MarketNode } from "@dekuper/client";
import { formatNumber, type Token } from "@dekuper/protocol";
import Link from "next/link";
import { Fragment } from "react";
import button from "../../ui/button.module.css";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { type Fact, Figures } from "../../ui/facts.tsx";
import { Card, Empty, Section, Skeleton } from "../../ui/page.tsx";
import { useNodes, useToken } from "../market/market-queries.ts";
import { usePresence } from "../peers/presence.ts";
import styles from "./network-map.module.css";
import { NodeCard } from "./node-card.tsx";
import { Topology } from "./topology.tsx";

/** The overview of the providers with their machines, prices and status. */
export function NetworkMap() {
  const token = useToken();
  const peers = usePresence();
  const { data: nodes, error, refetch } = useNodes();
  const online = nodes?.filter((node) => peers.presence.has(node.address));
  const freeGpus = online?.reduce(
    (sum, { address }) => sum + (peers.presence.get(address)?.heartbeat.freeGpus ?? 0),
    0,
  );
  return (
    <>
      <div className={styles.hero}>
        <div className={styles.intro}>
          <h1>Train on GPUs all over the world</h1>
          <p className={styles.lead}>
            Pay by the second, stop at any time. Your files and results are encrypted; only the provider that
            runs them sees them.
          </p>
          <Link href="/submit" className={button.button} data-variant="primary" data-size="large">
            New run
          </Link>
        </div>
        <Topology nodes={nodes} peers={peers} />
      </div>
      <Card className={styles.figures}>
        <Figures
          facts={[
            ["Providers online", <Of key="online" part={online?.length} all={nodes?.length} />],
            ["GPUs free now", freeGpus ?? <Skeleton key="gpus" width="3rem" />],
            lowestRate(nodes, token),
          ]}
        />
      </Card>
      <Section title="Providers">
        {error !== null && <ErrorNotice error={error} onRetry={() => void refetch()} />}
        {nodes === undefined && error === null && <Skeleton height="14rem" />}
        {nodes?.length === 0 && (
          <Empty title="No provider yet">
            They appear here by themselves as soon as they have registered.
          </Empty>
        )}
        <div className={styles.grid}>
          {nodes?.map((node) => (
            <NodeCard
              key={node.address}
              node={node}
              token={token}
              presence={peers.presence.get(node.address)}
              hasListened={peers.hasListened}
            />
          ))}
        </div>
      </Section>
    </>
  );
}

function Of({ part, all }: { part: number | undefined; all: number | undefined }) {
  if (part === undefined || all === undefined) return <Skeleton width="3rem" />;
  return (
    <>
      {part} <small>of {all}</small>
    </>
  );
}

/** Returns the lowest price of a GPU hour, or of a vCPU hour if no provider has GPUs. */
function lowestRate(nodes: readonly MarketNode[] | undefined, token: Token | undefined): Fact {
  const offers = nodes?.flatMap(({ offer }) => offer ?? []) ?? [];
  const withGpus = offers.filter(({ machines }) => machines.some(({ gpus }) => gpus > 0));
  const label = withGpus.length > 0 ? "GPU hour from" : "vCPU hour from";
  if (nodes === undefined || token === undefined) return [label, <Skeleton key="rate" width="4rem" />];
  const [lowest] = (
    withGpus.length > 0
      ? withGpus.map(({ rates }) => rates.gpuHour)
      : offers.map(({ rates }) => rates.vCpuHour)
  ).sort((one, other) => (one < other ? -1 : 1));
  if (lowest === undefined) return [label, "None"];
  return [
    label,
    <Fragment key="rate">
      {formatNumber(lowest, token)} <small>{token.symbol}</small>
    </Fragment>,
  ];
}

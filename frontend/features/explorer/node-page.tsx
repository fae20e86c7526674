import type { MarketNode } from "@dekuper/client/internal/market";
import { formatMoney, formatSeconds, type Presence, type Token } from "@dekuper/protocol";
import { useRouter } from "next/router";
import { useState } from "react";
import { type Address, getAddress, isAddress } from "viem";
import { HexText } from "../../ui/address.tsx";
import { LinkButton } from "../../ui/button.tsx";
import { Facts, Figures } from "../../ui/facts.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Card, Empty, Section } from "../../ui/page.tsx";
import { Time } from "../../ui/time.tsx";
import { useNow } from "../../ui/use-now.ts";
import { isolationNames } from "../gpus/isolation-names.ts";
import { countGpus } from "../gpus/models.ts";
import { NodeStatus } from "../gpus/node-status.tsx";
import { useNodes, usePaymentToken } from "../market/market-queries.ts";
import { isReachableFromBrowser } from "../peers/dialable.ts";
import { usePresence } from "../peers/presence.ts";
import { NodeTrustSection } from "./endorsements.tsx";
import styles from "./explorer.module.css";
import { useNode } from "./explorer-queries.ts";
import { HardwareTable } from "./hardware-table.tsx";
import { ExplorerLink } from "./links.tsx";
import { ExplorerHeader, NoSuchSubject, ReadStatus, Unknown } from "./page-frame.tsx";
import { RecentTasks } from "./recent-tasks.tsx";
import { TrackRecordSection } from "./track-record.tsx";

/** The public page of the node whose address is in the URL. */
export function NodePage() {
  const { id } = useRouter().query;
  if (typeof id !== "string") return null;
  if (isAddress(id, { strict: false })) return <NodeView key={id} address={getAddress(id)} />;
  return <NoSuchSubject title="Node">An address is 0x followed by 40 hexadecimal digits.</NoSuchSubject>;
}

function NodeView({ address }: { address: Address }) {
  const query = useNode(address);
  const token = usePaymentToken();
  const peers = usePresence();
  useNodes(); // the other nodes forward this one's heartbeats
  const node = query.data;
  if (node === null)
    return (
      <NoSuchSubject title="Node">
        The account <ExplorerLink kind="account" id={address} /> has not registered as a node.
      </NoSuchSubject>
    );
  return (
    <>
      <ExplorerHeader
        title={node?.offer?.name || "Node"}
        status={node && <NodeStatus node={node} peers={peers} />}
      >
        Node <HexText value={address} label="node's address" />
        {node?.offer?.region && ` in ${node.offer.region}`}
      </ExplorerHeader>
      <ReadStatus queries={[query]} isLoading={!node || !token} />
      {node && token && (
        <>
          <LiveFigures node={node} presence={peers.presence.get(address)} token={token} />
          <NodeTrustSection node={node} />
          <Hardware node={node} token={token} />
          <div className={styles.columns}>
            <TrackRecordSection node={address} />
            <Registration {...node} />
          </div>
          <RecentTasks node={address} token={token} />
        </>
      )}
    </>
  );
}

function LiveFigures({
  node,
  presence,
  token,
}: {
  node: MarketNode;
  presence: Presence | undefined;
  token: Token;
}) {
  const now = useNow();
  const [heardAt, setHeardAt] = useState<number>();
  if (presence !== undefined && presence.receivedAt !== heardAt) setHeardAt(presence.receivedAt);
  const unknown = <Unknown />;
  const free = presence && (
    <>
      {presence.heartbeat.freeGpus} <small>of {countGpus(node.offer?.machines)}</small>
    </>
  );
  return (
    <Card className={styles.summary}>
      <Figures
        facts={[
          [
            "Last heartbeat",
            heardAt === undefined ? unknown : `${formatSeconds(Math.max(1, now - heardAt / 1000))} ago`,
          ],
          ["GPUs free", free ?? unknown],
          ["Active leases", presence?.heartbeat.leases ?? unknown],
          ["Paid in total", formatMoney(node.paid, token)],
        ]}
      />
    </Card>
  );
}

function Hardware({ node: { address, offer, isRetired }, token }: { node: MarketNode; token: Token }) {
  const largest =
    offer?.machines.find(({ gpus, isByNameOnly }) => gpus > 0 && !isByNameOnly) ?? offer?.machines[0];
  const order = offer && largest && !isRetired && isReachableFromBrowser(offer) && (
    <LinkButton
      size="small"
      variant="primary"
      href={{ pathname: "/submit", query: { gpu: largest.gpuModel || "none", only: address } }}
    >
      Use this provider
    </LinkButton>
  );
  return (
    <Section title="Hardware and prices" aside={order}>
      {offer?.interruptible && (
        <Notice tone="warning">
          Interruptible: the owner may preempt a run with {formatSeconds(offer.interruptible.noticeSeconds)}{" "}
          of notice. The node takes only runs that allow this.
        </Notice>
      )}
      {offer && largest ? (
        <HardwareTable offer={offer} token={token} />
      ) : (
        <Empty title={offer ? "No machines" : "Unknown"}>
          {offer ? "This node offers none at the moment." : "This app cannot read the node's offer."}
        </Empty>
      )}
    </Section>
  );
}

function Registration({ owner, seenAt, offer }: MarketNode) {
  const unknown = <Unknown />;
  return (
    <Section title="Registration">
      <Card className="stack">
        <Facts
          facts={[
            ["Owner", <ExplorerLink key="owner" kind="account" id={owner} />],
            ["Last seen on chain", <Time key="seen" at={seenAt} />],
            ["Isolation", offer ? isolationNames[offer.isolation] : unknown],
            [
              "Tasks may reach",
              offer ? (offer.network?.join(", ") ?? "Any public host") || "No host" : unknown,
            ],
          ]}
        />
        <p className="muted">Name, region and hardware are the provider's own claims.</p>
      </Card>
    </Section>
  );
}

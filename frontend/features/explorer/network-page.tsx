import { DISPLAY_SAMPLE, type MarketNode } from "@dekuper/client/internal/market";
import { formatCost, formatMoney, type Token } from "@dekuper/protocol";
import Link from "next/link";
import { Figures } from "../../ui/facts.tsx";
import { Card, Empty, Section } from "../../ui/page.tsx";
import { type Column, Table, usePages } from "../../ui/table.tsx";
import { canOrderFrom, countGpus, type GpuModel, gpuModelsOf } from "../gpus/models.ts";
import { useNodes, usePaymentToken } from "../market/market-queries.ts";
import { type PresenceState, usePresence } from "../peers/presence.ts";
import { useIsUnblocked } from "../trust/use-unblocked.ts";
import { Contracts } from "./contracts.tsx";
import styles from "./explorer.module.css";
import { NodeTable } from "./node-table.tsx";
import { ExplorerHeader, ReadStatus, Unknown } from "./page-frame.tsx";
import { RecentTasks } from "./recent-tasks.tsx";

interface Supply {
  nodes: readonly MarketNode[];
  peers: PresenceState;
  token: Token;
}

/** The whole market at a glance. Like all explorer pages, it needs no sign-in. */
export function NetworkPage() {
  const query = useNodes();
  const token = usePaymentToken();
  const peers = usePresence();
  const supply = query.data && token && { nodes: query.data, peers, token };
  return (
    <>
      <ExplorerHeader title="Network">
        Nodes, tasks and payments, read straight from the chain.
      </ExplorerHeader>
      <ReadStatus queries={[query]} isLoading={supply === undefined} />
      {supply && (
        <>
          {supply.nodes.length > 0 && <Totals {...supply} />}
          <GpusByModel {...supply} />
          <RecentTasks token={supply.token} />
          <Section title="Nodes" aside={<span className="muted">Highest earners first</span>}>
            {supply.nodes.length > 0 ? (
              <NodeTable {...supply} />
            ) : (
              <Empty title="No active nodes" action={<Link href="/provide">Rent out your GPUs</Link>}>
                A node appears here as soon as it has registered.
              </Empty>
            )}
          </Section>
          <Contracts token={supply.token} />
        </>
      )}
    </>
  );
}

function Totals({ nodes, peers, token }: Supply) {
  const isUnblocked = useIsUnblocked();
  const online = nodes.flatMap(({ address, offer }) => {
    const heartbeat = peers.presence.get(address)?.heartbeat;
    return heartbeat ? { ...heartbeat, address, gpus: countGpus(offer?.machines) } : [];
  });
  const total = (count: (node: (typeof online)[number]) => number): string =>
    online.reduce((sum, node) => sum + count(node), 0).toLocaleString("en");
  const live = (value: string, suffix?: string) =>
    online.length === 0 ? (
      <Unknown />
    ) : (
      <>
        {value} <small>{suffix}</small>
      </>
    );
  const { bestPaid, others } = DISPLAY_SAMPLE;
  return (
    <Card className={styles.summary}>
      <Figures
        facts={[
          [
            "Nodes online",
            live(
              total(() => 1),
              `of ${nodes.length}`,
            ),
          ],
          [
            "GPUs free",
            live(
              total((node) =>
                canOrderFrom(node) && isUnblocked(node) ? Math.min(node.gpus, node.freeGpus) : 0,
              ),
              `of ${total(({ gpus }) => gpus)}`,
            ),
          ],
          [
            "Active leases",
            live(
              total(({ leases }) => leases),
              online.length < nodes.length ? "at online nodes" : "",
            ),
          ],
          [
            "Paid to listed nodes",
            formatMoney(
              nodes.reduce((sum, { paid }) => sum + paid, 0n),
              token,
            ),
          ],
        ]}
      />
      {peers.isCutOff && (
        <p className="muted">No heartbeat reaches this browser, so it cannot tell which nodes are online.</p>
      )}
      {nodes.length === bestPaid + others && (
        <p className="muted">
          This page counts the {bestPaid} highest earners and {others} random other nodes. Search finds the
          rest.
        </p>
      )}
    </Card>
  );
}

function GpusByModel({ nodes, peers, token }: Supply) {
  const { shown, pager } = usePages(
    gpuModelsOf(nodes.filter(useIsUnblocked()), peers.presence, ({ gpus }) => gpus > 0),
  );
  if (shown.length === 0) return null;
  const columns: Column<GpuModel>[] = [
    {
      title: "Model",
      cell: ({ model, memoryGb, isSimulated }) => (
        <>
          <strong>{model || "Unnamed GPU"}</strong>{" "}
          {memoryGb > 0 && <span className="muted">{memoryGb}&nbsp;GB</span>}
          {isSimulated && <small>simulated</small>}
        </>
      ),
    },
    { title: "Online", cell: (model) => <GpuUse {...model} /> },
    { title: "Offered", isNumeric: true, isOptional: true, cell: ({ gpus }) => gpus.toLocaleString("en") },
    { title: "Nodes", isNumeric: true, isOptional: true, cell: (model) => model.nodes.length },
    {
      title: "Per hour, from",
      isNumeric: true,
      cell: ({ from, isInterruptible }) => (
        <>
          {formatCost(from, token)}
          {isInterruptible && <small>interruptible</small>}
        </>
      ),
    },
  ];
  return (
    <Section title="GPUs" aside={<span className="muted">As their providers report them</span>}>
      <Table
        label="GPUs"
        columns={columns}
        rows={shown}
        keyOf={({ model, memoryGb, isSimulated }) => `${model} ${memoryGb} ${isSimulated}`}
        footer={pager}
      />
    </Section>
  );
}

function GpuUse({ onlineGpus, free, isFreeExact }: GpuModel) {
  if (onlineGpus === 0) return <Unknown />;
  const used = onlineGpus - free;
  return (
    <div className={styles.use}>
      <div className={styles.meter}>
        <span style={{ width: `${(100 * used) / onlineGpus}%` }} />
      </div>
      {`${isFreeExact ? "" : "at least "}${used} of ${onlineGpus} in use`}
    </div>
  );
}

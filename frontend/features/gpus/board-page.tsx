import type { MarketNode } from "@dekuper/client/internal/market";
import { type Board, type BoardGap, describeLoad, gpuLabelOf } from "@dekuper/client/internal/offers";
import { formatSeconds } from "@dekuper/protocol";
import type { ReactNode } from "react";
import type { Address } from "viem";
import { Badge } from "../../ui/badge.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { PageHeader, Section, Skeleton } from "../../ui/page.tsx";
import { shortHex } from "../../ui/short-hex.ts";
import { Table, usePages } from "../../ui/table.tsx";
import { Time } from "../../ui/time.tsx";
import { useKey } from "../key/key-provider.tsx";
import { useNodes } from "../market/market-queries.ts";
import { describeSilence } from "../peers/listening.ts";
import { usePresence } from "../peers/presence.ts";
import { useIsUnblocked } from "../trust/use-unblocked.ts";
import { HealthBadge } from "./node-status.tsx";
import { useBoard } from "./use-board.ts";

const GAPS: Readonly<Record<BoardGap, string>> = {
  unreachable: "It does not answer.",
  "not-allowed": "It shows its runs only to members.",
  "no-queue": "It keeps no queue.",
  "other-protocol": "Its release does not work with this app.",
};

type NodeName = (node: Address) => string;

const who = ({ name, member }: { name: string | undefined; member: Address }): string =>
  name ?? shortHex(member);
const timeOrDash = (at: number | undefined): ReactNode => (at === undefined ? "–" : <Time at={at} />);

/** A lab's board: its workstations, the runs that have their GPUs, and the queue. */
export function BoardPage() {
  const { key } = useKey();
  const { data, error, refetch } = useNodes();
  const nodes = data?.filter(({ offer }) => offer !== undefined);
  const board = useBoard(nodes?.map(({ address }) => address).sort());
  const nodeName: NodeName = (node) =>
    nodes?.find(({ address }) => address === node)?.offer?.name ?? shortHex(node);
  return (
    <>
      <PageHeader
        title="Who has the GPUs"
        lead="All members of the lab see this page. Its times assume that runs use their whole time limits, plus the time to save their results."
      />
      {error !== null && <ErrorNotice error={error} onRetry={() => void refetch()} />}
      {key === undefined && <Notice tone="info">Only members who are signed in see the runs.</Notice>}
      <Section title="Workstations">
        {nodes === undefined ? <Skeleton height="8rem" /> : <Workstations nodes={nodes} board={board} />}
      </Section>
      {board && <InUse board={board} nodeName={nodeName} />}
      {board && <Queue board={board} nodeName={nodeName} />}
    </>
  );
}

function Workstations({ nodes, board }: { nodes: readonly MarketNode[]; board: Board | undefined }) {
  const peers = usePresence();
  const machinesOf = ({ offer }: MarketNode) => offer?.machines.filter(({ gpus }) => gpus > 0) ?? [];
  const name = ({ address, offer }: MarketNode): ReactNode => {
    const gap = board?.workstations.find(({ node }) => node === address)?.gap;
    return (
      <>
        {offer?.name} {gap && <small>{GAPS[gap]}</small>}
      </>
    );
  };
  const isUnblocked = useIsUnblocked();
  const free = ({ address }: MarketNode): ReactNode => {
    const { freeGpus: count, health } = peers.presence.get(address)?.heartbeat ?? {};
    if (!isUnblocked({ address })) return <Badge>Blocked</Badge>;
    if (health === "draining") return <HealthBadge health={health} />;
    if (count === undefined) return <Badge>{describeSilence(peers)}</Badge>;
    return <Badge tone={count > 0 ? "good" : "warning"}>{count} free</Badge>;
  };
  const gpus = (node: MarketNode): string =>
    machinesOf(node)
      .map((machine) => `${machine.gpus * machine.count} × ${gpuLabelOf(machine)}`)
      .join(", ") || "None";
  return (
    <Table
      label="Workstations"
      rows={nodes}
      keyOf={({ address }) => address}
      columns={[
        { title: "Workstation", cell: name },
        { title: "GPUs", cell: gpus },
        { title: "Now", cell: free },
      ]}
    />
  );
}

function InUse({ board, nodeName }: { board: Board; nodeName: NodeName }) {
  const rows = board.workstations.flatMap(({ node, leases }) => leases.map((lease) => ({ ...lease, node })));
  return (
    <Section title="In use">
      {rows.length === 0 ? (
        <p className="muted">No run uses a GPU.</p>
      ) : (
        <Table
          label="In use"
          rows={rows}
          keyOf={({ taskId, index }) => `${taskId} ${index}`}
          columns={[
            { title: "Member", cell: who },
            { title: "Workstation", cell: ({ node }) => nodeName(node) },
            { title: "GPUs", cell: ({ gpus }) => gpus, isNumeric: true },
            { title: "Load", cell: (lease) => describeLoad(lease, Date.now() / 1000) ?? "–" },
            { title: "Since", cell: ({ since }) => <Time at={since} />, isOptional: true },
            { title: "Free by", cell: ({ endsAt }) => timeOrDash(endsAt) },
          ]}
        />
      )}
    </Section>
  );
}

function Queue({ board, nodeName }: { board: Board; nodeName: NodeName }) {
  const { shown, pager } = usePages(board.queue);
  const start = ({ isStarting, isSilent, startsAt }: Board["queue"][number]): ReactNode => {
    if (isStarting) return "Now";
    return isSilent ? "Skipped until its machine is back" : timeOrDash(startsAt);
  };
  return (
    <Section title="Queue">
      {shown.length === 0 ? (
        <p className="muted">No run waits.</p>
      ) : (
        <Table
          label="Queue"
          rows={shown}
          keyOf={({ member, id }) => `${member} ${id}`}
          footer={pager}
          columns={[
            { title: "Place", cell: ({ position }) => position },
            { title: "Member", cell: who },
            { title: "GPUs", cell: ({ gpus }) => gpus, isNumeric: true },
            { title: "Time limit", cell: ({ duration }) => formatSeconds(duration), isOptional: true },
            { title: "Waits for", cell: ({ nodes }) => nodes.map(nodeName).join(", "), isOptional: true },
            { title: "Since", cell: ({ since }) => <Time at={since} />, isOptional: true },
            { title: "Starts", cell: start },
          ]}
        />
      )}
    </Section>
  );
}

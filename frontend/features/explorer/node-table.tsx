import type { MarketNode } from "@dekuper/client/internal/market";
import { judgeNode, type TrustPolicy } from "@dekuper/client/internal/trust";
import { formatMoney, markSimulated, type Token } from "@dekuper/protocol";
import { shortHex } from "../../ui/short-hex.ts";
import { type Column, Table, usePages } from "../../ui/table.tsx";
import { countGpus } from "../gpus/models.ts";
import { NodeStatus } from "../gpus/node-status.tsx";
import type { PresenceState } from "../peers/presence.ts";
import { useTrustPolicy } from "../trust/use-trust.ts";
import { TrustBadge } from "../trust/verdict.tsx";
import { ExplorerLink } from "./links.tsx";
import { Unknown } from "./page-frame.tsx";

export function NodeTable({
  nodes,
  peers,
  token,
}: {
  nodes: readonly MarketNode[];
  peers: PresenceState;
  token: Token;
}) {
  const { shown, pager } = usePages(nodes);
  const policy = useTrustPolicy();
  const columns: Column<MarketNode>[] = [
    {
      title: "Node",
      cell: ({ address, offer }) => (
        <>
          <strong>
            <ExplorerLink kind="node" id={address} name={offer?.name} />
          </strong>
          <small>
            {[shortHex(address), offer?.region, offer?.interruptible && "Interruptible"]
              .filter(Boolean)
              .join(" · ")}
          </small>
        </>
      ),
    },
    { title: "Status", cell: (node) => <NodeStatus node={node} peers={peers} /> },
    ...(policy && (policy.exists || policy.blocked.length > 0) ? [trustColumnOf(policy)] : []),
    { title: "GPUs", isOptional: true, cell: (node) => describeGpus(node) ?? <Unknown /> },
    {
      title: "Active leases",
      isNumeric: true,
      isOptional: true,
      cell: ({ address }) => peers.presence.get(address)?.heartbeat.leases ?? <Unknown />,
    },
    { title: "Paid in total", isNumeric: true, cell: ({ paid }) => formatMoney(paid, token) },
  ];
  return (
    <Table label="Nodes" columns={columns} rows={shown} keyOf={({ address }) => address} footer={pager} />
  );
}

const trustColumnOf = (policy: TrustPolicy): Column<MarketNode> => ({
  title: "Trust",
  isOptional: true,
  cell: ({ address }) => {
    const verdict = judgeNode(policy, address);
    const { reason, endorser } = verdict;
    return (
      <>
        <TrustBadge verdict={verdict} />
        {reason === "endorsed" && endorser && (
          <small>Endorsed by {endorser.name ?? shortHex(endorser.address)}</small>
        )}
      </>
    );
  },
});

function describeGpus({ offer }: MarketNode): string | undefined {
  if (offer === undefined) return undefined;
  const byModel = Map.groupBy(
    offer.machines.filter(({ gpus }) => gpus > 0),
    (machine) => markSimulated(machine.gpuModel, machine),
  );
  return [...byModel].map(([model, machines]) => `${countGpus(machines)} × ${model}`).join(", ") || "None";
}

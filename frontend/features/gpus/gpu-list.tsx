import { advertisedGpuGb, formatCost, type Machine, markSimulated, type Token } from "@dekuper/protocol";
import Link from "next/link";
import { useState } from "react";
import { Badge } from "../../ui/badge.tsx";
import { LinkButton } from "../../ui/button.tsx";
import { Choices } from "../../ui/choices.tsx";
import { counted } from "../../ui/count.ts";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { SearchField } from "../../ui/field.tsx";
import { Card, Cards, Empty, Skeleton } from "../../ui/page.tsx";
import { useNodes, usePaymentToken } from "../market/market-queries.ts";
import { isReachableFromBrowser } from "../peers/dialable.ts";
import { describeSilence } from "../peers/listening.ts";
import { type PresenceState, usePresence } from "../peers/presence.ts";
import { useIsUnblocked } from "../trust/use-unblocked.ts";
import styles from "./gpu-list.module.css";
import { type GpuModel, gpuModelsOf, isDrained } from "./models.ts";
import { NodeCard } from "./node-card.tsx";
import { HealthBadge } from "./node-status.tsx";
import { Topology } from "./topology.tsx";

const FILTERS: Readonly<Record<string, (machine: Machine) => boolean>> = {
  Any: () => true,
  "24 GB+": ({ gpuMemoryMiB }) => advertisedGpuGb(gpuMemoryMiB) >= 24,
  "80 GB+": ({ gpuMemoryMiB }) => advertisedGpuGb(gpuMemoryMiB) >= 80,
  "8 in one machine": ({ gpus }) => gpus >= 8,
};
const FILTER_LABELS = Object.fromEntries(Object.keys(FILTERS).map((name) => [name, name]));

/** Lists the GPU models on the market, with availability and prices. It works without signing in. */
export function GpuList() {
  const token = usePaymentToken();
  const peers = usePresence();
  const { data: nodes, error, refetch } = useNodes();
  const isUnblocked = useIsUnblocked();
  const [filter, setFilter] = useState("Any");
  const [search, setSearch] = useState("");
  if (error !== null) return <ErrorNotice error={error} onRetry={() => void refetch()} />;
  if (nodes === undefined || token === undefined) return <Skeleton height="14rem" />;
  const words = search.toLowerCase().split(/\s+/);
  const models = gpuModelsOf(nodes.filter(isUnblocked), peers.presence, (machine, { name, region = "" }) => {
    const text = `${markSimulated(machine.gpuModel, machine)} ${name} ${region}`.toLowerCase();
    return FILTERS[filter]?.(machine) === true && words.every((word) => text.includes(word));
  });
  return (
    <div className="stack">
      <div className="row spread">
        <Choices label="Filter GPUs" options={FILTER_LABELS} value={filter} onChange={setFilter} />
        <SearchField
          label="Model, provider or region"
          value={search}
          onChange={({ target }) => setSearch(target.value)}
        />
      </div>
      {models.length === 0 ? (
        <Empty
          title={nodes.length === 0 ? "No providers yet" : "No matching GPUs"}
          action={<Link href="/provide">Rent out your GPUs</Link>}
        >
          Providers appear here as soon as they have registered.
        </Empty>
      ) : (
        <Card padded={false}>
          <ul className={styles.models}>
            {models.map((model) => (
              <ModelRow
                key={`${model.model} ${model.memoryGb} ${model.isSimulated}`}
                {...model}
                peers={peers}
                token={token}
              />
            ))}
          </ul>
        </Card>
      )}
      <p className="muted">
        Prices are for one GPU with its default share of vCPUs, memory and disk. Billing is by the second,
        with a one-minute minimum.
        {models.some(({ isSimulated }) => isSimulated) &&
          " A simulated GPU is scheduled and billed like a real one, but the run computes on the CPU."}
      </p>
    </div>
  );
}

function ModelRow(props: GpuModel & { peers: PresenceState; token: Token }) {
  const { model, memoryGb, request, nodes, inOneMachine, from, peers, token } = props;
  const [isOpen, setOpen] = useState(false);
  const name = model || "No GPU";
  const form = (more = {}) => ({ pathname: "/submit", query: { gpu: request || "none", ...more } });
  return (
    <li>
      <div className={styles.model}>
        <h3>
          <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
            {name} {memoryGb > 0 && <small>{memoryGb} GB</small>}{" "}
            {props.isSimulated && <small className={styles.simulated}>simulated</small>}
          </button>
        </h3>
        <span className={styles.size}>{model && `up to ${inOneMachine} in one machine`}</span>
        <span className={styles.free}>
          <Availability {...props} />
        </span>
        <span className={styles.price}>
          from <strong>{formatCost(from, token)}</strong> {model ? "an hour" : "a vCPU hour"}
          {props.isInterruptible && ", interruptible"}
        </span>
        {!props.isDraining && (
          <LinkButton href={form()} variant="primary" aria-label={`Use ${markSimulated(name, props)}`}>
            Use
          </LinkButton>
        )}
      </div>
      {isOpen && (
        <div className={styles.providers}>
          <Cards>
            {nodes.map((node) => (
              <NodeCard
                key={node.address}
                node={node}
                token={token}
                peers={peers}
                action={
                  !isDrained(peers.presence.get(node.address)) && (
                    <LinkButton size="small" href={form({ only: node.address })}>
                      Use this provider
                    </LinkButton>
                  )
                }
              />
            ))}
            <Topology nodes={nodes} peers={peers} />
          </Cards>
        </div>
      )}
    </li>
  );
}

function Availability({
  model,
  nodes,
  online,
  free,
  isFreeExact,
  isDraining,
  peers,
}: GpuModel & { peers: PresenceState }) {
  const providers = counted(online, "provider");
  if (!nodes.some(({ offer }) => offer && isReachableFromBrowser(offer)))
    return <Badge>Command line only</Badge>;
  if (isDraining) return <HealthBadge health="draining" />;
  if (online === 0) return <Badge>{describeSilence(peers)}</Badge>;
  if (model === "") return <Badge tone="good">At {providers}</Badge>;
  if (free === 0) return <Badge tone="warning">All busy at {providers}</Badge>;
  return <Badge tone="good">{`${isFreeExact ? "" : "Up to "}${free} free at ${providers}`}</Badge>;
}

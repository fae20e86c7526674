import type { MarketNode } from "@dekuper/client/internal/market";
import { formatMoney, type Machine, markSimulated, type Token } from "@dekuper/protocol";
import Link from "next/link";
import type { ReactNode } from "react";
import { HexText } from "../../ui/address.tsx";
import { Badge } from "../../ui/badge.tsx";
import { counted } from "../../ui/count.ts";
import { isReachableFromBrowser } from "../peers/dialable.ts";
import type { PresenceState } from "../peers/presence.ts";
import { TrustLine } from "../trust/verdict.tsx";
import { isolationNames } from "./isolation-names.ts";
import { MachinePrice } from "./machine-price.tsx";
import styles from "./node-card.module.css";
import { NodeStatus } from "./node-status.tsx";

/** One provider's node with its machines, price and status. */
export function NodeCard(props: {
  node: MarketNode;
  token: Token | undefined;
  peers: PresenceState;
  action: ReactNode;
}) {
  const { node, token, peers } = props;
  const presence = peers.presence.get(node.address);
  const { offer } = node;
  const hasGpus = offer?.machines.some(({ gpus }) => gpus > 0) === true;
  return (
    <article className={styles.card} aria-label={offer?.name ?? node.address}>
      <header className={styles.head}>
        <div className={styles.names}>
          <h4>
            <Link href={`/nodes/${node.address}`} prefetch={false}>
              {offer?.name || "Unnamed node"}
            </Link>
          </h4>
          <p className={styles.place}>
            {offer?.region !== undefined && `${offer.region}, `}
            <HexText value={node.address} label="provider's address" />
          </p>
          <p className="muted">
            <TrustLine node={node.address} />
          </p>
          {offer?.interruptible && <Badge tone="warning">Interruptible</Badge>}
        </div>
        {offer && !isReachableFromBrowser(offer) ? (
          <Badge>Command line only</Badge>
        ) : (
          <NodeStatus node={node} peers={peers} />
        )}
      </header>
      {offer !== undefined && (
        <>
          <ul className={styles.machines}>
            {offer.machines.map((machine) => (
              <li key={Object.values(machine).join()}>
                <strong>{machineTitle(machine)}</strong>
                <span>{token && <MachinePrice {...{ machine, offer, token }} />}</span>
              </li>
            ))}
            {hasGpus && presence && <li>{counted(presence.heartbeat.freeGpus, "GPU")} free now</li>}
          </ul>
          <div className={styles.foot}>
            <details className="muted">
              <summary>Details</summary>
              Isolation: {isolationNames[offer.isolation]}.{" "}
              {token && `It has earned ${formatMoney(node.paid, token)}.`}
            </details>
            {props.action}
          </div>
        </>
      )}
    </article>
  );
}

/** Returns a title such as `8 × H100`, or the vCPU count for a machine without GPUs. */
function machineTitle({ gpus, gpuModel, vCpus, isSimulated }: Machine): string {
  return gpus > 0 ? markSimulated(`${gpus} × ${gpuModel}`, { isSimulated }) : `${vCpus} vCPUs, no GPU`;
}

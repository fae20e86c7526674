import type { MarketNode } from "@dekuper/client/internal/market";
import type { OwnerConsole } from "@dekuper/client/internal/peers";
import type { OwnerStatus } from "@dekuper/protocol";
import { formatSeconds, type Token } from "@dekuper/protocol";
import { HexText } from "../../ui/address.tsx";
import { Badge } from "../../ui/badge.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Skeleton } from "../../ui/page.tsx";
import { Time } from "../../ui/time.tsx";
import { HardwareTable } from "../explorer/hardware-table.tsx";
import { ExplorerLink } from "../explorer/links.tsx";
import type { GpuModel } from "../gpus/models.ts";
import { HealthBadge, NodeStatus } from "../gpus/node-status.tsx";
import type { PresenceState } from "../peers/presence.ts";
import { DrainButtons } from "./drain-buttons.tsx";
import { ConsoleError, Finding } from "./finding.tsx";
import { GpuUsage } from "./gpu-usage.tsx";
import { LeaseTable } from "./lease-table.tsx";
import { NodeChecks } from "./node-checks.tsx";
import { PriceButton } from "./price-button.tsx";
import { isAnnounced } from "./prices.ts";
import styles from "./provide.module.css";
import { RetireButton } from "./retire-button.tsx";
import { useOwnerStatus } from "./use-console.ts";
import { nameOf } from "./use-owned-nodes.ts";

/** One node with its controls. Without an answer from its daemon, it shows the last offer on the chain. */
export function NodePanel(props: {
  node: MarketNode;
  isOwner: boolean;
  /** False if it may be a stranger's node, for which the panel must not solicit gas. */
  isConfirmed: boolean;
  access: OwnerConsole | undefined;
  models: readonly GpuModel[];
  peers: PresenceState;
  token: Token;
}) {
  const { node, isOwner, isConfirmed, access, models, peers, token } = props;
  const { address, offer, isRetired } = node;
  const { status, error } = useOwnerStatus(access, address);
  const heartbeat = peers.presence.get(address)?.heartbeat;
  const hardware = status?.machines ? { machines: status.machines, rates: status.rates } : offer;
  const retire = <RetireButton node={node} status={status} leases={heartbeat?.leases} />;
  return (
    <article className={`stack ${styles.block}`} aria-label={nameOf(node)}>
      <header className="row spread">
        <div className="row">
          <h2 className={styles.name}>
            <ExplorerLink kind="node" id={address} name={nameOf(node)} />
          </h2>
          {status ? <HealthBadge health={status.health} /> : <NodeStatus node={node} peers={peers} />}
          {isConfirmed || isRetired ? (
            <HexText value={address} label="node's address" />
          ) : (
            <Badge tone="warning">Unconfirmed</Badge>
          )}
        </div>
        <div className="row">
          {access && status?.nonce && (
            <>
              <PriceButton {...{ access, node, status, models, token }} />
              <DrainButtons {...{ access, node, status }} />
            </>
          )}
          {access && retire}
        </div>
      </header>
      {!isRetired && (
        <>
          <div className="row">
            <NodeChecks address={address} heartbeat={heartbeat} showsGas={isConfirmed} />
            {offer?.interruptible && (
              <Badge>Interruptible, {formatSeconds(offer.interruptible.noticeSeconds)} notice</Badge>
            )}
          </div>
          <ConsoleError error={error} />
          {access && !status && !error && <Skeleton height="6rem" />}
          {status && <HealthNotices status={status} />}
          {status?.gpus && status.gpus.total > 0 && <GpuUsage gpus={status.gpus} />}
          {status && status.leases.length > 0 && <LeaseTable leases={status.leases} token={token} />}
          {hardware && hardware.machines.length > 0 && <HardwareTable offer={hardware} token={token} />}
          <p className="muted" role="status">
            {status ? (
              notesOn(status, node)
            ) : (
              <>
                Last announced on <Time at={node.seenAt} />.
              </>
            )}
          </p>
          {isOwner && !access && (
            <details>
              <summary className="muted">Lost this node, or don't recognise it?</summary>
              {retire}
            </details>
          )}
        </>
      )}
    </article>
  );
}

function notesOn(status: OwnerStatus, { offer }: MarketNode): string {
  const notes = [
    status.leases.length === 0 && "No lease is running.",
    status.configuredRates
      ? "These prices were set in the console, and hold until you change the rates in Helm or node.yaml."
      : "These prices come from Helm or node.yaml.",
    offer &&
      !isAnnounced(status, offer) &&
      "New orders get them already, but the market's lists still show the old ones.",
    status.nonce === undefined && "The node's remoteControl setting forbids changes from the console.",
  ];
  return notes.filter(Boolean).join(" ");
}

function HealthNotices({ status: { problems, warnings, drain, leases } }: { status: OwnerStatus }) {
  return (
    <>
      {problems.map(({ cause, remedy }) => (
        <Finding key={cause} tone="bad" cause={`No new orders: ${cause}.`} remedy={remedy} />
      ))}
      {warnings.map((warning) => (
        <Finding key={warning.cause} tone="warning" {...warning} />
      ))}
      {drain && (
        <Notice tone="info">
          <strong>The node takes no orders until you resume it.</strong>
          <p>
            {leases.length === 0 ? (
              "All leases have ended, so maintenance can begin."
            ) : drain.by === undefined ? (
              "Current leases run to their end."
            ) : (
              <>
                Current leases save and end on <Time at={drain.by} />.
              </>
            )}
          </p>
        </Notice>
      )}
    </>
  );
}

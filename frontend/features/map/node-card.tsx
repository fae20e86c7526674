"use client";

import type { MarketNode } from "@dekuper/client";
import {
  formatCost,
  formatMiB,
  formatMoney,
  type Machine,
  type Presence,
  type Token,
} from "@dekuper/protocol";
import type { ReactNode } from "react";
import { HexText } from "../../ui/address.tsx";
import { Badge } from "../../ui/badge.tsx";
import { isDialable } from "../peers/dialable.ts";
import { isolationNames } from "./isolation-names.ts";
import styles from "./node-card.module.css";

/** One provider's node with its machines, price and status. */
export function NodeCard(props: {
  node: MarketNode;
  token: Token | undefined;
  presence: Presence | undefined;
  /** Whether this browser has listened for long enough to call a silent node offline. */
  hasListened: boolean;
}) {
  const { node, token, presence } = props;
  const { offer } = node;
  const isSecurePage = location.protocol === "https:";
  const money = (amount: bigint) => (token === undefined ? "…" : formatCost(amount, token));
  const hasGpus = offer?.machines.some(({ gpus }) => gpus > 0) === true;
  return (
    <article className={styles.card} aria-label={offer?.name ?? node.address}>
      <header className={styles.head}>
        <div className={styles.names}>
          <h3>{offer?.name ?? "No offer"}</h3>
          <p className={styles.place}>
            {offer?.region !== undefined && `${offer.region}, `}
            <HexText value={node.address} label="node address" />
          </p>
        </div>
        <PresenceBadge presence={presence} hasListened={props.hasListened} />
      </header>
      {offer !== undefined && (
        <>
          <ul className={styles.machines}>
            {offer.machines.map((machine) => (
              <li key={Object.values(machine).join()}>
                <strong>{machineTitle(machine)}</strong>
                <span>
                  {machine.gpus > 0 && `${machine.vCpus} vCPUs, `}
                  {formatMiB(machine.memoryMiB)} memory
                  {machine.gpuHour !== undefined &&
                    machine.gpuHour > offer.rates.gpuHour &&
                    `, ${money(machine.gpuHour)} a GPU hour`}
                </span>
              </li>
            ))}
          </ul>
          <dl className={styles.facts}>
            {hasGpus && <Fact name="GPU hour">{money(offer.rates.gpuHour)}</Fact>}
            <Fact name="vCPU hour">{money(offer.rates.vCpuHour)}</Fact>
            {hasGpus && <Fact name="GPUs free now">{presence?.heartbeat.freeGpus ?? "Not known"}</Fact>}
            <Fact name="Isolation">{isolationNames[offer.isolation]}</Fact>
            <Fact name="Paid so far">{token === undefined ? "…" : formatMoney(node.paid, token)}</Fact>
          </dl>
          {offer.relays === undefined && !isDialable(offer.addresses, isSecurePage) && (
            <p className={styles.unreachable}>Browsers cannot reach it. The command line can.</p>
          )}
        </>
      )}
    </article>
  );
}

function Fact({ name, children }: { name: string; children: ReactNode }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}

/** `8 × H100`, or the vCPUs of a machine without GPUs. */
function machineTitle({ gpus, gpuModel, vCpus }: Machine): string {
  return gpus > 0 ? `${gpus} × ${gpuModel}` : `${vCpus} vCPUs, no GPU`;
}

function PresenceBadge({ presence, hasListened }: { presence: Presence | undefined; hasListened: boolean }) {
  if (presence !== undefined) {
    return (
      <Badge tone="good" pulse>
        Online
      </Badge>
    );
  }
  return hasListened ? <Badge tone="bad">Offline</Badge> : <Badge tone="info">Looking</Badge>;
}

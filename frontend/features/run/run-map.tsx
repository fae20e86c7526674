import type { NodeLeaseRef } from "@dekuper/client/internal/runs";
import type { RunStatus } from "@dekuper/protocol";
import { useNow } from "../../ui/use-now.ts";
import { useProviderNames } from "../market/use-provider-names.ts";
import { describeWorkerCounts } from "../workers/worker-messages.ts";
import styles from "./run-map.module.css";
import { type ProviderConnection, providerConnectionsOf } from "./site-links.ts";

interface RunMapProps {
  /** The run's leases, one per provider. */
  readonly leases: readonly NodeLeaseRef[];
  /** The status from each provider, in the order of `leases`. An entry is undefined until that provider responds. */
  readonly sites: readonly (RunStatus | undefined)[];
}

/** Shows the providers of a run and the network connections between them. */
export function RunMap({ leases, sites }: RunMapProps) {
  const now = useNow();
  const links = providerConnectionsOf(sites, now);
  return (
    <ul aria-label="Providers" className={styles.map} data-pair={leases.length === 2 && links.length === 1}>
      {leases.map((lease, site) => (
        <ProviderItem key={lease.node} lease={lease} status={sites[site]} />
      ))}
      {links.map((link) => (
        <ConnectionItem key={link.ends.join()} link={link} leases={leases} />
      ))}
    </ul>
  );
}

function ProviderItem({ lease, status }: { lease: NodeLeaseRef; status: RunStatus | undefined }) {
  return (
    <li className={styles.provider}>
      <strong>{useProviderNames({ leases: [lease] })}</strong>
      <span>{status === undefined ? "No answer yet" : describeWorkerCounts(status.workers)}</span>
    </li>
  );
}

function ConnectionItem({ link, leases }: { link: ProviderConnection; leases: readonly NodeLeaseRef[] }) {
  const names = useProviderNames({ leases: leases.filter((_, site) => link.ends.includes(site)) });
  return (
    <li className={styles.link} data-up={link.isUp}>
      <span className={leases.length === 2 ? "visually-hidden" : undefined}>{names}:</span>
      <span className={styles.rate}>{link.text}</span>
      {link.last !== undefined && <small>{link.last}</small>}
    </li>
  );
}

import styles from "../network/chain-status.module.css";
import { useNetwork } from "../network/network-provider.tsx";
import { useChainHead } from "./market-queries.ts";

/** Shows the network's name, with a red indicator while its RPC is not responding. */
export function ChainStatus() {
  const network = useNetwork();
  const isError = useChainHead().error !== null;
  return (
    <div className={styles.status} data-bad={isError}>
      <span className={styles.dot} aria-hidden="true" />
      <span className={styles.name}>{network.name}</span>
      {isError && <span>offline</span>}
    </div>
  );
}

import { isDekuperError } from "@dekuper/protocol";
import { useQuery } from "@tanstack/react-query";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import styles from "../network/network-check.module.css";
import { useMarket } from "./market-provider.tsx";

/** Warns if the RPC's chain, or that chain's history, does not match the network file. */
export function NetworkCheck() {
  const market = useMarket();
  const { error, refetch } = useQuery({
    queryKey: ["check"],
    queryFn: async () => {
      await market.check();
      return true;
    },
    staleTime: 60_000,
  });
  // An RPC outage is reported by the components that need its data.
  if (error === null || isDekuperError(error, "RPC_UNAVAILABLE")) return null;
  return (
    <div className={styles.check}>
      <ErrorNotice error={error} onRetry={() => void refetch()} />
    </div>
  );
}

import { QueryClient, QueryClientProvider, useQuery } from "@tanstack/react-query";
import { createContext, type ReactNode, use, useEffect, useState } from "react";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { loadNetwork, type SiteNetwork } from "./load-network.ts";

const NetworkContext = createContext<SiteNetwork | undefined>(undefined);

/** The network that this site shows. Only below `NetworkProvider`. */
export function useNetwork(): SiteNetwork {
  const network = use(NetworkContext);
  if (network === undefined) throw new Error("useNetwork needs NetworkProvider.");
  return network;
}

/** Loads the network file, then gives everything below a network and a query cache. */
export function NetworkProvider({ children }: { children: ReactNode }) {
  const [queries] = useState(
    () => new QueryClient({ defaultOptions: { queries: { retry: 1, staleTime: 2_000 } } }),
  );
  return (
    <QueryClientProvider client={queries}>
      <WithNetwork>{children}</WithNetwork>
    </QueryClientProvider>
  );
}

function WithNetwork({ children }: { children: ReactNode }) {
  const { data, error, refetch } = useQuery({
    queryKey: ["network"],
    queryFn: ({ signal }) => loadNetwork(signal),
    retry: false,
    staleTime: Number.POSITIVE_INFINITY,
  });
  // Pasting a link with a token over the same address loads no new page.
  useEffect(() => {
    if (error === null) return;
    const retry = () => void refetch();
    addEventListener("hashchange", retry);
    return () => removeEventListener("hashchange", retry);
  }, [error, refetch]);
  if (data === undefined) return error && <ErrorNotice error={error} onRetry={() => void refetch()} />;
  return <NetworkContext value={data}>{children}</NetworkContext>;
}

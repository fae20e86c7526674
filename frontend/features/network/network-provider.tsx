import { QueryClient, QueryClientProvider, useQuery } from "@tanstack/react-query";
import { createContext, type ReactNode, use, useEffect, useState } from "react";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { type AppNetwork, loadNetwork } from "./load-network.ts";

const NetworkContext = createContext<AppNetwork | undefined>(undefined);

/** Returns the app's network configuration. It must be called inside `NetworkProvider`. */
export function useNetwork(): AppNetwork {
  const network = use(NetworkContext);
  if (network === undefined) throw new Error("useNetwork needs NetworkProvider.");
  return network;
}

/** Loads the network file, then provides the network and a query cache to its children. */
export function NetworkProvider({ children }: { children: ReactNode }) {
  const [queries] = useState(
    () => new QueryClient({ defaultOptions: { queries: { retry: 1, staleTime: 2_000 } } }),
  );
  return (
    <QueryClientProvider client={queries}>
      <NetworkLoader>{children}</NetworkLoader>
    </QueryClientProvider>
  );
}

function NetworkLoader({ children }: { children: ReactNode }) {
  const { data, error, refetch } = useQuery({
    queryKey: ["network"],
    queryFn: ({ signal }) => loadNetwork(signal),
    retry: false,
    refetchInterval: ({ state }) => (state.data === null ? 1_000 : false),
    staleTime: Number.POSITIVE_INFINITY,
  });
  // Pasting a link that differs only in its `#token` does not reload the page, so retry when the fragment changes.
  useEffect(() => {
    const retry = () => {
      if (error !== null) void refetch();
      else if (location.hash.startsWith("#token=")) location.reload();
    };
    addEventListener("hashchange", retry);
    return () => removeEventListener("hashchange", retry);
  }, [error, refetch]);
  if (!data && error) return <ErrorNotice error={error} onRetry={() => void refetch()} />;
  if (data === undefined) return null;
  if (data === null)
    return (
      <Notice tone="info">
        The local market is starting, which takes a few minutes the first time. Your terminal shows the
        progress, and this page will update by itself.
      </Notice>
    );
  return <NetworkContext value={data}>{children}</NetworkContext>;
}

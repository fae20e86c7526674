import { useEffect, useState } from "react";
import { Title } from "../../ui/title.tsx";
import { useRuns } from "../market/market-queries.ts";
import { useClient } from "../market/use-client.ts";
import { continueOrders } from "../order/continue-orders.ts";
import { onNews } from "../watch/news.ts";
import { useWatches } from "../watch/watches-provider.tsx";

/** What the app does on every page for a user who has signed in: it continues orders, follows runs, and puts news into the tab's title. */
export function Background() {
  const client = useClient();
  const watches = useWatches();
  const { data: runs } = useRuns();
  const [news, setNews] = useState<string>();
  useEffect(() => client && continueOrders(client), [client]);
  // The pages say what is wrong with the chain.
  useEffect(() => void client?.market.reclaim().catch(() => undefined), [client]);
  useEffect(() => {
    for (const { taskId, state } of runs ?? []) if (state === "running") watches?.(taskId).follow();
  }, [runs, watches]);
  useEffect(() => onNews(setNews), []);
  useEffect(() => {
    const seen = new AbortController();
    for (const type of ["click", "keydown"])
      addEventListener(type, () => setNews(undefined), { signal: seen.signal });
    return () => seen.abort();
  }, []);
  return news && <Title text={news} />;
}

import { runsToTakeUp } from "@dekuper/client/internal/runs";
import { useEffect, useState } from "react";
import { Title } from "../../ui/title.tsx";
import { useAllowanceRefills } from "../account/use-refills.ts";
import { useReplacedKeyMarks } from "../account/use-replaced-marks.ts";
import { useMarket } from "../market/market-provider.tsx";
import { usePendingDeletions, useRuns } from "../supervisor/run-queries.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";

/** Runs on every page while the user is signed in. It supervises unfinished runs, and shows their events in the tab's title. */
export function Background() {
  const market = useMarket();
  const supervision = useSupervision();
  const { data: runs } = useRuns();
  const [news, setNews] = useState<string>();
  useReplacedKeyMarks();
  usePendingDeletions();
  useAllowanceRefills();
  // Errors are ignored here, because the pages report problems with the chain themselves.
  useEffect(() => void market.reclaim().catch(() => undefined), [market]);
  useEffect(() => {
    for (const run of runsToTakeUp(runs ?? [])) supervision?.watchOf(run).follow();
  }, [runs, supervision]);
  useEffect(() => {
    supervision?.newsListeners.add(setNews);
    return () => void supervision?.newsListeners.delete(setNews);
  }, [supervision]);
  useEffect(() => {
    const seen = new AbortController();
    for (const type of ["click", "keydown"])
      addEventListener(type, () => setNews(undefined), { signal: seen.signal });
    return () => seen.abort();
  }, []);
  return news && <Title text={news} />;
}

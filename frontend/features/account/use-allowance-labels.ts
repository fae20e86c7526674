import { isManagedName } from "@dekuper/client/internal";
import type { Address } from "viem";
import { useAllowances, useRuns } from "../supervisor/run-queries.ts";

/** Returns each allowance's display name, by address. A managed run's allowance is called after that run. */
export function useAllowanceLabels(): ReadonlyMap<Address, string> {
  const { data: allowances = [] } = useAllowances();
  const { data: runs = [] } = useRuns();
  const runNames = new Map(runs.map(({ consumer, sweep, name }) => [consumer, sweep ?? name]));
  return new Map(
    allowances.map(({ address, name }) => [
      address,
      isManagedName(name) ? `${runNames.get(address) ?? "unnamed"} (managed run)` : name,
    ]),
  );
}

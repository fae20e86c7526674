import { allowanceLabelsOf } from "@dekuper/client/internal/account";
import type { Address } from "viem";
import { useAllowances, useRuns } from "../supervisor/run-queries.ts";

/** Returns each allowance's display name, by address. */
export function useAllowanceLabels(): ReadonlyMap<Address, string> {
  const { data: allowances = [] } = useAllowances();
  const { data: runs = [] } = useRuns();
  return allowanceLabelsOf(allowances, runs);
}

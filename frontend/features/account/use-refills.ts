import { skipToken } from "@tanstack/react-query";
import { useKey } from "../key/key-provider.tsx";
import { usePolledQuery } from "../market/market-queries.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";

/** Keeps the account's allowances supplied with gas. After a failure, the next poll tries again. */
export function useAllowanceRefills(): void {
  const dekuper = useSupervision()?.dekuper;
  const { key } = useKey();
  const refill = key && dekuper ? () => dekuper.allowances.refill() : skipToken;
  usePolledQuery(["refills", key?.account.address], refill, 30_000, 300_000);
}

/** Sums and exports a node's earnings, in the same way for the daemon, the command and the app. */

import { formatUnits } from "viem";
import { toCsv } from "../base/csv.ts";

/** Amounts are in token base units. `earned` is what is left after the market's `fee`. */
export interface EarningTotals {
  readonly gpuSeconds: number;
  readonly earned: bigint;
  readonly fee: bigint;
}

type EarningBy<Key extends string> = EarningTotals & Readonly<Record<Key, string>>;

export function sumEarnings(lines: readonly EarningTotals[]): EarningTotals {
  return {
    gpuSeconds: lines.reduce((sum, { gpuSeconds }) => sum + gpuSeconds, 0),
    earned: lines.reduce((sum, { earned }) => sum + earned, 0n),
    fee: lines.reduce((sum, { fee }) => sum + fee, 0n),
  };
}

/** Sums the lines that agree in all `keys`, in the order of their first occurrence. */
export function groupEarnings<Key extends string>(
  lines: readonly EarningBy<NoInfer<Key>>[],
  keys: readonly Key[],
): EarningBy<Key>[] {
  const groups = Map.groupBy(lines, (line) => JSON.stringify(keys.map((key) => line[key])));
  return [...groups.values()].map((group) => {
    const names = Object.fromEntries(keys.map((key) => [key, group[0]?.[key]]));
    return { ...names, ...sumEarnings(group) } as EarningBy<Key>;
  });
}

export function earningsCsv<Key extends string>(
  lines: readonly EarningBy<NoInfer<Key>>[],
  keys: readonly Key[],
  { decimals, symbol }: { readonly decimals: number; readonly symbol: string },
): string {
  const rows = groupEarnings(lines, keys).map((sum) => [
    ...keys.map((key) => sum[key]),
    ...[sum.gpuSeconds, formatUnits(sum.earned, decimals), formatUnits(sum.fee, decimals), symbol],
  ]);
  return toCsv([[...keys, "gpu_seconds", "earned", "fee", "token"], ...rows]);
}

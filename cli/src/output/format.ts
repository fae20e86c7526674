import {
  formatAmount,
  formatBytes,
  formatCoin,
  formatCost,
  formatMiB,
  formatMoney,
  formatSeconds,
  markSimulated,
  type Resources,
} from "@dekuper/protocol";

export { formatAmount, formatBytes, formatCoin, formatCost, formatMiB, formatMoney, formatSeconds };

/** Shortens an id to `0x1234abcd…`. Every command accepts this prefix. */
export function shortId(id: string): string {
  return `${id.slice(0, 10)}…`;
}

/** Shortens an address to `0x1234…abcd`. */
export function shortAddress(address: string): string {
  return `${address.slice(0, 6)}…${address.slice(-4)}`;
}

/** Formats Unix seconds as `2026-01-31 12:00:00Z`. Zero means never, and is shown as `-`. */
export function formatTime(seconds: bigint | number): string {
  const value = Number(seconds);
  if (value === 0) return "-";
  return new Date(value * 1000)
    .toISOString()
    .replace("T", " ")
    .replace(/\.\d+Z$/, "Z");
}

/** Formats a count with thousands separators, as in `123,456`. */
export function formatCount(count: bigint | number): string {
  return count.toLocaleString("en-US");
}

/** Formats a count with its noun, as in `1 lease` or `2 leases`. */
export function plural(count: number, word: string): string {
  return `${count} ${word}${count === 1 ? "" : "s"}`;
}

/** Formats a machine's resources, as in `1x NVIDIA-H100, 8 vCPUs, 64Gi`. `offered` replaces the GPUs that `need` asks for. */
export function formatResources(
  need: Pick<Resources, "gpus" | "gpuModel" | "vCpus" | "memoryMiB"> & {
    readonly isSimulated?: boolean | undefined;
  },
  offered?: string,
): string {
  const gpus =
    need.gpus === 0
      ? []
      : [
          offered ??
            markSimulated(need.gpuModel ? `${need.gpus}x ${need.gpuModel}` : plural(need.gpus, "GPU"), need),
        ];
  return [...gpus, plural(need.vCpus, "vCPU"), formatMiB(need.memoryMiB)].join(", ");
}

/** Adds each worker's GPUs, if there are any, to the subject of a price, as in `gpu.farm (2x H100 80GB)`. */
export function withGpus(
  subject: string,
  { gpu, workers }: { readonly gpu?: string | undefined; readonly workers: number },
): string {
  return gpu === undefined ? subject : `${subject} (${gpu}${workers > 1 ? " per worker" : ""})`;
}

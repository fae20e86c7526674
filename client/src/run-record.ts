import { orderSchema, parseJson, taskSpecSchema } from "@dekuper/protocol";
import type { HiredLease, Run } from "./run.ts";

/** Encodes a run as text for a store. */
export function encodeRun(run: Run): string {
  return JSON.stringify({ version: 2, ...run }, (_, value) =>
    typeof value === "bigint" ? value.toString() : value,
  );
}

/** Decodes the text of `encodeRun`. Returns undefined if it is damaged or has another version. */
export function decodeRun(text: string): Run | undefined {
  try {
    const { version, ...run } = parseJson(new TextEncoder().encode(text), "run") as Record<string, unknown>;
    if (version !== 2) return undefined;
    const leases = run.leases as readonly (Omit<HiredLease, "ratePerHour"> & { ratePerHour: string })[];
    return {
      ...(run as unknown as Run),
      order: orderSchema.parse(run.order),
      spec: taskSpecSchema.parse(run.spec),
      leases: leases.map((lease) => ({ ...lease, ratePerHour: BigInt(lease.ratePerHour) })),
    };
  } catch {
    return undefined;
  }
}

import type { LeaseRef } from "@dekuper/protocol";

/** Formats a lease as `taskId:index`, for use as a map key and in messages. */
export const leaseName = ({ taskId, index }: LeaseRef): string => `${taskId}:${index}`;

/** The inverse of `leaseName`. */
export function leaseOfName(name: string): LeaseRef {
  const [taskId, index] = name.split(":");
  return { taskId: taskId as LeaseRef["taskId"], index: Number(index) };
}

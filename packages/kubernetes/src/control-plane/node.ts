import type { ApiClient } from "./api-client.ts";

export interface NodeObject {
  metadata: { name: string; labels?: Record<string, string> };
  status?: {
    conditions?: { type: string; status: string; lastHeartbeatTime?: string }[];
    capacity?: Record<string, string>;
    allocatable?: Record<string, string>;
  };
}

export function nodePath(name: string): string {
  return `/api/v1/nodes/${name}`;
}

/**
 * Tells whether a kubelet that started at `since` (milliseconds) has reported that it is ready. The node's
 * status may still be that of an earlier kubelet. Heartbeats have whole seconds.
 */
export function isReady(node: NodeObject, since: number): boolean {
  const ready = node.status?.conditions?.find(({ type }) => type === "Ready");
  const heartbeat = Date.parse(ready?.lastHeartbeatTime ?? "");
  return ready?.status === "True" && heartbeat >= Math.floor(since / 1000) * 1000;
}

/** What a node must show. */
interface Advertised {
  readonly resources: Readonly<Record<string, string>>;
  readonly labels: Readonly<Record<string, string>>;
}

export function shows({ metadata, status }: NodeObject, { resources, labels }: Advertised): boolean {
  const has = (found: Record<string, string> | undefined, wanted: Readonly<Record<string, string>>) =>
    Object.entries(wanted).every(([key, value]) => found?.[key] === value);
  return has(status?.allocatable, resources) && has(metadata.labels, labels);
}

/** Labels a node as NVIDIA's feature discovery would. Also writes its devices, which the kubelet would do only ten seconds later. */
export async function advertise(
  api: ApiClient,
  name: string,
  { resources, labels }: Advertised,
): Promise<void> {
  const patch = (path: string, body: object) =>
    api.call(path, { method: "PATCH", contentType: "application/merge-patch+json", body });
  await patch(`${nodePath(name)}/status`, { status: { capacity: resources, allocatable: resources } });
  await patch(nodePath(name), { metadata: { labels } });
}

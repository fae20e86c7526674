/**
 * Downgrades messages for peers on Dekuper 0.1.0, which reject unknown fields. This keeps the legacy formats out of the
 * rest of the code. All functions take and return JSON values.
 */
import type { ChannelKind } from "../wire/channels.ts";
import { lacksFeatures, neededBy } from "../wire/features.ts";
import { releasedChannels, releasedErrorCodes, releasedHeartbeat, type Shape } from "./shapes.ts";

/** The legacy message shapes by channel. Channels added after 0.1.0 have no entry, because no legacy peer reads them. */
const shapes: Partial<Record<ChannelKind, { readonly request: Shape; readonly answer: Shape }>> =
  releasedChannels;

/** Tells whether a stream's peer runs Dekuper 0.1.0, which speaks only version 1 of each channel. */
export function isReleasedPeer({ protocol }: { readonly protocol: string | undefined }): boolean {
  return protocol?.endsWith("/1") === true;
}

/** Removes the fields that a 0.1.0 node would reject. Throws `VERSION_UNSUPPORTED` if the task needs one of them. */
export function toReleasedRequest(kind: ChannelKind, request: unknown): unknown {
  const needs = neededBy(request);
  if (needs.length > 0) throw lacksFeatures("node", needs);
  return only(shapes[kind]?.request ?? true, request);
}

/** Removes the fields that a 0.1.0 client would reject. */
export function toReleasedAnswer(kind: ChannelKind, answer: unknown): unknown {
  return only(shapes[kind]?.answer ?? true, answer);
}

/** Replaces an error code that a 0.1.0 client does not know, because it would conclude that the node is unreachable. */
export function toReleasedCode(code: string): string {
  return releasedErrorCodes.has(code) ? code : "WRONG_STATE";
}

/** Removes the fields for which a 0.1.0 node would penalise the sender. All Dekuper versions share this gossip topic. */
export function toReleasedHeartbeat(heartbeat: unknown): unknown {
  return only(releasedHeartbeat, heartbeat);
}

function only(shape: Shape, value: unknown): unknown {
  if (shape === true || typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => only(shape, item));
  const known = Object.entries(shape).filter(([field]) => Object.hasOwn(value, field));
  return Object.fromEntries(known.map(([field, inner]) => [field, only(inner, Reflect.get(value, field))]));
}

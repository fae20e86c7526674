/**
 * Downgrades messages for peers on Dekuper 0.1.0, which reject unknown fields. This keeps the legacy formats out of the
 * rest of the code. All functions take and return JSON values.
 */
import type { ChannelKind } from "../wire/channels.ts";
import { featuresNeededBy, lacksFeatures } from "../wire/features.ts";
import { legacyChannelShapes, legacyErrorCodes, legacyHeartbeatShape, type MessageShape } from "./shapes.ts";

/** The legacy message shapes by channel. Channels added after 0.1.0 have no entry, because no legacy peer reads them. */
const shapesByChannel: Partial<
  Record<ChannelKind, { readonly request: MessageShape; readonly answer: MessageShape }>
> = legacyChannelShapes;

/** Tells whether a stream's peer runs Dekuper 0.1.0, which speaks only version 1 of each channel. */
export function isLegacyPeer({ protocol }: { readonly protocol: string | undefined }): boolean {
  return protocol?.endsWith("/1") === true;
}

/** Removes the fields that a 0.1.0 node would reject. Throws `VERSION_UNSUPPORTED` if the task needs one of them. */
export function toLegacyRequest(kind: ChannelKind, request: unknown): unknown {
  const needs = featuresNeededBy(request);
  if (needs.length > 0) throw lacksFeatures("node", needs);
  return pickFields(shapesByChannel[kind]?.request ?? true, request);
}

/** Removes the fields that a 0.1.0 client would reject. */
export function toLegacyResponse(kind: ChannelKind, answer: unknown): unknown {
  return pickFields(shapesByChannel[kind]?.answer ?? true, answer);
}

/** Replaces an error code that a 0.1.0 client does not know, because it would conclude that the node is unreachable. */
export function toLegacyErrorCode(code: string): string {
  return legacyErrorCodes.has(code) ? code : "WRONG_STATE";
}

/** Removes the fields for which a 0.1.0 node would penalise the sender. All Dekuper versions share this gossip topic. */
export function toLegacyHeartbeat(heartbeat: unknown): unknown {
  return pickFields(legacyHeartbeatShape, heartbeat);
}

function pickFields(shape: MessageShape, value: unknown): unknown {
  if (shape === true || typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => pickFields(shape, item));
  const known = Object.entries(shape).filter(([field]) => Object.hasOwn(value, field));
  return Object.fromEntries(
    known.map(([field, inner]) => [field, pickFields(inner, Reflect.get(value, field))]),
  );
}

/**
 * Translates messages for peers of release 0.1.0, whose readers are strict. No other file knows their formats.
 * All functions take and return JSON values.
 */
import type { ChannelKind } from "../wire/channels.ts";
import { lacksFeatures, neededBy } from "../wire/features.ts";
import { releasedChannels, releasedErrorCodes, releasedHeartbeat, type Shape } from "./shapes.ts";

/** A channel that 0.1.0 lacks has no reader of that release. */
const shapes: Partial<Record<ChannelKind, { readonly request: Shape; readonly answer: Shape }>> =
  releasedChannels;

/** Tells whether the peer of a stream is of release 0.1.0, which knows only version 1 of each channel. */
export function isReleasedPeer({ protocol }: { readonly protocol: string | undefined }): boolean {
  return protocol?.endsWith("/1") === true;
}

/** Leaves out the fields that a node of 0.1.0 would refuse. Throws `VERSION_UNSUPPORTED` if the task needs one of them. */
export function toReleasedRequest(kind: ChannelKind, request: unknown): unknown {
  const needs = neededBy(request);
  if (needs.length > 0) throw lacksFeatures("node", needs);
  return only(shapes[kind]?.request ?? true, request);
}

/** Leaves out the fields that a client of 0.1.0 would refuse. */
export function toReleasedAnswer(kind: ChannelKind, answer: unknown): unknown {
  return only(shapes[kind]?.answer ?? true, answer);
}

/** Replaces a newer error code, because a client of 0.1.0 would take it for a node that cannot be reached. */
export function toReleasedCode(code: string): string {
  return releasedErrorCodes.has(code) ? code : "WRONG_STATE";
}

/** Leaves out the fields for which a node of 0.1.0 would penalise the sender. All releases share one topic. */
export function toReleasedHeartbeat(heartbeat: unknown): unknown {
  return only(releasedHeartbeat, heartbeat);
}

function only(shape: Shape, value: unknown): unknown {
  if (shape === true || typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => only(shape, item));
  const known = Object.entries(shape).filter(([field]) => Object.hasOwn(value, field));
  return Object.fromEntries(known.map(([field, inner]) => [field, only(inner, Reflect.get(value, field))]));
}

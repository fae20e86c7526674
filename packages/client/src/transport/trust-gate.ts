/**
 * Enforces the trust policy where requests leave the client. A channel reaches only admitted nodes unless it is listed here as
 * open, so a new channel or a new caller cannot leak by omission: at worst it is refused.
 *
 * Downloads, logs and sessions do not pass the gate. They reach only a lease that already exists, and a user needs them to
 * rescue files from a node that has lost their trust, or to stop its controller.
 */

import type { AnswerOf, ChannelKind, LeaseRef, Network, RequestOf, TreePart } from "@dekuper/protocol";
import type { Address } from "viem";
import { TrustSource } from "../chain/trust-source.ts";
import type { ProviderChoice } from "../model/provider-choice.ts";

/** Requests that open a session with a worker. */
export type SessionKind = "shell" | "dial";
/** Requests that get a single response, with no data stream after it. */
export type UnaryRequestKind = Exclude<ChannelKind, "hello" | "logs" | "put" | "get" | SessionKind>;

/** The methods that send something to a node. `connectionsFor` supplies `choice`. */
interface Sender {
  ask<Kind extends UnaryRequestKind>(
    node: Address,
    kind: Kind,
    request: RequestOf<Kind>,
    signal?: AbortSignal,
    choice?: ProviderChoice,
  ): Promise<AnswerOf<Kind>>;
  put(
    node: Address,
    lease: LeaseRef,
    part: TreePart,
    signal?: AbortSignal,
    onSent?: (bytes: number) => void,
    choice?: ProviderChoice,
  ): Promise<void>;
}

export interface Gated {
  /** @internal Returns the policy that these connections enforce. */
  trust?(): TrustSource;
}

const OPEN_CHANNELS: ReadonlySet<UnaryRequestKind> = new Set([
  // Reading what the node already has
  "status",
  "spec",
  "note",
  "jobs",
  "stats",
  "stacks",
  "usage",
  "volumes",
  "saves",
  "saving",
  "parts",
  "ssh",
  // Leaving the node
  "stop",
  "pause",
  "kept",
  "discard",
  "delete",
  "leave",
  // The market's gossip and relays
  "heartbeats",
  "allowance",
  // The console of the node's owner
  "inspect",
  "earnings",
  "control",
]);

/** How old an endorsement may be during an upload, which makes many requests a second. */
const UPLOAD_MAX_AGE_MS = 5_000;
const PROBE_MAX_AGE_MS = 60_000;
const PREPARE_POLL_FIELDS = ["order", "index", "envelope", "acceptsInterruption", "ticket"];

/** Tells whether a request carries no signed URL, and no field that could hold one. */
const isPoll = ({ hubLinks = [], ...request }: RequestOf<"prepare">): boolean =>
  Object.keys(request).every((field) => PREPARE_POLL_FIELDS.includes(field)) &&
  !hubLinks.some((link) => "url" in link);

/** Returns how old an endorsement may be. By default it is read again, as for each key and each batch of presigned URLs. */
function maxAgeMsOf(kind: UnaryRequestKind, request: object): number {
  switch (kind) {
    // Waiting for capacity must cost no RPC calls. The request repeats that of a search, which read the endorsements.
    case "offer":
    case "wait":
      return Number.POSITIVE_INFINITY;
    case "probe":
    case "queue":
      return PROBE_MAX_AGE_MS;
    case "prepare":
      return isPoll(request as RequestOf<"prepare">) ? UPLOAD_MAX_AGE_MS : 0;
    case "has":
    case "copy":
    case "pull":
    case "reuse":
    case "quote":
    case "measure":
    case "resolve":
      return UPLOAD_MAX_AGE_MS;
    default:
      return 0;
  }
}

/** Installs the gate on `links` itself, so that no reference to the unguarded methods remains. */
export function withTrustGate<Links extends Sender>(links: Links, trust: TrustSource): Links & Gated {
  const inner: Sender = { ask: links.ask.bind(links), put: links.put.bind(links) };
  const gate: Sender & Gated = {
    trust: () => trust,
    async ask(node, kind, request, signal, choice) {
      if (!OPEN_CHANNELS.has(kind)) await trust.require(node, choice, maxAgeMsOf(kind, request));
      return inner.ask(node, kind, request, signal);
    },
    async put(node, lease, part, signal, onSent, choice) {
      await trust.require(node, choice, UPLOAD_MAX_AGE_MS);
      return inner.put(node, lease, part, signal, onSent);
    },
  };
  return Object.assign(links, gate);
}

/** Returns a view of the connections for one run, whose `only` and `trust` admit further nodes. Other runs are unaffected. */
export function connectionsFor<Links extends Pick<Sender, "ask">>(
  links: Links,
  choice: ProviderChoice | undefined,
): Links {
  if (choice?.only === undefined && choice?.trust === undefined) return links;
  const sender = links as Links & Sender;
  const own: Sender = {
    ask: (node, kind, request, signal) => sender.ask(node, kind, request, signal, choice),
    put: (node, lease, part, signal, onSent) => sender.put(node, lease, part, signal, onSent, choice),
  };
  return new Proxy(links, {
    get(target, name) {
      const member = Reflect.get(Object.hasOwn(own, name) ? own : target, name);
      return typeof member === "function" ? member.bind(target) : member;
    },
  });
}

/** Returns the policy of a signer's connections. A caller's own implementation of them knows only the network file. */
export function trustOf(from: {
  readonly links?: object | undefined;
  readonly market?: { readonly network?: Network | undefined } | undefined;
}): TrustSource {
  return (
    (from.links as Gated | undefined)?.trust?.() ?? new TrustSource({ network: from.market?.network ?? {} })
  );
}

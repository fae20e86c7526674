import { z } from "zod";
import { address, count, hex32, hexOf, printable, uint, unixSeconds } from "../base/codecs.ts";
import { MAX_WORKERS } from "../base/units.ts";
import { extensionSchema } from "../chain/extension.ts";
import { MAX_LEASES, orderSchema } from "../chain/order.ts";
import { quoteSchema } from "../chain/quote.ts";
import { MAX_SEALED_BYTES } from "../sealed/task-key.ts";
import { destinationSchema, destinationsSchema, MAX_DESTINATIONS } from "../task/destinations.ts";
import { sealedNoteSchema } from "../task/note.ts";
import { inputLinksSchema, MAX_LINK_BYTES, wantedLinksSchema } from "../task/remote-inputs.ts";
import { envelopeSchema } from "../task/spec.ts";
import { featuresSchema } from "./features.ts";
import { heartbeatsChannel } from "./heartbeats-channel.ts";
import { historyChannels } from "./history.ts";
import { longRunChannels } from "./long-runs.ts";
import { bytes, endReason, lease, onlyFor, reached, refusal, runStatus } from "./run-status.ts";
import { doorSchema, linksOfferSchema, measuredSchema, memberSchema } from "./sites.ts";
import { MAX_VOLUME_IDS, volumeChannels, volumeKeysSchema } from "./volumes.ts";
import { workerStatsSchema } from "./worker-stats.ts";

/** Maximum size of an answer's header, and of a request unless its channel says otherwise, in bytes. */
export const MAX_HEADER_BYTES = 16 * 1024;

/** Maximum number of variables that are masked in a run's log. */
export const MAX_SECRETS = 256;

/** `rank`: from 0 at each provider. */
const worker = z.object({ ...lease.shape, rank: count(MAX_WORKERS - 1) });

const refused = z.object({ refused: refusal });

/** Maximum number of nodes that an answer to `offer` calls alive. */
export const MAX_ALIVE = 200;
/** Nodes whose heartbeats the node hears. A search asks them before mere registrations. */
const alive = z.array(address).max(MAX_ALIVE).optional();

/** Set if the node would rather give each worker only this storage, because it reserves its own disk for that. */
const spareStorageMiB = count(2 ** 30).optional();

/** What a node needs to start a task's command. */
const handOver = {
  ...lease.shape,
  /** The task key's seed, 32 secret bytes. */
  key: hex32,
  /** The spec's salt. */
  salt: hex32,
  /** Name of the sealed spec, which the node already has. */
  spec: hex32,
  /** Root of the inputs' tree. The node already has all its parts. */
  inputs: hex32.optional(),
  /** Names of the variables whose values must not appear in the log. */
  secrets: z.array(z.string().max(128)).max(MAX_SECRETS).optional(),
  /** Keys of the volumes that the run uses. */
  volumes: volumeKeysSchema.optional(),
  /** See the channel `note`. */
  note: sealedNoteSchema.optional(),
};

/** Who may send a request. */
type Caller =
  | "anybody"
  /** A client whose spending key signed its link (`hello`). */
  | "consumer"
  /** A registered node. */
  | "node";

/** How to reach a node's part server. */
const partAccess = z.object({
  /** TCP port, on the host that the link connects to. */
  port: count(65_535).min(1),
  identity: printable(128),
  key: hex32,
  /** The server's certificate, as DER in base64. Identity and key are then a bearer ticket. Without it, they are the TLS key of release 0.2.0. */
  certificate: z.base64().max(1024).optional(),
});

interface ChannelDefinition {
  readonly caller: Caller;
  /** Maximum size of a request, in bytes. Default: `MAX_HEADER_BYTES`. */
  readonly requestBytes?: number;
  readonly request: z.ZodType;
  /** The header of a successful answer. */
  readonly answer: z.ZodType;
  /** What follows the answer's header, if anything: bytes, or for a `session` frames in both directions (`WorkerSession`). */
  readonly stream?: "to-client" | "to-node" | "session";
}

/**
 * Defines every message between a consumer's client and a node. Each request has its own stream: one frame of
 * canonical JSON carries the request, and another the answer. Bytes may follow. Both sides derive handlers
 * and limits from these definitions. Readers ignore fields that they do not know, so a release may add optional ones.
 */
export const channels = {
  /**
   * Proves which consumer a client acts for: see `linkTypedData`. Clients send it once for each connection. Both sides
   * say what they can do.
   */
  hello: {
    caller: "anybody",
    request: z.object({ consumer: address, signature: hexOf(65), features: featuresSchema.optional() }),
    answer: z.object({ features: featuresSchema.optional() }),
  },
  /** Asks a node for its price. The node reserves nothing. */
  offer: {
    caller: "anybody",
    request: z.object({
      envelope: envelopeSchema,
      /** Ids of the volumes that the task would use at this node. */
      volumes: z.array(hex32).max(MAX_VOLUME_IDS).optional(),
      /** Hosts that the task will probably connect to. The node looks up those that its `network` includes. */
      hosts: destinationsSchema.optional(),
    }),
    answer: z.union([
      z.object({
        /** Token base units per hour. */
        ratePerHour: uint(96),
        /** Number of workers: fewer than requested if the task allows that and the node has no room for more. */
        workers: count(MAX_WORKERS).min(1),
        /** True if the node's machines already have the image. */
        hasImage: z.boolean(),
        /** If missing, the node takes no part in runs with several providers. */
        links: linksOfferSchema.optional(),
        /** What the node can do. */
        features: featuresSchema.optional(),
        /** Sealed bytes of the request's `volumes` that the node has. */
        keptBytes: bytes.optional(),
        /** How long it keeps a volume after its last use, in seconds. */
        volumeSeconds: unixSeconds.optional(),
        /** Those of the request's `hosts` that the task could not reach. Missing if the node does not know. */
        unreachable: z.array(destinationSchema).max(MAX_DESTINATIONS).optional(),
        alive,
        spareStorageMiB,
      }),
      refused.extend({ alive, spareStorageMiB }),
    ]),
  },
  /**
   * Asks the node to create the order's pods, in which agents wait. The client repeats this about every
   * second until it sends the order: a node deletes waiting pods if their client is silent for
   * `PREPARED_SECONDS`.
   */
  prepare: {
    caller: "consumer",
    requestBytes: MAX_HEADER_BYTES + MAX_LINK_BYTES,
    request: z.object({
      order: orderSchema,
      index: lease.shape.index,
      envelope: envelopeSchema,
      /** The links that the last answer asked for. */
      inputLinks: inputLinksSchema.optional(),
    }),
    answer: z.union([
      z.object({
        isReady: z.boolean(),
        /** What the node is doing or waiting for, as a sentence for people. */
        doing: printable(200),
        /** True while this order waits for others of the same account. The node accepts no data for this one yet. */
        isQueued: z.boolean().optional(),
        /** True while the node puts the data into the pods. */
        isLoading: z.boolean().optional(),
        /** What the node needs next to download inputs that only the consumer may read. */
        wantsLinks: wantedLinksSchema.optional(),
        /** True if the node has none of the order's data. The client sends it, again if it has done so before. */
        lacksData: z.boolean().optional(),
        /** What the node can do with the agents in this order's pods. Missing until they have said so. */
        features: featuresSchema.optional(),
        ratePerHour: uint(96),
      }),
      refused,
    ]),
  },
  /** Asks for a signed price for a prepared order. */
  quote: {
    caller: "consumer",
    request: lease,
    answer: z.union([z.object({ quote: quoteSchema }), refused]),
  },
  /** Hands over the task's key once the order is mined. The client repeats it until the node answers. */
  start: {
    caller: "consumer",
    requestBytes: 16 * MAX_HEADER_BYTES,
    request: z.object({
      ...handOver,
      /** Name of the checkpoint bundle to continue from. The node already has all its parts. */
      checkpoint: hex32.optional(),
      /** Name of the output bundle whose files return to their places. The node already has all its parts. */
      output: hex32.optional(),
      /** How far the run had come when it saved these: see `status.earlier`. */
      reached: reached.optional(),
      /** Set if these are of a forced snapshot: the bundles to take instead if the commands fail with them. */
      fallback: z.object({ checkpoint: hex32.optional(), output: hex32.optional() }).optional(),
      /** The run's other sites. After one was replaced, the client sends `start` again with the new members. */
      members: z
        .array(memberSchema)
        .max(MAX_LEASES - 1)
        .optional(),
    }),
    answer: runStatus,
  },
  /**
   * Starts another task in the pods that a node keeps, without an order: see `rerunProblem`. It replaces the lease's log and
   * result. Safe to repeat.
   */
  rerun: {
    caller: "consumer",
    requestBytes: 16 * MAX_HEADER_BYTES,
    request: z.object({
      ...handOver,
      /** One more than the lease's `round`. */
      round: count(2 ** 32).min(2),
      specDigest: hex32,
      /** True if the setup must run again although it has succeeded in these pods. */
      setsUp: z.boolean(),
    }),
    answer: z.union([refused, runStatus]),
  },
  /** Asks for the state of a run. */
  status: { caller: "consumer", request: lease, answer: runStatus },
  /** Asks for the names of a lease's sealed specs, which the node keeps as long as the result. A kept machine has several. */
  spec: { caller: "consumer", request: lease, answer: z.object({ digests: z.array(hex32) }) },
  /** Asks for the digest of a public image's tag, because registries do not answer browsers. */
  resolve: {
    caller: "anybody",
    request: z.object({ image: z.string().max(440) }),
    answer: z.union([z.object({ digest: z.string().regex(/^sha256:[0-9a-f]{64}$/) }), refused]),
  },
  /** Ends a run: the node sends SIGTERM to the command, then copies the last output. */
  stop: {
    caller: "consumer",
    request: z.object({ ...lease.shape, why: endReason.optional() }),
    answer: runStatus,
  },
  /** Asks the node to sign a later end of a running lease. `endsAt` is Unix time. */
  extend: {
    caller: "consumer",
    request: z.object({ ...lease.shape, endsAt: unixSeconds }),
    answer: z.union([z.object({ extension: extensionSchema }), refused]),
  },
  /** Asks a node how many bytes it would relay for the caller now. */
  allowance: { caller: "consumer", request: z.object({}), answer: z.object({ bytes }) },
  /**
   * Confirms that the client has a copy of a bundle. If `checkpoint` names the newest checkpoint, the node names it on the chain. If it names
   * the result's `delivery`, the node keeps the result only for `KEPT_FETCHED_SECONDS` more. A node ignores every other name.
   */
  kept: {
    caller: "consumer",
    request: z.object({ ...lease.shape, checkpoint: hex32 }),
    answer: z.object({}),
  },
  /**
   * Reads a worker's log from a byte offset, as frames. An empty frame ends it; with `follow`, the log ends
   * with the run. The middle of a very long log is missing: the answer ends before the gap, and the next one
   * begins after it.
   */
  logs: {
    caller: "consumer",
    request: z.object({
      ...worker.shape,
      offset: bytes,
      follow: z.boolean(),
    }),
    /** Where the bytes begin. */
    answer: z.object({ offset: bytes }),
    stream: "to-client",
  },
  /**
   * Asks for a ticket for the node's part server, which moves parts over TLS instead of libp2p. The answer names the server's
   * certificate, so both ends are authenticated as reliably as on this link.
   */
  parts: {
    caller: "consumer",
    /** `tree`: the key only lets another node read this output or checkpoint of a run of the consumer's. */
    request: z.object({ tree: hex32.optional() }),
    answer: partAccess,
  },
  /**
   * Makes the node copy parts of a run's inputs from another node, with a key from that node. Answers when
   * they have arrived.
   */
  copy: {
    caller: "consumer",
    request: z.object({
      ...lease.shape,
      parts: z.array(hex32).min(1).max(64),
      rank: onlyFor,
      from: z.object({ node: address, ...partAccess.shape }),
    }),
    answer: z.object({}),
  },
  /** Runs another command in a worker's container, with the variables, folder and user of the task's own. */
  shell: {
    caller: "consumer",
    request: z.object({
      ...worker.shape,
      /** Program and arguments. If empty, the image's own shell. */
      command: z.array(z.string()),
      /** Gives the command a terminal; without it, stdin, stdout and stderr are pipes. `type` is its TERM. */
      terminal: z.object({ columns: count(1000), rows: count(1000), type: z.string().max(64) }).optional(),
      /** Names the session, so that the client can reconnect within two minutes after the connection broke. */
      session: hexOf(16),
      /** True to reconnect to an existing session instead of starting one. */
      isAgain: z.boolean(),
    }),
    answer: z.object({}),
    stream: "session",
  },
  /** Connects to a TCP port on a worker's own loopback. `PORT_CLOSED` while nothing listens there. */
  dial: {
    caller: "consumer",
    request: z.object({ ...worker.shape, port: count(65_535).min(1) }),
    answer: z.object({}),
    stream: "session",
  },
  /**
   * Asks for one TLS connection to an sshd in a worker, which the node's part server passes on unread. It must begin within 30
   * seconds. `PORT_CLOSED` if there is no such way; `shell` can start the same sshd.
   */
  ssh: {
    caller: "consumer",
    request: worker,
    answer: z.object({
      port: partAccess.shape.port,
      /** The server name in the TLS hello, by which the part server finds the pod. It is not secret, and opens nothing there. */
      serverName: z.string().regex(/^[A-Za-z0-9]{1,63}$/),
      /** The pod's certificate, as DER in base64. The client accepts no other. */
      certificate: z.base64().max(1024),
      /** The client's first bytes within TLS. SSH follows. */
      token: printable(128),
    }),
  },
  /** Reports how much processor time, memory, disk and GPU one worker uses now. */
  stats: { caller: "consumer", request: worker, answer: workerStatsSchema },
  /**
   * Measures the direct connection to another node of the market, which must be registered with a door. The
   * node answers from memory if the last measurement is younger than 10 minutes.
   */
  measure: {
    caller: "consumer",
    request: z.object({ node: address }),
    answer: z.union([measuredSchema, refused]),
  },
  /**
   * Asks a node that runs another part of the same run how to reach its workers. `taskId` and `index` name its
   * lease, `from` the caller's own.
   */
  link: {
    caller: "node",
    request: z.object({ ...lease.shape, from: lease }),
    answer: z.object({
      /** Ed25519 public key of the lease's workers. */
      key: hex32,
      door: doorSchema,
      /** Opens the door for this one link. */
      token: hex32,
      /** The lease's commands have succeeded, so the caller need not wait for them. */
      hasFinished: z.boolean(),
      /** For how long the lease's log has been silent. Missing if the node does not know, or the task has no `idle`. */
      silentSeconds: count(2 ** 32).optional(),
    }),
  },
  /** Uploads a sealed part of a run's data. If the node lacks it, the bytes follow, and then a second answer. */
  put: {
    caller: "consumer",
    request: z.object({ ...lease.shape, digest: hex32, size: count(MAX_SEALED_BYTES).min(1), rank: onlyFor }),
    answer: z.object({ isThere: z.boolean() }),
    stream: "to-node",
  },
  /** Downloads a sealed part of the consumer's own runs. */
  get: {
    caller: "consumer",
    request: z.object({ digest: hex32 }),
    answer: z.object({ size: count(MAX_SEALED_BYTES) }),
    stream: "to-client",
  },
  heartbeats: heartbeatsChannel,
  ...volumeChannels,
  ...longRunChannels,
  ...historyChannels,
} as const satisfies Record<string, ChannelDefinition>;

export type ChannelKind = keyof typeof channels;

/** Returns the maximum size of a request, in bytes. */
export function requestBytesOf(kind: ChannelKind): number {
  const { requestBytes = MAX_HEADER_BYTES }: ChannelDefinition = channels[kind];
  return requestBytes;
}

export type RequestOf<Kind extends ChannelKind> = z.output<(typeof channels)[Kind]["request"]>;
export type AnswerOf<Kind extends ChannelKind> = z.output<(typeof channels)[Kind]["answer"]>;

/** How long a node keeps a waiting pod whose client is silent, seconds. */
export const PREPARED_SECONDS = 60;

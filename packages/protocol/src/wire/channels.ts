/**
 * The API that a node serves over libp2p. Each *channel* is one request type.
 *
 * To launch a task, a client signs in with `hello`, compares prices with `offer`, has the pods created with `prepare`,
 * uploads encrypted data with `put`, and gets a signed price with `quote`. It then places the order on the chain, and
 * hands over the task's key with `start`.
 */

import { z } from "zod";
import { address, count, hex32, hexBytes, printable, uint, unixSeconds } from "../base/codecs.ts";
import { MAX_WORKERS } from "../base/units.ts";
import { extensionSchema } from "../chain/extension.ts";
import { interruptibleSchema } from "../chain/offer.ts";
import { MAX_LEASES, orderSchema } from "../chain/order.ts";
import { quoteSchema } from "../chain/quote.ts";
import { MAX_JOBS } from "../chain/result.ts";
import { MAX_SEALED_BYTES } from "../sealed/task-key.ts";
import { destinationSchema, destinationsSchema, MAX_DESTINATIONS } from "../task/destinations.ts";
import { encryptedNoteSchema } from "../task/note.ts";
import { inputLinksSchema, MAX_LINK_BYTES, wantedLinksSchema } from "../task/remote-inputs.ts";
import { envelopeSchema } from "../task/spec.ts";
import { deleteChannel } from "./deletion.ts";
import { heartbeatsChannel } from "./heartbeats-channel.ts";
import { historyChannels } from "./history.ts";
import { hubLinksSchema, MAX_HUB_LINKS_BYTES, wantedHubLinksSchema } from "./hub-links.ts";
import { failoverChannels } from "./long-runs.ts";
import { ownerChannels } from "./owner.ts";
import { queueChannels } from "./queue.ts";
import {
  endReasonSchema,
  jobRefSchema,
  leaseRefSchema,
  nonNegativeIntSchema,
  refusalSchema,
  runStatusSchema,
  savedProgressSchema,
  targetRankSchema,
} from "./run-status.ts";
import { sharedPathsChannel } from "./shared-paths.ts";
import { doorSchema, linksOfferSchema, measuredSchema, memberSchema } from "./sites.ts";
import { standstillSchema, workerStacksSchema } from "./stacks.ts";
import { MAX_VOLUME_IDS, volumeChannels, volumeKeysSchema } from "./volumes.ts";
import { workerStatsSchema } from "./worker-stats.ts";

/** The default size limit of a request and of a response header, in bytes. */
export const MAX_HEADER_BYTES = 16 * 1024;
/** Maximum number of chunks in one `has` request. */
export const MAX_ASKED_CHUNKS = 1024;

/** Maximum number of variables that are masked in a run's log. */
export const MAX_SECRETS = 256;

/** Identifies one worker of a lease. `rank` starts at 0 at each provider. */
const workerRefSchema = z.object({ ...jobRefSchema.shape, rank: count(MAX_WORKERS - 1) });

const refusedResponseSchema = z.object({ refused: refusalSchema });

/** Maximum number of online nodes that an `offer` response lists. */
export const MAX_ALIVE = 200;
/** The nodes from which this node receives heartbeats. A client's search asks them before nodes that are merely registered. */
const onlineNodesSchema = z.array(address).max(MAX_ALIVE).optional();

/**
 * A smaller per-worker storage size that the node would prefer, because it has to reserve its own disk space for that
 * storage.
 */
const preferredStorageSchema = count(2 ** 30).optional();

/** True if another job is waiting for this one's machine, which the node then holds for `HOLD_SECONDS` after the result. */
const hasNextSchema = z.boolean().optional();

/** The largest encrypted spec that a `rerun` request can carry, in bytes. */
export const MAX_INLINE_SPEC_BYTES = 64 * 1024;

/** What a node needs to start a task's command. */
const startRequestFields = {
  ...jobRefSchema.shape,
  hasNext: hasNextSchema,
  /** The task key's seed, 32 secret bytes. */
  key: hex32,
  /** The spec's salt. */
  salt: hex32,
  /** The digest of the encrypted spec, which has already been uploaded. */
  spec: hex32,
  /** The root digest of the input tree, whose chunks have all been uploaded. */
  inputs: hex32.optional(),
  /** Names of the variables whose values must not appear in the log. */
  secrets: z.array(z.string().max(128)).max(MAX_SECRETS).optional(),
  /** The encryption keys of the volumes that the run uses. */
  volumes: volumeKeysSchema.optional(),
  /** Encrypted run metadata, which the node stores and returns on the `note` channel. */
  note: encryptedNoteSchema.optional(),
};

/** Who may send a request. */
type CallerRole =
  | "anybody"
  /** A client that has signed in on this connection with its spending key. See `hello`. */
  | "consumer"
  /** A registered node. */
  | "node";

/** The port and credentials of a node's chunk server. */
const chunkServerAccessSchema = z.object({
  /** The TCP port, on the same host as the libp2p connection. */
  port: count(65_535).min(1),
  /** `identity` and `key` are a bearer ticket. */
  identity: printable(128),
  key: hex32,
  /** The server's certificate, as DER in base64. The client accepts no other. */
  certificate: z.base64().max(1024),
});

interface ChannelDefinition {
  readonly caller: CallerRole;
  /** Maximum size of a request, in bytes. Default: `MAX_HEADER_BYTES`. */
  readonly requestBytes?: number;
  /** Maximum size of a response header, in bytes. Default: `MAX_HEADER_BYTES`. */
  readonly answerBytes?: number;
  readonly request: z.ZodType;
  /** The schema of a successful response's JSON header. */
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
  /** Signs in: proves which consumer a client acts for (see `linkTypedData`). Clients send it once per connection. */
  hello: {
    caller: "anybody",
    request: z.object({ consumer: address, signature: hexBytes(65) }),
    answer: z.object({}),
  },
  /** Asks a node for its price. The node reserves nothing. */
  offer: {
    caller: "anybody",
    request: z.object({
      envelope: envelopeSchema,
      /** Ids of the volumes that the task would use at this node. */
      volumes: z.array(hex32).max(MAX_VOLUME_IDS).optional(),
      /** Hosts that the task is likely to contact. The node looks up the ones that the `network` allowlist covers. */
      hosts: destinationsSchema.optional(),
      /** True if the run may be preempted. An interruptible node refuses all other requests. */
      acceptsInterruption: z.boolean().optional(),
      /** The id of the run's ticket: see `wait`. Without one, the run comes after all that wait. */
      ticket: hex32.optional(),
    }),
    answer: z.union([
      z.object({
        /** Token base units per hour. */
        ratePerHour: uint(96),
        /** The number of workers offered. It is less than requested if the node lacks capacity and the task accepts fewer. */
        workers: count(MAX_WORKERS).min(1),
        /** True if the node's machines already have the image. */
        hasImage: z.boolean(),
        /** How the node connects to other providers. If unset, it does not join multi-provider runs. */
        links: linksOfferSchema.optional(),
        /** How much of the requested `volumes` the node already stores, in encrypted bytes. */
        keptBytes: nonNegativeIntSchema.optional(),
        /** How long the node retains a volume after its last use, in seconds. */
        volumeSeconds: unixSeconds.optional(),
        /** The requested `hosts` that the task would not be able to reach. Unset if the node does not know. */
        unreachable: z.array(destinationSchema).max(MAX_DESTINATIONS).optional(),
        interruptible: interruptibleSchema.optional(),
        /** The speed at which the node copies a checkpoint from a pod to its disk. Unset until it has measured that. */
        copyBytesPerSecond: z.int().min(1).optional(),
        /** True if the task would join others of the account on a GPU. Its quote is then lower than this price. */
        sharesGpu: z.boolean().optional(),
        hasQueue: refusalSchema.shape.hasQueue,
        alive: onlineNodesSchema,
        spareStorageMiB: preferredStorageSchema,
      }),
      refusedResponseSchema.extend({ alive: onlineNodesSchema, spareStorageMiB: preferredStorageSchema }),
    ]),
  },
  /**
   * Asks the node to create an order's pods in advance, with only the agent running in them. The client repeats this about
   * every second until it places the order, because a node deletes these pods if the client is silent for
   * `PREPARED_SECONDS`. It waits longer in a long preparation: see `toleratedAbsenceSeconds`.
   */
  prepare: {
    caller: "consumer",
    requestBytes: MAX_HEADER_BYTES + MAX_LINK_BYTES + MAX_HUB_LINKS_BYTES,
    request: z.object({
      order: orderSchema,
      index: leaseRefSchema.shape.index,
      envelope: envelopeSchema,
      /** The provider's number in the run. It selects the shares of split remote inputs, and is sent only with those. */
      site: leaseRefSchema.shape.index.optional(),
      /** The presigned URLs that the previous response asked for. */
      inputLinks: inputLinksSchema.optional(),
      /** What `wantsHubLinks` asked for. Even an empty list makes the node download private repositories before the order. */
      hubLinks: hubLinksSchema.optional(),
      /** True if the client has chosen an offer that was marked as interruptible. */
      acceptsInterruption: z.boolean().optional(),
      ticket: hex32.optional(),
    }),
    answer: z.union([
      z.object({
        isReady: z.boolean(),
        /** A human-readable sentence about what the node is doing or waiting for. */
        doing: printable(200),
        /** True while this order is queued behind the account's other orders. The node accepts no data for it yet. */
        isQueued: z.boolean().optional(),
        /** True while the node puts the data into the pods. */
        isLoading: z.boolean().optional(),
        /** The next batch of presigned URLs that the node needs to download private inputs. */
        wantsLinks: wantedLinksSchema.optional(),
        /** The files of private Hugging Face repositories that the node is waiting for. */
        wantsHubLinks: wantedHubLinksSchema.optional(),
        /** True if the node has none of the order's data. The client must then upload it, even if it has done so before. */
        lacksData: z.boolean().optional(),
        ratePerHour: uint(96),
      }),
      refusedResponseSchema,
    ]),
  },
  /** Asks for a signed price for a prepared order. */
  quote: {
    caller: "consumer",
    request: leaseRefSchema,
    answer: z.union([z.object({ quote: quoteSchema }), refusedResponseSchema]),
  },
  /** Hands over the task's key once the order is mined. The client repeats it until the node answers. */
  start: {
    caller: "consumer",
    requestBytes: 16 * MAX_HEADER_BYTES,
    request: z.object({
      ...startRequestFields,
      /** The digest of the checkpoint bundle to resume from, whose chunks have all been uploaded. */
      checkpoint: hex32.optional(),
      /** The digest of an output bundle whose files are restored to their original paths. Its chunks have all been uploaded. */
      output: hex32.optional(),
      /** The run's progress when `checkpoint` and `output` were saved. See `status.earlier`. */
      reached: savedProgressSchema.optional(),
      /**
       * The bundles to restore instead if the commands fail. Set when resuming from a forced snapshot, which may hold
       * half-written files.
       */
      fallback: z.object({ checkpoint: hex32.optional(), output: hex32.optional() }).optional(),
      /**
       * The run's other providers. When one is replaced, the client sends `start` again with the new list. For a replica of
       * a role, it acts like the `members` channel, and the node keeps its list if this is missing.
       */
      members: z
        .array(memberSchema)
        .max(MAX_LEASES - 1)
        .optional(),
    }),
    answer: runStatusSchema,
  },
  /**
   * Tells the node of a replica which leases now have the other seats of its group. Each `site` is a seat. The list replaces
   * the previous one, and the request is idempotent.
   */
  members: {
    caller: "consumer",
    request: z.object({ ...leaseRefSchema.shape, members: z.array(memberSchema).max(MAX_LEASES - 1) }),
    answer: z.object({}),
  },
  /**
   * Starts another task in a lease's warm pods, without a new order (see `rerunProblem`). With `job`, which equals `round`,
   * it starts in clean pods on a held machine, and the jobs before it remain available. Without, it takes over a kept
   * machine with its files, and replaces the lease's log and result. The request is idempotent.
   */
  rerun: {
    caller: "consumer",
    requestBytes: 16 * MAX_HEADER_BYTES,
    request: z.object({
      ...startRequestFields,
      /** The new run's number on this lease, which must be the current `round` plus one. */
      round: count(MAX_JOBS).min(2),
      specDigest: hex32,
      /** The encrypted spec, in base64, which then needs no upload. */
      sealedSpec: z
        .base64()
        .max(2 * MAX_INLINE_SPEC_BYTES)
        .optional(),
      /** True if the setup must run again although it has succeeded in these pods. */
      setsUp: z.boolean(),
    }),
    answer: z.union([refusedResponseSchema, runStatusSchema]),
  },
  /** Asks for the state of a run. */
  status: {
    caller: "consumer",
    request: z.object({
      ...jobRefSchema.shape,
      hasNext: hasNextSchema,
      /** True if the caller has seen the logs end. The node then waits briefly for the result before it answers. */
      awaitsResult: z.boolean().optional(),
      /** True if the caller will send the task's key as soon as its RPC shows the order, so that the node keeps waiting. */
      awaitsOrder: z.boolean().optional(),
    }),
    answer: runStatusSchema,
  },
  /**
   * Lists the digests of a lease's encrypted specs, which the node retains as long as the result. Reused warm pods have
   * several.
   */
  spec: { caller: "consumer", request: jobRefSchema, answer: z.object({ digests: z.array(hex32) }) },
  /** Resolves a public image's tag to a digest, for browsers, which cannot query registries directly. */
  resolve: {
    caller: "anybody",
    request: z.object({ image: z.string().max(440) }),
    answer: z.union([z.object({ digest: z.string().regex(/^sha256:[0-9a-f]{64}$/) }), refusedResponseSchema]),
  },
  /**
   * Ends a run: the node sends SIGTERM to the command, then copies the last output. If the run is over, it releases the machine,
   * unless another job has taken it. Without `job`, it ends whichever job the lease runs.
   */
  stop: {
    caller: "consumer",
    request: z.object({ ...jobRefSchema.shape, why: endReasonSchema.optional() }),
    answer: runStatusSchema,
  },
  /** Asks the node to sign an extension of a running lease. `endsAt` is the new deadline, as Unix time. */
  extend: {
    caller: "consumer",
    request: z.object({ ...jobRefSchema.shape, endsAt: unixSeconds }),
    answer: z.union([z.object({ extension: extensionSchema }), refusedResponseSchema]),
  },
  /** Asks a node how many bytes it would relay for the caller now. */
  allowance: { caller: "consumer", request: z.object({}), answer: z.object({ bytes: nonNegativeIntSchema }) },
  /**
   * Acknowledges that the client has downloaded the bundle whose digest is `checkpoint`. If that is the newest checkpoint,
   * the node records it on the chain. If it is the result's `delivery`, the node retains the result for only another
   * `KEPT_FETCHED_SECONDS`. Any other digest is ignored.
   */
  kept: {
    caller: "consumer",
    request: z.object({ ...jobRefSchema.shape, checkpoint: hex32 }),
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
      ...workerRefSchema.shape,
      offset: nonNegativeIntSchema,
      follow: z.boolean(),
    }),
    /** The log offset of the first byte that follows. */
    answer: z.object({ offset: nonNegativeIntSchema }),
    stream: "to-client",
  },
  /**
   * Requests a ticket for the node's chunk server, which transfers chunks over TLS instead of libp2p. The response
   * includes the server's certificate, so both ends are authenticated as strongly as on the libp2p connection.
   */
  parts: {
    caller: "consumer",
    /** With `tree`, the ticket is for another node, and grants only read access to that output or checkpoint of the consumer. */
    request: z.object({ tree: hex32.optional() }),
    answer: chunkServerAccessSchema,
  },
  /**
   * Makes the node copy a run's input chunks from another node, using a ticket that the other node issued. It responds
   * once they have arrived.
   */
  copy: {
    caller: "consumer",
    request: z.object({
      ...leaseRefSchema.shape,
      parts: z.array(hex32).min(1).max(64),
      rank: targetRankSchema,
      from: z.object({ node: address, ...chunkServerAccessSchema.shape }),
    }),
    answer: z.object({}),
  },
  /** Runs a command in a worker's container, with the same environment, working directory and user as the task's command. */
  shell: {
    caller: "consumer",
    request: z.object({
      ...workerRefSchema.shape,
      /** Program and arguments. If empty, the image's own shell. */
      command: z.array(z.string()),
      /** Allocates a terminal, with `type` as its TERM. Without it, stdin, stdout and stderr are pipes. */
      terminal: z.object({ columns: count(1000), rows: count(1000), type: z.string().max(64) }).optional(),
      /** Names the session, so that the client can reconnect within two minutes after the connection broke. */
      session: hexBytes(16),
      /** True to reconnect to an existing session instead of starting one. */
      isAgain: z.boolean(),
      /**
       * Attaches to the persistent terminal with this name, and runs `command` only if there is none. Closing the session
       * then leaves the command running. The worker sends the scrollback first.
       */
      attach: z
        .string()
        .regex(/^[\w-]{1,32}$/)
        .optional(),
    }),
    answer: z.object({}),
    stream: "session",
  },
  /** Connects to a TCP port on a worker's loopback interface. Fails with `PORT_CLOSED` if nothing listens there. */
  dial: {
    caller: "consumer",
    request: z.object({ ...workerRefSchema.shape, port: count(65_535).min(1) }),
    answer: z.object({}),
    stream: "session",
  },
  /**
   * Requests one TLS connection to a worker's sshd, which the node's chunk server forwards without decrypting. The client
   * must connect within 30 seconds. Fails with `PORT_CLOSED` if this route is unavailable, in which case `shell` can start
   * the same sshd.
   */
  ssh: {
    caller: "consumer",
    request: workerRefSchema,
    answer: z.object({
      port: chunkServerAccessSchema.shape.port,
      /** The TLS server name (SNI) by which the chunk server routes to the pod. It is not secret, and grants no access. */
      serverName: z.string().regex(/^[A-Za-z0-9]{1,63}$/),
      /** The pod's certificate, as DER in base64. The client accepts no other. */
      certificate: z.base64().max(1024),
      /** The token that the client sends first inside the TLS connection, before any SSH traffic. */
      token: printable(128),
    }),
  },
  /** Reports how much processor time, memory, disk and GPU one worker uses now. */
  stats: { caller: "consumer", request: workerRefSchema, answer: workerStatsSchema },
  /** Reports where one worker's Python threads are, without disturbing them. */
  stacks: {
    caller: "consumer",
    request: workerRefSchema,
    answer: workerStacksSchema,
    answerBytes: 4 * 1024 * 1024,
  },
  /**
   * Measures the direct connection to another node, which must have a mesh relay in its registration. Measurements are
   * cached for 10 minutes.
   */
  measure: {
    caller: "consumer",
    request: z.object({ node: address }),
    answer: z.union([measuredSchema, refusedResponseSchema]),
  },
  /**
   * Asks another node of the same multi-provider run or group how to reach its workers. `taskId` and `index` identify that
   * node's lease, and `from` the caller's.
   */
  link: {
    caller: "node",
    request: z.object({
      ...leaseRefSchema.shape,
      from: leaseRefSchema,
      /** The caller's group and seat, if its lease is a replica. */
      group: z.object({ id: hex32, seat: count(MAX_LEASES - 1) }).optional(),
    }),
    answer: z.object({
      /** Ed25519 public key of the lease's workers. */
      key: hex32,
      door: doorSchema,
      /** The token that authorizes this one connection at the node's mesh relay. */
      token: hex32,
      /** The lease's commands have succeeded, so the caller need not wait for them. */
      hasFinished: z.boolean(),
      /** For how long the lease's log has been silent. Missing if the node does not know, or the task has no `idle`. */
      silentSeconds: count(2 ** 32).optional(),
      /** Set while none of the lease's workers makes progress. */
      standstill: standstillSchema.optional(),
      /**
       * Set once the commands of a replica are over at this provider. `isFinal` is false if the replica may continue at
       * another one, and true if it has ended for good.
       */
      end: z.object({ isFinal: z.boolean() }).optional(),
    }),
    answerBytes: 4 * MAX_HEADER_BYTES,
  },
  /**
   * Uploads an encrypted chunk. If the node responds that it lacks the chunk, the client sends the bytes and gets a second
   * response.
   */
  put: {
    caller: "consumer",
    request: z.object({
      ...leaseRefSchema.shape,
      digest: hex32,
      size: count(MAX_SEALED_BYTES).min(1),
      rank: targetRankSchema,
    }),
    answer: z.object({ isThere: z.boolean() }),
    stream: "to-node",
  },
  /** Adds the chunks that the node already has to a lease's upload, and answers with the positions of the others. */
  has: {
    caller: "consumer",
    requestBytes: MAX_HEADER_BYTES + 69 * MAX_ASKED_CHUNKS,
    request: z.object({
      ...leaseRefSchema.shape,
      parts: z.array(hex32).min(1).max(MAX_ASKED_CHUNKS),
      rank: targetRankSchema,
    }),
    answer: z.object({ missing: z.array(nonNegativeIntSchema).max(MAX_ASKED_CHUNKS) }),
  },
  /** Downloads an encrypted chunk that belongs to one of the consumer's runs. */
  get: {
    caller: "consumer",
    request: z.object({ digest: hex32 }),
    answer: z.object({ size: count(MAX_SEALED_BYTES) }),
    stream: "to-client",
  },
  delete: deleteChannel,
  heartbeats: heartbeatsChannel,
  paths: sharedPathsChannel,
  ...volumeChannels,
  ...failoverChannels,
  ...historyChannels,
  ...ownerChannels,
  ...queueChannels,
} as const satisfies Record<string, ChannelDefinition>;

export type ChannelKind = keyof typeof channels;

/** Returns the maximum size of a request, in bytes. */
export function requestBytesOf(kind: ChannelKind): number {
  const { requestBytes = MAX_HEADER_BYTES }: ChannelDefinition = channels[kind];
  return requestBytes;
}

/** Returns the maximum size of a response header, in bytes. */
export function answerBytesOf(kind: ChannelKind): number {
  const { answerBytes = MAX_HEADER_BYTES }: ChannelDefinition = channels[kind];
  return answerBytes;
}

export type RequestOf<Kind extends ChannelKind> = z.output<(typeof channels)[Kind]["request"]>;
export type AnswerOf<Kind extends ChannelKind> = z.output<(typeof channels)[Kind]["answer"]>;

/** How long a node keeps prepared pods after it last heard from the client, in seconds. */
export const PREPARED_SECONDS = 60;

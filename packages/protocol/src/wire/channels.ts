import { z } from "zod";
import { address, count, hex32, hexOf, openEnum, printable, uint, unixSeconds } from "../base/codecs.ts";
import { MAX_WORKERS } from "../base/units.ts";
import { extensionSchema } from "../chain/extension.ts";
import { MAX_LEASES, orderSchema } from "../chain/order.ts";
import { quoteSchema } from "../chain/quote.ts";
import { resultStatementSchema } from "../chain/result.ts";
import { MAX_SEALED_BYTES } from "../sealed/task-key.ts";
import { inputLinksSchema, MAX_LINK_BYTES, wantedLinksSchema } from "../task/remote-inputs.ts";
import { envelopeSchema } from "../task/spec.ts";
import { featuresSchema } from "./features.ts";
import { doorSchema, linksOfferSchema, measuredSchema, memberSchema, siteLinkSchema } from "./sites.ts";
import { workerStatsSchema } from "./worker-stats.ts";

/** Maximum size of an answer's header, and of a request unless its channel says otherwise, in bytes. */
export const MAX_HEADER_BYTES = 16 * 1024;

/** Maximum number of variables that are masked in a run's log. */
export const MAX_SECRETS = 256;

const bytes = count(2 ** 53 - 1);
const lease = z.object({
  taskId: hex32,
  /** The lease's position in the task. */
  index: count(MAX_LEASES - 1),
});
export type LeaseRef = z.output<typeof lease>;
/** `rank`: from 0 at each provider. */
const worker = z.object({ ...lease.shape, rank: count(MAX_WORKERS - 1) });

/** Why a node refuses an order: a reason for `refusalWords`, and the values behind it. */
const refusal = z.object({
  reason: z.string().regex(/^[a-z][a-z0-9-]{0,63}$/),
  needs: printable(128).optional(),
  has: printable(128).optional(),
});
export type Refusal = z.output<typeof refusal>;
const refused = z.object({ refused: refusal });

/** Maximum number of nodes that an answer to `offer` calls alive. */
export const MAX_ALIVE = 200;
/** Nodes whose heartbeats the node hears. A search asks them before mere registrations. */
const alive = z.array(address).max(MAX_ALIVE).optional();

/**
 * Why a run ended, where its outcome does not say it, such as `idle` or `task-disk-full`. `by` names who ended it,
 * such as `command` or `app`. Readers show values that they do not know as text.
 */
const endReason = z.object({ reason: refusal.shape.reason, by: printable(64).optional() });
export type EndReason = z.output<typeof endReason>;

/** A bundle on the node: its name, its total sealed size in bytes, and when it was created. */
const bundle = z.object({ digest: hex32, size: bytes, takenAt: unixSeconds });
export type BundleInfo = z.output<typeof bundle>;

/** The state of a worker. `lost`: its pod is gone, and a new one is being created. */
export const workerStates = ["pending", "waiting", "running", "ended", "failed", "lost"] as const;
/** `unknown`: a state of a newer release. */
export type WorkerState = (typeof workerStates)[number] | "unknown";

/** Whether a worker cannot run a command now. */
export const isAbsent = ({ state }: { readonly state: WorkerState }): boolean =>
  state === "pending" || state === "lost";

/** The state of a run at its node.
 * - `waiting`: the node has not seen the hire on chain, or has no key
 * - `starting`: the inputs enter the pod
 * - `running`: the command runs
 * - `ending`: the command has ended, and its result is being sealed
 * - `over`: the result can be fetched, or the node left without one
 */
export const runPhases = ["waiting", "starting", "running", "ending", "over"] as const;
/** `unknown`: a phase of a newer release. The run is not over. */
export type RunPhase = (typeof runPhases)[number] | "unknown";

const runStatus = z.object({
  phase: openEnum(runPhases),
  /** When the command began, Unix time. */
  startedAt: unixSeconds.optional(),
  /** Number of times that the command was started. */
  attempt: count(2 ** 32),
  /** By rank. */
  workers: z.array(openEnum(workerStates)).max(MAX_WORKERS),
  /** When a worker last wrote to its log, Unix time. */
  lastLogAt: unixSeconds.optional(),
  /** Unix time up to which the node is paid in advance. */
  fundedUntil: unixSeconds.optional(),
  /** Time by which the node has moved the command's time limit, in seconds. Missing without an extension. */
  extendedSeconds: unixSeconds.optional(),
  /** Unix time at which the provider will end the commands, because it drains its machines. */
  drainAt: unixSeconds.optional(),
  /** The newest checkpoint that the node has taken. */
  checkpoint: bundle.optional(),
  /** The checkpoint before `checkpoint`. */
  previousCheckpoint: bundle.optional(),
  /** Bytes exchanged with the Internet. Missing if the task has no `network`. */
  traffic: z.object({ sent: bytes, received: bytes }).optional(),
  /** The links to the run's other providers. Missing if there are none. */
  links: z
    .array(siteLinkSchema)
    .max(MAX_LEASES - 1)
    .optional(),
  /** The latest copy of /output. */
  output: bundle.optional(),
  result: z
    .object({ statement: resultStatementSchema, signature: hexOf(65), deliveryBytes: bytes })
    .optional(),
  /** Why the node left without a result. */
  left: refusal.optional(),
  /** What the consumer gave with `stop`, or why the node ended the commands. */
  ended: endReason.optional(),
});
export type RunStatus = z.output<typeof runStatus>;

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
    request: z.object({ envelope: envelopeSchema }),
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
        alive,
      }),
      refused.extend({ alive }),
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
        /** True while the node prepares another order of the same account. It accepts no data for this one yet. */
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
    requestBytes: 4 * MAX_HEADER_BYTES,
    request: z.object({
      ...lease.shape,
      /** The task key's seed, 32 secret bytes. */
      key: hex32,
      /** The spec's salt. */
      salt: hex32,
      /** Name of the sealed spec, which the node already has. */
      spec: hex32,
      /** Root of the inputs' tree. The node already has all its parts. */
      inputs: hex32.optional(),
      /** Name of the checkpoint bundle to continue from. The node already has all its parts. */
      checkpoint: hex32.optional(),
      /** Name of the output bundle whose files return to their places. The node already has all its parts. */
      output: hex32.optional(),
      /** Names of the variables whose values must not appear in the log. */
      secrets: z.array(z.string().max(128)).max(MAX_SECRETS).optional(),
      /** The run's other sites. After one was replaced, the client sends `start` again with the new members. */
      members: z
        .array(memberSchema)
        .max(MAX_LEASES - 1)
        .optional(),
    }),
    answer: runStatus,
  },
  /** Asks for the state of a run. */
  status: { caller: "consumer", request: lease, answer: runStatus },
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
  /** Confirms that the client has a copy of a checkpoint, so the node can name it on the chain. */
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
   * Asks for port and key of the node's part server, which moves parts over TLS instead of libp2p. The TLS
   * handshake uses the key instead of certificates, so both ends are authenticated as reliably as on this
   * link.
   */
  parts: {
    caller: "consumer",
    /** `tree`: the key only lets another node read this output of a run of the consumer's. */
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
    }),
  },
  /** Uploads a sealed part of a run's data. If the node lacks it, the bytes follow, and then a second answer. */
  put: {
    caller: "consumer",
    request: z.object({ ...lease.shape, digest: hex32, size: count(MAX_SEALED_BYTES).min(1) }),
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

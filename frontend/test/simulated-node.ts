import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import {
  DekuperError,
  type Digest,
  type DirectoryNode,
  decodeSpec,
  HEARTBEAT_INTERVAL_MS,
  type NodeOffer,
  type Order,
  PROTOCOL,
  type RunStatus,
  ranksOfSite,
  rateOf,
  registryPublicKey,
  resultDigest,
  siteOf,
  TaskKey,
  taskIdOf,
} from "@dekuper/protocol";
import { type Address, bytesToHex, type Hex, hexToBytes, zeroHash } from "viem";
import { signResult } from "../../oracle/src/leases/result/statement.ts";
import { CLIENT_INACTIVE_SECONDS } from "../../oracle/src/offers/plan/turns.ts";
import { startChunkServer } from "../../oracle/src/peers/chunk-service.ts";
import { DialPolicy } from "../../oracle/src/peers/guard/policy.ts";
import type { AccessPolicy, RequestHandlers } from "../../oracle/src/peers/peer.ts";
import { createPeerNode } from "../../oracle/src/peers/peer-node.ts";
import { readablePinPrefix } from "../../oracle/src/storage/chunks/pins.ts";
import { createLogStore } from "../../oracle/src/storage/logs/log-store.ts";
import { renumber } from "../../oracle/test/peers/renumber.ts";
import { openStore } from "../../oracle/test/stores.ts";
import type { Market } from "../../packages/client/src/chain/market.ts";
import type { TestChain } from "../../packages/client/test/chain.ts";
import { registerNode } from "../../packages/client/test/operator.ts";
import { filesOf, type Sealed, type StartData, sealFolders } from "./simulated-data.ts";
import { deletionOf, historyAnswers, type Remembered, sample } from "./simulated-history.ts";
import { type SimulatedOptions, standardOffer } from "./simulated-options.ts";
import { startWorker } from "./simulated-run.ts";
import { measuredFor, simulatedSessions } from "./simulated-sessions.ts";

const POLL_MS = 300;
/** How often to look whether the files of a running command have changed, milliseconds. */
const OUTPUT_MS = 250;

export type SimulatedNode = Awaited<ReturnType<typeof startSimulatedNode>>;

interface Lease extends Remembered {
  /** Its position in the task. */
  readonly index: number;
  readonly consumer: Address;
  readonly order: Order;
  /** Token base units. */
  readonly ratePerHour: bigint;
  readonly stopped: AbortController;
  /** When its client last asked to prepare it, Unix milliseconds. */
  askedAt: number;
}

const lacking = () => Promise.reject(new DekuperError("WRONG_STATE", "This node reaches no other node."));

/** A node with the oracle's real peer, stores and results, whose cluster is child processes. */
export async function startSimulatedNode(
  chain: TestChain,
  offer: Partial<NodeOffer> = {},
  {
    ignoresStops,
    isBroken = false,
    slots = 64,
    health,
    mayStart,
    queue = { refused: { reason: "no-queue" } },
  }: SimulatedOptions = {},
) {
  const { deployment } = chain.network;
  const dir = await mkdtemp(join(tmpdir(), "dekuper-node-"));
  const operator = await registerNode(chain, chain.deployer.address);
  const { market, complete } = operator;
  const { account } = operator.key;
  const operatorKey = bytesToHex(operator.key.reveal());
  const blobStore = await openStore(join(dir, "blobs"));
  const logStore = createLogStore({ dir: join(dir, "logs"), secret: new Uint8Array(32) });
  const leases = new Map<Hex, Lease>();
  const stopped = new AbortController();
  const running = new Set<Promise<void>>();
  const leaseOf = (taskId: Hex, consumer: Address | undefined): Lease => {
    const lease = leases.get(taskId);
    if (lease !== undefined && lease.consumer === consumer) return lease;
    throw new DekuperError("NOT_FOUND", "This node has no such lease.");
  };
  const statusOf = async (taskId: Hex, lease: Lease): Promise<RunStatus> => {
    const log = await logStore.size({ taskId, index: lease.index, rank: 0 });
    return {
      ...lease.status,
      ...deletionOf(lease),
      ...(log?.writtenAt === undefined ? {} : { lastLogAt: log.writtenAt }),
    };
  };
  const counts = { notes: 0, sentBytes: 0 };
  const rates = { ...standardOffer, ...offer }.rates;

  const busy = (): number =>
    [...leases.values()].filter(({ status }) => !["waiting", "over"].includes(status.phase)).length;
  const prepared = (): number =>
    [...leases.values()].filter(
      ({ status, askedAt }) =>
        status.phase === "waiting" && Date.now() < askedAt + 1000 * CLIENT_INACTIVE_SECONDS,
    ).length;

  const answers: RequestHandlers = {
    wait: async () => ({ refused: { reason: "no-queue" } }),
    leave: async () => ({}),
    members: async () => ({}),
    queue: async () => queue,
    shares: async () => ({ shares: [] }),
    offer: async ({ envelope, acceptsInterruption }) => {
      const { resources, workers } = envelope;
      const { interruptible } = offer;
      if (interruptible && !acceptsInterruption) return { refused: { reason: "interruptible" } };
      if (busy() >= slots) return { refused: { reason: "busy" } };
      return {
        workers,
        ratePerHour: rateOf(rates, resources, workers),
        hasImage: true,
        ...(interruptible && { interruptible }),
      };
    },
    prepare: async ({ order, index, envelope }, { consumer }) => {
      if (consumer === undefined) throw new DekuperError("NOT_ALLOWED", "Say hello first.");
      const taskId = taskIdOf(deployment, consumer, order);
      const ratePerHour = rateOf(rates, envelope.resources, envelope.workers);
      const status = {
        phase: "waiting",
        attempt: 0,
        workers: Array(envelope.workers).fill("waiting"),
      } as const;
      const stopped = new AbortController();
      const known = leases.get(taskId);
      if (known) known.askedAt = Date.now();
      else if (busy() >= slots) return { refused: { reason: "busy" } };
      else if (busy() + prepared() >= slots)
        return { isReady: false, doing: "waiting for another order", isQueued: true, ratePerHour };
      else
        leases.set(taskId, {
          askedAt: Date.now(),
          consumer,
          index,
          order,
          ratePerHour,
          stopped,
          status,
          looks: 0,
          gpus: envelope.resources.gpus,
        });
      return { isReady: true, doing: "ready", ratePerHour };
    },
    quote: async ({ taskId, index }, { consumer }) => {
      const { ratePerHour } = leaseOf(taskId, consumer);
      return { quote: await operator.quote(taskId, ratePerHour, { index }) };
    },
    start: async ({ taskId, key, salt, spec, inputs, checkpoint, output, note }, { consumer }) => {
      const lease = leaseOf(taskId, consumer);
      if (lease.status.phase === "waiting") {
        Object.assign(lease, { status: { ...lease.status, phase: "starting" }, note, spec });
        const work = run(taskId, lease, new TaskKey(hexToBytes(key), salt), spec, {
          inputs,
          checkpoint,
          output,
        })
          .catch((error) => {
            if (!stopped.signal.aborted) console.error("The simulated node failed.", error);
          })
          .finally(() => running.delete(work));
        running.add(work);
      }
      return statusOf(taskId, lease);
    },
    status: async ({ taskId }, { consumer }) => statusOf(taskId, leaseOf(taskId, consumer)),
    stop: async ({ taskId, why }, { consumer }) => {
      const lease = leaseOf(taskId, consumer);
      if (ignoresStops) return statusOf(taskId, lease);
      if (why && lease.status.phase !== "over") lease.status = { ended: why, ...lease.status };
      lease.stopped.abort();
      return statusOf(taskId, lease);
    },
    measure: (_, { consumer }) => measuredFor(market, consumer),
    paths: async ({ paths }) => ({ found: paths.map(() => ({})) }),
    resolve: async () => ({ digest: `sha256:${"7".repeat(64)}` }),
    // It keeps nothing between runs.
    rerun: async () => ({ refused: { reason: "not-kept" } }),
    volumes: async () => ({ volumes: [], hasMore: false }),
    saves: async () => ({ lines: 0, saves: [], hasMore: false }),
    discard: async () => ({}),
    delete: async () => ({ pending: [] }),
    reuse: async () => ({ has: "" }),
    extend: async ({ taskId, index, endsAt }, { consumer }) => {
      const lease = leaseOf(taskId, consumer);
      const { startedAt = 0 } = (await market.task(taskId)) ?? {};
      lease.status = { ...lease.status, extendedSeconds: endsAt - startedAt - lease.order.duration };
      return { extension: await operator.extension(taskId, endsAt, index) };
    },
    parts: (_, { consumer }) => parts.access(consumer),
    ...historyAnswers(({ taskId }, { consumer }) => leaseOf(taskId, consumer), counts),
    ...{ stacks: lacking },
    ...{ has: lacking, copy: lacking, link: lacking, pause: lacking, saving: lacking, ssh: lacking },
    ...{ grant: lacking, pull: lacking, probe: lacking, ping: lacking },
    ...{ inspect: lacking, earnings: lacking, control: lacking },
  };

  async function run(
    taskId: Hex,
    lease: Lease,
    key: TaskKey,
    specName: Digest,
    data: StartData,
  ): Promise<void> {
    const { index } = lease;
    while ((await market.lease(taskId, index)) === undefined) await pause(POLL_MS);
    await mayStart;
    const spec = decodeSpec(await key.open(await blobStore.read(specName)), lease.order.specDigest);
    const startedAt = await now(market);
    const stop = AbortSignal.any([lease.stopped.signal, stopped.signal]);
    const ranks = ranksOfSite(spec, siteOf(spec, index));
    const logs = ranks.map((_, rank) => ({ taskId, index, rank }));
    const workers = await Promise.all(
      logs.map(async (log) =>
        startWorker(spec, ranks[log.rank] ?? 0, {
          files: await filesOf(data, log.rank, key, blobStore),
          stop,
          onLog: (bytes) => logStore.append(log, bytes),
        }),
      ),
    );
    const link = {
      isUp: true,
      since: startedAt,
      sent: 1,
      received: 1,
      bytesPerSecond: 2 ** 20,
      roundTripMs: 50,
    };
    const links =
      spec.providers === 2 ? [{ ...link, site: 1 - siteOf(spec, index), movedAt: startedAt }] : undefined;
    lease.status = {
      ...lease.status,
      phase: "running",
      startedAt,
      attempt: 1,
      workers: ranks.map(() => "running"),
      links,
    };
    const put = (name: Digest, bytes: Uint8Array) =>
      blobStore.put(readablePinPrefix(lease.consumer) + taskId, name, bytes);
    await put(specName, await blobStore.read(specName));
    const limits = { maxBytes: spec.output.maxBytes };
    const seal = (what: Sealed) =>
      sealFolders(
        what,
        workers,
        { key, blobs: blobStore, put },
        limits,
        (rank) => logStore.whole({ taskId, index, rank }),
        { site: siteOf(spec, index), providers: spec.providers ?? 1 },
      );
    let sealedFiles = "";
    const snapshot = async () => {
      sample(lease);
      const files = (await Promise.all(workers.map((worker) => worker.fingerprint()))).join();
      if (files === sealedFiles) return;
      sealedFiles = files;
      for (const what of ["checkpoint", "output"] as const) {
        const sealed = await seal(what).catch(() => undefined); // a file changed under it
        const last = lease.status[what];
        if (sealed === undefined || !sealed.hasFiles || sealed.digest === last?.digest) continue;
        const bundle = { digest: sealed.digest, size: sealed.size, takenAt: await now(market) };
        const previous = what === "checkpoint" && last && { previousCheckpoint: last };
        lease.status = { ...lease.status, [what]: bundle, ...previous };
      }
    };
    try {
      const ended = Promise.all(workers.map(({ exitCode }) => exitCode));
      while ((await Promise.race([ended, pause(OUTPUT_MS)])) === undefined) await snapshot();
      if (!isBroken) await snapshot();
      const exitCodes = await ended;
      const exitCode = exitCodes.find((code) => code !== 0) ?? 0;
      lease.status = {
        ...lease.status,
        phase: "ending",
        workers: exitCodes.map((code) => (code === 0 ? "ended" : "failed")),
      };
      for (const log of logs) await logStore.end(log);
      if (isBroken) {
        await complete(taskId, zeroHash, index);
        lease.status = {
          ...lease.status,
          phase: "over",
          left: { reason: "pod-lost", has: "its machine broke" },
        };
        return;
      }
      const sealed = await seal("delivery");
      const end = {
        exitCode,
        outOfMemory: false,
        timeLimit: false,
        imageDigest: `0x${"1".repeat(64)}`,
        startedAt,
        endedAt: await now(market),
        workers: [...lease.status.workers],
      } as const;
      const stopCause = lease.stopped.signal.aborted ? { stopCause: "consumer" as const } : {};
      const about = { taskId, index, order: lease.order, inputs: data.inputs, ...stopCause };
      const result = await signResult(about, end, sealed, { account, deployment });
      await complete(taskId, resultDigest(result.statement), index);
      lease.status = { ...lease.status, phase: "over", result };
    } finally {
      await Promise.all(workers.map((worker) => worker.remove()));
    }
  }

  const self: DirectoryNode = {
    node: account.address,
    publicKey: registryPublicKey(account.publicKey),
    multiaddrs: [],
  };
  const readPolicy: AccessPolicy = {
    consumerOf: ({ taskId }) => leases.get(taskId)?.consumer,
    isCustomer: async () => true,
    grant: async (_, __, bytes) => ({ pin: "given/all", bytes }),
  };
  const log = { debug: () => undefined, info: () => undefined, warn: () => undefined };
  let received = 0;
  const parts = await startChunkServer({
    host: "127.0.0.1",
    port: 0,
    store: blobStore,
    policy: readPolicy,
    count: (event, by = 1) => {
      if (event === "blob_bytes_in") received += by;
    },
  });
  const peer = createPeerNode({
    dialPolicy: new DialPolicy({ isLocalNetwork: true }),
    operatorPrivateKey: operatorKey,
    listen: ["/ip4/127.0.0.1/tcp/0/ws"],
    deployment,
    directory: {
      find: (node) => (node === self.node ? self : undefined),
      lookUp: async () => undefined,
      all: () => [self],
    },
    answers,
    sessions: simulatedSessions,
    blobStore,
    logStore,
    readPolicy,
    log,
    count: (event, by = 1) => {
      if (event === "blob_bytes_out") counts.sentBytes += by;
    },
  });
  await peer.start();
  const addresses = peer.multiaddrs.map((multiaddr) => multiaddr.replace(/\/p2p\/.*$/, ""));
  await operator.announce({ ...standardOffer, ...offer, addresses });
  let seq = 0;
  let protocol = PROTOCOL;
  const beat = setInterval(() => {
    const heartbeat = {
      version: 1,
      protocol,
      node: account.address,
      instanceId: "0123456789abcdef0123456789abcdef",
      seq: seq++,
      issuedAt: Date.now(),
      freeGpus: offer.machines?.[0]?.gpus ?? 0,
      leases: 0,
      health: health?.(),
    } as const;
    peer.publishHeartbeat(heartbeat).catch(() => undefined); // a beat that fails is missed, as a daemon's would be
  }, HEARTBEAT_INTERVAL_MS);

  return {
    address: account.address,
    /** Bytes of sealed parts that clients gave over TLS. */
    get received() {
      return received;
    },
    /** Questions for notes, and bytes of sealed parts that it gave to browsers. */
    counts,
    /** Changes what it says of the newest run. */
    report: (change: Partial<RunStatus>) => {
      for (const lease of [...leases.values()].slice(-1)) lease.status = { ...lease.status, ...change };
    },
    /** Goes on with another protocol number, and keeps its runs. */
    speak: async (next: number) => {
      await renumber(peer, deployment, next, protocol);
      protocol = next;
    },
    /** The status of the newest run. */
    lastStatus: () => [...leases.values()].at(-1)?.status,
    /** Deletes the data of all runs, as a node does some days after their end. */
    forget: async () => blobStore.drop(await blobStore.pins("saved/")),
    /** Says of the newest run that a worker is lost, and after `noticed` that all have begun again. The commands go on. */
    loseWorker: async (rank: number, noticed: Promise<void>) => {
      const lease = [...leases.values()].at(-1);
      if (lease === undefined) return;
      const { phase, attempt, workers } = lease.status;
      const lost = workers.map((state, each) => (each === rank ? "lost" : state));
      lease.status = { ...lease.status, phase: "starting", workers: lost };
      await noticed;
      lease.status = { ...lease.status, phase, attempt: attempt + 1, workers };
    },
    stop: async () => {
      stopped.abort();
      clearInterval(beat);
      await Promise.all(running);
      await peer.stop();
      await blobStore.close();
      logStore.close();
      await rm(dir, { recursive: true, force: true });
    },
  };
}

async function now(market: Market): Promise<number> {
  return Number((await market.head()).timestamp);
}

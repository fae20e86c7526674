import { join } from "node:path";
import {
  currentNetwork,
  DekuperError,
  decodeNodeOffer,
  MAX_ALIVE,
  rtcConfigurationOf,
  TOKEN_DECIMALS,
} from "@dekuper/protocol";
import { formatUnits, type Hex } from "viem";
import { WorkerSessions } from "../leases/sessions.ts";
import type { OwnerService } from "../monitoring/console/owner-service.ts";
import { createAccessPolicy } from "../offers/accounts.ts";
import { NodeAnnouncer } from "../offers/presence.ts";
import { TagResolver } from "../offers/tags.ts";
import { startChunkServer } from "../peers/chunk-service.ts";
import type { DialPolicy } from "../peers/guard/policy.ts";
import type { IncrementPeerCounter } from "../peers/options.ts";
import type { RequestHandlers } from "../peers/peer.ts";
import type { PeerNode } from "../peers/peer-node.ts";
import { createPeerNode } from "../peers/peer-node.ts";
import { PeerProber } from "../peers/peer-prober.ts";
import { isLoopback } from "../peers/reach/addresses.ts";
import { labAddressOf } from "../peers/reach/lab-address.ts";
import type { ChainServices, ClusterServices, DaemonContext } from "./components.ts";
import type { runLeases } from "./leases.ts";
import { egressAllowlistOf, type MarketServices } from "./market.ts";
import type { NodeMesh } from "./mesh.ts";

/** Starts the libp2p node that serves requests from consumers and other nodes. */
export async function startPeerService(
  base: DaemonContext,
  { queue, directory }: ChainServices,
  { driver }: ClusterServices,
  market: MarketServices,
  { runs, reruns, eraser, buckets, progress, usage, waste }: ReturnType<typeof runLeases>,
  links: NodeMesh | undefined,
  owner: OwnerService,
  dialPolicy: DialPolicy,
): Promise<PeerNode> {
  const { config, network, state, clock, log, life, metrics, health, ledger } = base;
  const { deployment, lab } = network;
  const { accounts, quotes, runQueue, volumeService } = market;
  const { leases: journal, blobs } = state;
  const readPolicy = createAccessPolicy(journal, accounts, market.allocator);
  const count: IncrementPeerCounter = (event, by = 1) => metrics.peer.inc({ event }, by);
  const { partsHost: host, partsPort: port } = config;
  const parts = await startChunkServer({ host, port, store: blobs, policy: readPolicy, count });
  const sessions = new WorkerSessions(driver, runs, parts, (lease) => waste.noteSession(lease));
  const tags = new TagResolver({
    clock,
    imageHosts: config.imageHosts,
    lab: () => currentNetwork(network).lab,
  });
  const witness: PeerProber = new PeerProber(() => peer);
  const answers: RequestHandlers = {
    offer: async (request, caller) => {
      const alive = [...peer.presence().keys()].slice(0, MAX_ALIVE);
      const answer = await quotes.offer(request, caller);
      ledger.answered(request.envelope, "refused" in answer ? answer.refused : undefined);
      metrics.requests.inc({ answer: "refused" in answer ? "refused" : "offered" });
      return { ...answer, ...(alive.length > 0 && { alive }) };
    },
    prepare: async (request, caller) => {
      const answer = await quotes.prepare(request, caller);
      if ("refused" in answer) ledger.answered(request.envelope, answer.refused);
      return answer;
    },
    quote: (request, caller) => quotes.quote(request, caller),
    wait: (request, caller) => quotes.wait(request, caller),
    leave: (request, caller) => runQueue.leave(request, caller),
    queue: (request, caller) => runQueue.queue(request, caller),
    shares: (request, caller) => runQueue.shares(request, caller),
    start: (request, caller) => runs.start(request, caller),
    members: (request, caller) => runs.members(request, caller),
    rerun: (request, caller) => reruns.rerun(request, caller),
    volumes: (request, caller) => volumeService.volumes(request, caller),
    saves: (request, caller) => volumeService.saves(request, caller),
    discard: (request, caller) => volumeService.discard(request, caller),
    reuse: (request, caller) => volumeService.reuse(request, caller),
    status: async (request, caller) => {
      const status = await runs.status(request, caller);
      const witnesses = status.phase === "over" ? [] : witness.own();
      return { ...status, ...(witnesses.length > 0 && { witnesses }) };
    },
    pause: (request, caller) => runs.pause(request, caller),
    saving: async (request, caller) => progress.arrivals(runs.find(request, caller), request.offset),
    grant: async (request, caller) => buckets.grant(runs.find(request, caller), request),
    pull: async (request, caller) => buckets.pull(runs.find(request, caller), request, caller.signal),
    probe: (request) => witness.probe(request),
    ping: (request, caller) => witness.ping(request, caller),
    spec: (request, caller) => runs.spec(request, caller),
    note: (request, caller) => runs.note(request, caller),
    jobs: async (lease, caller) => state.deletions.jobsOf(lease, caller.consumer ?? "0x"),
    usage: async (request, caller) => usage.of(runs.find(request, caller)),
    paths: async ({ paths }, { consumer }) => {
      if (consumer === undefined || (await accounts.refusalOf(consumer, undefined)))
        throw new DekuperError("NOT_ALLOWED", "The node shows its shared folders only to the lab's members.");
      return { found: await base.sharedFolders.find(paths) };
    },
    resolve: ({ image }) => tags.resolve(image),
    stop: (request, caller) => runs.stop(request, caller),
    extend: (request, caller) => runs.extend(request, caller),
    kept: (request, caller) => runs.kept(request, caller),
    delete: (request, caller) => eraser.delete(request, caller),
    parts: ({ tree }, { consumer }) => parts.access(consumer, tree),
    has: (request, { consumer }) => parts.has(consumer, request),
    copy: async (request, { consumer, signal }) => {
      await parts.copy(consumer, request, (node) => peer.hostOf(node, request.from.port, signal), signal);
      return {};
    },
    stats: (request, caller) => sessions.stats(request, caller),
    stacks: (request, caller) => sessions.stacks(request, caller),
    ssh: (request, caller) => sessions.ssh(request, caller),
    inspect: (request, caller) => owner.inspect(request, caller),
    earnings: (request, caller) => owner.earnings(request, caller),
    control: (request) => owner.control(request),
    measure: async ({ node }, { consumer }) => {
      if (consumer === undefined || !(await readPolicy.isCustomer(consumer)))
        throw new DekuperError(
          "INSUFFICIENT_FUNDS",
          `The node measures nothing: ${consumer} has no balance.`,
        );
      return links?.measures.to(node) ?? { refused: { reason: "no-links" } };
    },
    link: async (request, caller) => {
      if (links !== undefined) return links.links.link(request, caller);
      throw new DekuperError("WRONG_STATE", "This node has no links to other providers.");
    },
  };
  const { stunServers = network.stunServers } = config;
  const hasWebRtc = config.listen.some((address) => address.includes("/webrtc") || !isLoopback(address));
  const peer = createPeerNode({
    operatorPrivateKey: state.key.reveal() as Hex,
    listen: config.listen,
    announce: config.announce,
    labAddress: lab && (() => labAddressOf(lab.url)),
    relay: config.relay,
    tls: config.tls,
    upnp: config.upnp
      ? { tcpPorts: [config.partsPort, config.links.port].filter((port) => port > 0) }
      : undefined,
    webRtc: hasWebRtc
      ? {
          certificateFile: join(config.stateDir, "webrtc.pem"),
          ...rtcConfigurationOf({ ...network, stunServers }),
        }
      : undefined,
    dialPolicy,
    deployment,
    directory,
    answers,
    sessions,
    blobStore: blobs,
    logStore: state.logs,
    readPolicy,
    log,
    clock,
    count,
  });
  await peer.start();
  if (links !== undefined) links.peer = peer;
  market.shares.peer = peer;
  life.onStop(() => peer.stop());
  life.onStop(() => witness.announceRestart());
  life.run(directory.run(life.signal));
  const off = peer.onTwin(({ instanceId }) => {
    const reason = new DekuperError(
      "LEADER_LOCK_HELD",
      "Another daemon was seen under this key: nothing is signed any more.",
    );
    health.maySign = false;
    metrics.twins.set(1);
    queue.freeze(reason);
    log.error({ instanceId, code: reason.code }, "twin-seen");
  });
  life.onStop(off);
  return peer;
}

/** Registers the node on the chain if it is new, then keeps announcing it in the background. */
export async function registerAndAnnounce(
  base: DaemonContext,
  { reader, revision, queue }: ChainServices,
  { selfTest }: ClusterServices,
  { capacity }: MarketServices,
  peer: PeerNode,
  links: NodeMesh | undefined,
): Promise<void> {
  const { config, network, state, clock, log, life, metrics, health } = base;
  const presence = new NodeAnnouncer({
    deployment: network.deployment,
    revision,
    account: state.account,
    reader,
    queue,
    peer,
    capacity,
    health: () => health.summary,
    isSelling: () => health.problem === undefined,
    onMachines: (hasMachines) => {
      health.hasMachines = hasMachines;
    },
    settings: () => ({
      ...base.settings(),
      ...peer.reachability,
      network: egressAllowlistOf(config.internet),
      sharedFolders: base.sharedFolders.paths(),
      isLocalNetwork: network.local,
      readsAllowances: network.deployment.allowanceRegistry !== undefined,
    }),
    tested: selfTest?.first,
    payments: () => base.ledger.payments,
    lookMs: 2 * config.pollInterval,
    onRegistered: () => {
      health.isRegistered = true;
    },
    onFormerOffer: (offer) => peer.resumeRelays(decodeNodeOffer(offer)?.relays ?? []),
    links: () => links?.offer(),
    instanceId: state.instanceId,
    maySign: () => health.maySign,
    onRetired: () => {
      health.isRetired = true;
    },
    onPaid: (paid) => metrics.earned.set(Number(formatUnits(paid, TOKEN_DECIMALS))),
    clock,
    log,
  });
  await presence.start(life.signal);
  life.run(presence.run(life.signal));
}

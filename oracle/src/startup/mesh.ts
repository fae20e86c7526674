import { existsSync } from "node:fs";
import type { LinksOffer } from "@dekuper/protocol";
import { readLeases } from "../chain/leases.ts";
import { BUNDLED_BINARY_PATH } from "../config/go-binary.ts";
import type { DialPolicy } from "../peers/guard/policy.ts";
import { relayAddresses } from "../peers/mesh/addresses.ts";
import { ConnectionCache } from "../peers/mesh/connection-cache.ts";
import { BandwidthMeter } from "../peers/mesh/measures.ts";
import { type MeshDeps, MeshService } from "../peers/mesh/mesh.ts";
import { MeshRelay } from "../peers/mesh/relay.ts";
import type { PeerNode } from "../peers/peer-node.ts";
import type { ChainServices, ClusterServices, DaemonContext } from "./components.ts";

/** The services that connect this provider's workers to those of other providers. */
export interface NodeMesh {
  readonly links: MeshService;
  readonly measures: BandwidthMeter;
  /** Returns the relay addresses and upload rate to advertise. Undefined while the daemon cannot reach its pods. */
  readonly offer: () => LinksOffer | undefined;
  /** The libp2p node, which starts later. */
  peer?: Pick<PeerNode, "ask" | "multiaddrs" | "reachability">;
  /** Called when a lease may be able to start. */
  onChange?: () => void;
  progressOf?: MeshDeps["progressOf"];
}

/** Starts the mesh relay. Returns undefined if its executable is missing, and the node then refuses multi-provider runs. */
export async function openMesh(
  base: DaemonContext,
  { reader, directory }: ChainServices,
  { driver }: ClusterServices,
  dialPolicy: DialPolicy,
): Promise<NodeMesh | undefined> {
  const { config, network, node, state, clock, log, life, metrics } = base;
  const { host, port, announce, program = BUNDLED_BINARY_PATH } = config.links;
  if (!existsSync(program)) {
    log.info({ program }, "no-links");
    return undefined;
  }
  const { deployment } = network;
  const connections = new ConnectionCache(clock.now, ({ sent, received }) => {
    metrics.linkBytes.inc({ direction: "sent" }, sent);
    metrics.linkBytes.inc({ direction: "received" }, received);
  });
  const relay = new MeshRelay({
    program,
    host,
    port,
    dialPolicy,
    onLinks: (lease, links) => {
      if (connections.note(lease, links)) opened.onChange?.();
    },
    onProblem: (fields) => log.warn(fields, "door-problem"),
  });
  await relay.start();
  life.onStop(() => relay.stop());
  const addresses = () =>
    relayAddresses({
      announce,
      port: relay.port,
      multiaddrs:
        [opened.peer?.reachability.announce ?? config.announce, opened.peer?.multiaddrs ?? []].find(
          (list) => list.length > 0,
        ) ?? [],
      isLocalNetwork: network.local,
      isLab: network.lab !== undefined,
    });
  const measures = new BandwidthMeter({ relay, nodes: directory, node, clock });
  const links = new MeshService({
    node,
    journal: state.leases,
    driver,
    relay,
    keys: state.linkKeys,
    connections,
    readLease: async (other, lease) => {
      const [found] = await readLeases(reader, deployment, other, [lease]);
      return found ?? { kind: "unknown" };
    },
    addresses,
    ask: async (other, request, signal) => {
      if (opened.peer === undefined) throw new Error("the peer node has not started");
      return opened.peer.ask(other, request, signal);
    },
    progressOf: (record) => opened.progressOf?.(record) ?? {},
    now: () => reader.now(),
    onChange: () => opened.onChange?.(),
    log,
  });
  const opened: NodeMesh = {
    links,
    measures,
    offer: () => {
      if (!driver.reachesPods) return undefined;
      const { upload } = measures;
      return { door: [...addresses()], ...(upload === undefined ? {} : { uploadBytesPerSecond: upload }) };
    },
  };
  // On a local network, all measurements would compete for one machine.
  if (!network.local) life.run(measures.run(life.signal));
  return opened;
}

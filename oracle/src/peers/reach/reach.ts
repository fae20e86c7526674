/**
 * Works out the addresses that the node announces, and keeps them working. It renews UPnP port mappings, resolves the
 * announced DNS names, and reloads the TLS certificate. By default, a node that has no public address reserves slots on
 * other nodes' relays, so that a provider behind NAT can still take orders.
 */

import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { addressScopeOf } from "@dekuper/protocol";
import type { Address } from "viem";
import type { DaemonLibp2p } from "../libp2p-node.ts";
import type { PeerContext } from "../options.ts";
import { hostOfMultiaddr, isPublic, portsOfMultiaddrs, replaceHosts } from "./addresses.ts";
import { RelayReservations } from "./reservations.ts";
import { readCertificate, secureWebSocketAddresses, type TlsCertificate } from "./tls-certificate.ts";

/** How often to refresh the port mappings, the DNS names and the TLS certificate. */
const REFRESH_INTERVAL_MS = 5 * 60_000;

/** How others reach this node. */
export interface Reachability {
  /** The multiaddrs to announce. If empty, the node announces the addresses it listens on. */
  readonly announce: readonly string[];
  /** True if the node has a public address. Whether that address accepts connections is not tested. */
  readonly isPublic: boolean;
  readonly relays: readonly Address[];
}

/** Keeps the node reachable: directly, through ports that its router forwards, or through relays. */
export class ReachabilityMaintainer {
  private readonly context: PeerContext;
  private readonly peer: DaemonLibp2p;
  private readonly reservations: RelayReservations;
  private readonly stopped = new AbortController();
  /** The public address of a router that has opened the ports. */
  private router: string | undefined;
  private labAddress: string | undefined;
  /** The IPv4 address of each announced DNS name, because WebRTC Direct does not accept names. */
  private readonly resolved = new Map<string, string>();
  private certificate: TlsCertificate | undefined;
  private lookedAt = Number.NEGATIVE_INFINITY;
  private tending: Promise<void> | undefined;

  /** Throws `CONFIG_INVALID` if the certificate cannot be used. */
  constructor(context: PeerContext, peer: DaemonLibp2p) {
    this.context = context;
    this.peer = peer;
    this.reservations = new RelayReservations(context);
    this.renewCertificate();
  }

  get listening(): string[] {
    return this.peer.listening();
  }

  get now(): Reachability {
    const { listening, certificate } = this;
    const { announce: named = [] } = this.context;
    const hosts = named.map(
      (address) => this.resolved.get(hostOfMultiaddr(address)) ?? hostOfMultiaddr(address),
    );
    const direct = listening.filter(isWebRtcDirect);
    // A name is not enough in a lab: on the workstation itself, it may resolve to a loopback address.
    const inLab = named.some((address) => isIP(hostOfMultiaddr(address)) > 0)
      ? []
      : listening.filter((address) => hostOfMultiaddr(address) === this.labAddress);
    const plain = [
      ...replaceHosts(
        this.router === undefined ? [] : [this.router],
        listening.filter((address) => !address.includes("/tls/")),
      ),
      ...named,
      ...inLab,
      ...(named.some(isWebRtcDirect) ? [] : replaceHosts(hosts, direct)),
    ];
    const announce = [
      ...new Set([...(certificate ? secureWebSocketAddresses(certificate, plain) : []), ...plain]),
    ];
    const { relays } = this.reservations;
    return { announce, isPublic: (announce.length > 0 ? announce : listening).some(isPublic), relays };
  }

  /** Reuses the relays that the on-chain offer lists, so that a restart does not change the offer. */
  resume(relays: readonly Address[]): void {
    if (this.needsRelays) this.reservations.resume(relays);
  }

  /** Refreshes the port mappings, DNS names, certificate and relay reservations that are due. Never throws. */
  tend(): Promise<void> {
    this.tending ??= this.work().finally(() => {
      this.tending = undefined;
    });
    return this.tending;
  }

  stop(): void {
    this.stopped.abort();
  }

  private get needsRelays(): boolean {
    const { use = "auto" } = this.context.relay ?? {};
    return (
      use === "always" || (use === "auto" && this.context.labAddress === undefined && !this.now.isPublic)
    );
  }

  private async work(): Promise<void> {
    if (this.context.clock.now() - this.lookedAt >= REFRESH_INTERVAL_MS) {
      this.lookedAt = this.context.clock.now();
      await Promise.all([this.askRouter(), this.resolveNames()]);
      this.checkCertificate();
    }
    await this.findLabAddress();
    if (this.needsRelays)
      await this.reservations.tend(this.peer.reservations, this.peer.libp2p.getConnections());
    else this.reservations.clear();
  }

  /** Looks again whenever the machine has lost the address, as after a new DHCP lease. */
  private async findLabAddress(): Promise<void> {
    const { labAddress } = this.context;
    if (
      labAddress === undefined ||
      this.listening.some((address) => hostOfMultiaddr(address) === this.labAddress)
    )
      return;
    this.labAddress = await labAddress();
  }

  private async askRouter(): Promise<void> {
    const { upnp, log } = this.context;
    if (upnp === undefined) return;
    const ports = [
      ...portsOfMultiaddrs(this.listening),
      ...upnp.tcpPorts.map((port) => ({ protocol: "tcp" as const, port })),
    ];
    try {
      const { mapPorts } = await import("./port-mapping.ts");
      const address = await mapPorts(ports, this.stopped.signal);
      if (address !== this.router) log.info({ address }, "ports-mapped");
      this.router = address;
      this.context.dialPolicy.setOwnAddresses("the router", [address]);
    } catch (error) {
      this.router = undefined;
      const hint =
        "Forward the ports at the router yourself, or set `upnp: false`. Until then, relays serve this node.";
      log.warn({ reason: (error as Error).message, hint }, "ports-not-mapped");
    }
  }

  private async resolveNames(): Promise<void> {
    if (!this.listening.some(isWebRtcDirect)) return;
    for (const name of new Set(
      this.context.announce?.map(hostOfMultiaddr).filter((host) => isIP(host) === 0),
    )) {
      const found = await lookup(name, { family: 4 }).catch(() => undefined); // On failure, keep the previous address.
      if (found === undefined || (this.context.labAddress && addressScopeOf(found.address) === "closed"))
        continue;
      this.resolved.set(name, found.address);
    }
  }

  private checkCertificate(): void {
    const { tls, log } = this.context;
    try {
      this.renewCertificate();
    } catch (error) {
      log.warn(
        { reason: (error as Error).message, hint: "The former one stays in use." },
        "certificate-invalid",
      );
    }
    if (tls !== undefined && !this.now.announce.some((address) => address.endsWith("/tls/ws")))
      log.warn(
        { hint: "Announce a /ws address with a name that the certificate has." },
        "certificate-unused",
      );
  }

  private renewCertificate(): void {
    const { tls } = this.context;
    const certificate = tls && readCertificate(tls);
    if (certificate === undefined || certificate.cert === this.certificate?.cert) return;
    this.peer.useCertificate(certificate);
    this.certificate = certificate;
  }
}

const isWebRtcDirect = (address: string) => address.includes("/webrtc-direct");

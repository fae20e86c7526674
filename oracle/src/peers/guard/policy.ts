/**
 * Decides where peers may make the daemon send packets. Anybody can register a node or call one, and name any address, while
 * the daemon runs behind its provider's firewall. So it connects only to public addresses that are not the provider's own,
 * to the ranges in `privatePeers`, and to what the nodes of the network file have published on the chain. A lab's
 * endorsed nodes may publish private addresses too, but never loopback or link-local ones.
 */

import { lookup } from "node:dns/promises";
import { type BlockList, isIP } from "node:net";
import {
  addressScopeOf,
  DekuperError,
  type DirectoryNode,
  isDekuperError,
  withoutNat64,
} from "@dekuper/protocol";
import { containsAddress, isPublicAddress, toBlockList, toCidr } from "@dekuper/protocol/node";
import type { Address } from "viem";
import { sanitizeText } from "../../base/log.ts";
import { ownSubnets, publicInterfaces } from "../../base/own-subnets.ts";

const SETTING = "privatePeers";
/** Reading the interfaces takes milliseconds on a machine with many pods. */
const INTERFACES_TTL_MS = 1_000;

export interface DialPolicyOptions {
  /** A local market allows every address. */
  readonly isLocalNetwork: boolean;
  /** IP addresses and CIDR ranges that the owner allows. */
  readonly privatePeers?: readonly string[] | undefined;
  /** Returns the registry's entries for the network file's `providers`. */
  readonly listedNodes?: () => readonly DirectoryNode[];
  /** Returns those of the nodes that a lab's founder endorses. */
  readonly endorsedNodes?: () => readonly DirectoryNode[];
}

/** The policy as the mesh relay takes it: see agent/internal/net/README.md. */
export interface MeshDialRules {
  readonly own: readonly string[];
  readonly allowed: readonly string[];
  readonly listed: readonly string[];
  readonly endorsed: readonly string[];
}

export class DialPolicy {
  readonly isLocalNetwork: boolean;
  private readonly privatePeers: readonly string[];
  private readonly allowed: BlockList;
  private readonly listedNodes: () => readonly DirectoryNode[];
  private readonly endorsedNodes: () => readonly DirectoryNode[];
  private readonly ownBySource = new Map<string, readonly string[]>();
  private own: { readonly until: number; readonly ranges: BlockList } | undefined;

  constructor({
    isLocalNetwork,
    privatePeers = [],
    listedNodes = () => [],
    endorsedNodes = () => [],
  }: DialPolicyOptions) {
    this.isLocalNetwork = isLocalNetwork;
    this.privatePeers = privatePeers;
    this.allowed = toBlockList(privatePeers);
    this.listedNodes = listedNodes;
    this.endorsedNodes = endorsedNodes;
  }

  /** Replaces the provider's addresses that are known from one source, such as its cluster or its router. */
  setOwnAddresses(source: string, addresses: readonly string[]): void {
    this.ownBySource.set(source, addresses.filter(isPublicAddress));
    this.own = undefined;
  }

  /** Tells whether a stranger may name this IP address. */
  allows(address: string): boolean {
    if (this.isLocalNetwork) return true;
    if (isIP(address) === 0) return false;
    const destination = withoutNat64(address);
    return (
      containsAddress(this.allowed, destination) || (isPublicAddress(destination) && !this.isOwn(destination))
    );
  }

  /**
   * Resolves a host, and returns its allowed addresses. Connect to these and never to the name, which may resolve to
   * something else the next time. Set `isEndorsed` if host and port are an endorsed node's. Throws `PEER_UNREACHABLE`.
   */
  async resolve(host: string, isEndorsed = false): Promise<[string, ...string[]]> {
    const found = await lookup(host, { all: true }).catch((cause: unknown) => {
      throw new DekuperError("PEER_UNREACHABLE", `${sanitizeText(host)} cannot be resolved.`, { cause });
    });
    const [first, ...others] = found
      .map(({ address }) => address)
      .filter((address) => this.allows(address) || (isEndorsed && isLabAddress(address)));
    if (first !== undefined) return [first, ...others];
    // Strangers get to read this message, so it does not say what the name resolves to.
    throw new DekuperError(
      "PEER_UNREACHABLE",
      `${sanitizeText(host)} is private or in this node's own network, and its setting \`${SETTING}\` does not allow it.`,
      { details: { setting: SETTING } },
    );
  }

  isListedNode(node: Address): boolean {
    return this.listedNodes().some((listed) => listed.node === node);
  }

  /** Tells whether a listed node has published this multiaddr. Its peer id proves nothing, because anybody can append it. */
  isListedAddress(multiaddr: string): boolean {
    return isPublishedBy(this.listedNodes(), multiaddr);
  }

  isEndorsedNode(node: Address): boolean {
    return this.endorsedNodes().some((endorsed) => endorsed.node === node);
  }

  isEndorsedAddress(multiaddr: string): boolean {
    return isPublishedBy(this.endorsedNodes(), multiaddr);
  }

  /** Returns the provider's public addresses, without their subnets. Downloads and bucket uploads avoid them too. */
  ownAddresses(): string[] {
    if (this.isLocalNetwork) return [];
    return [publicInterfaces().map(({ address }) => address), ...this.ownBySource.values()].flat();
  }

  meshRules(): MeshDialRules {
    return {
      own: this.ownRanges(),
      allowed: this.privatePeers.map(toCidr),
      listed: this.listedNodes().flatMap(({ links }) => links?.door ?? []),
      endorsed: this.endorsedNodes().flatMap(({ links }) => links?.door ?? []),
    };
  }

  private isOwn(address: string): boolean {
    if (this.own === undefined || this.own.until < performance.now())
      this.own = { until: performance.now() + INTERFACES_TTL_MS, ranges: toBlockList(this.ownRanges()) };
    return containsAddress(this.own.ranges, address);
  }

  private ownRanges(): string[] {
    return [ownSubnets(), ...this.ownBySource.values()].flat().map(toCidr);
  }
}

/** Finds the policy's refusal among the errors of a dial to several addresses. */
export function refusalIn(error: unknown): DekuperError | undefined {
  if (error instanceof AggregateError) return error.errors.map(refusalIn).find(Boolean);
  return isDekuperError(error) && error.details.setting === SETTING ? error : undefined;
}

function isPublishedBy(nodes: readonly DirectoryNode[], multiaddr: string): boolean {
  const endpointOf = (text: string): string => text.replace(/\/(p2p\/\w+)?$/, "");
  return nodes.some(({ multiaddrs }) => multiaddrs.map(endpointOf).includes(endpointOf(multiaddr)));
}

/** A campus may give its workstations public addresses in one subnet. */
const isLabAddress = (address: string): boolean =>
  addressScopeOf(address) === "private" || isPublicAddress(address);

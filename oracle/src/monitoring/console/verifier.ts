/**
 * Checks signatures against the owner that the registry names, which may be a key or a contract wallet. A minority of the
 * node's RPCs can let nobody in: a new owner and a wallet's approval both take a majority.
 */

import { DekuperError, type Deployment, nodeRegistryAbi } from "@dekuper/protocol";
import { type Address, type Hex, isAddressEqual, recoverAddress, zeroAddress } from "viem";
import type { Clock } from "../../base/clock.ts";
import { type RpcSet, readAgreed } from "../../chain/agreement.ts";
import { isCounterfactual, isSignedByWallet } from "../../chain/wallet-signatures.ts";
import { TokenBuckets } from "../../peers/limits/token-buckets.ts";
import type { Caller } from "../../peers/peer.ts";

export interface OwnerVerifierDeps {
  readonly node: Address;
  /** The setting `owner`, which counts as the last known owner after a start. */
  readonly configuredOwner: Address;
  readonly deployment: Pick<Deployment, "nodeRegistry">;
  readonly reader: RpcSet;
  readonly clock: Pick<Clock, "now">;
}

interface Owner {
  readonly address: Address;
  readonly isContract: boolean;
}

export type SignerKind = "key" | "contract";

/** How long a former owner can still read. Caching keeps strangers' requests from causing RPC calls. */
const OWNER_CACHE_MS = 60_000;
/** How long a signer whom a contract wallet has removed can still read. */
const SESSION_CACHE_MS = 3_600_000;
const MAX_CACHED_SESSIONS = 64;

export class OwnerVerifier {
  private readonly deps: OwnerVerifierDeps;
  /** Limits the calls to a contract wallet that each host can cause. */
  private readonly walletCalls: TokenBuckets;
  private readonly sessions = new Map<string, { readonly at: number; readonly signer: SignerKind }>();
  private lastOwner: Owner | undefined;
  private lookup: { readonly at: number; readonly owner: Promise<Owner> } | undefined;

  constructor(deps: OwnerVerifierDeps) {
    this.deps = deps;
    this.walletCalls = new TokenBuckets({ burst: 8, perSecond: 0.2, now: deps.clock.now });
  }

  /** Returns the owner, read from the registry at most `maxAgeMs` ago. Throws `RPC_UNAVAILABLE`. */
  owner(maxAgeMs = 0): Promise<Owner> {
    const at = this.deps.clock.now();
    if (this.lookup === undefined || Math.abs(at - this.lookup.at) >= maxAgeMs)
      this.lookup = { at, owner: this.readOwner() };
    return this.lookup.owner;
  }

  /** Throws `NOT_ALLOWED` unless the current owner has signed. Throws `RPC_UNAVAILABLE` if that cannot be known. */
  async verifyCommand(hash: Hex, signature: Hex): Promise<SignerKind> {
    return this.verify(await this.owner(), hash, signature);
  }

  /** Like `verifyCommand`, but accepts the last known owner while the RPC is down, so that the console can show that. */
  async verifySession(
    hash: Hex,
    signature: Hex,
    { host = "", peerId = "" }: Pick<Caller, "host" | "peerId"> = {},
  ): Promise<SignerKind> {
    const owner = await this.owner(OWNER_CACHE_MS).catch((error) => this.lastOwner ?? Promise.reject(error));
    const key = `${owner.address} ${hash}`;
    const at = this.deps.clock.now();
    const known = this.sessions.get(key);
    if (known !== undefined && at - known.at < SESSION_CACHE_MS) return known.signer;
    // A relay hides its callers' hosts. The channel's own rate limit bounds them as a group.
    const signer = await this.verify(owner, hash, signature, host.startsWith("relay:") ? peerId : host);
    if (this.sessions.size >= MAX_CACHED_SESSIONS) this.sessions.clear();
    this.sessions.set(key, { at, signer });
    return signer;
  }

  /** `source` names the rate limit that a call to the wallet counts against. */
  private async verify(
    { address, isContract }: Owner,
    hash: Hex,
    signature: Hex,
    source?: string,
  ): Promise<SignerKind> {
    // Recovery throws for most signatures of contract wallets.
    if ((await recoverAddress({ hash, signature }).catch(() => undefined)) === address) return "key";
    if (isContract || isCounterfactual(signature)) {
      if (source !== undefined && this.walletCalls.take(source) === undefined)
        throw new DekuperError(
          "TIMED_OUT",
          "Your address has sent too many signatures. Try again in a minute.",
        );
      const isSigned = await readAgreed(this.deps.reader, {
        what: "the signature of its owner's wallet",
        read: (client) => isSignedByWallet(client, address, hash, signature),
        needsMajority: (isValid) => isValid,
      });
      if (isSigned) return "contract";
    }
    throw new DekuperError("NOT_ALLOWED", `The owner, ${address}, has not signed this request.`);
  }

  private async readOwner(): Promise<Owner> {
    const { node, deployment, reader, configuredOwner } = this.deps;
    const registry = { address: deployment.nodeRegistry, abi: nodeRegistryAbi } as const;
    this.lastOwner = await readAgreed<Owner>(reader, {
      what: "its owner",
      read: async (client) => {
        const [entry] = await client.readContract({ ...registry, functionName: "read", args: [[node]] });
        const address = entry?.owner ?? zeroAddress;
        return { address, isContract: (await client.getCode({ address })) !== undefined };
      },
      needsMajority: ({ address }) => !isAddressEqual(address, this.lastOwner?.address ?? configuredOwner),
    });
    return this.lastOwner;
  }
}

import { isDeepStrictEqual } from "node:util";
import { DekuperError, type Deployment, nodeRegistryAbi, rpcFaultOf } from "@dekuper/protocol";
import {
  type Address,
  encodeFunctionData,
  type Hex,
  type PublicClient,
  pad,
  parseAbi,
  recoverAddress,
  zeroAddress,
} from "viem";
import type { Clock } from "../../base/clock.ts";
import type { ChainReader } from "../../chain/reader.ts";
import { TokenBuckets } from "../../peers/limits/token-buckets.ts";

export interface OwnerVerifierDeps {
  readonly node: Address;
  readonly deployment: Pick<Deployment, "nodeRegistry">;
  readonly reader: Pick<ChainReader, "preferred">;
  readonly clock: Pick<Clock, "now">;
}

interface Owner {
  readonly address: Address;
  readonly isContract: boolean;
}

/** How long a former owner can still read. Caching keeps strangers' requests from causing RPC calls. */
const OWNER_CACHE_MS = 60_000;
const MAX_CACHED_SESSIONS = 64;

const erc1271Abi = parseAbi([
  "function isValidSignature(bytes32 hash, bytes signature) view returns (bytes4)",
]);
const ERC1271_VALID = pad("0x1626ba7e", { dir: "right" });

/** Checks signatures against the owner that the registry names, which may be a key or a contract wallet (ERC-1271). */
export class OwnerVerifier {
  private readonly deps: OwnerVerifierDeps;
  /** Limits the calls to a contract wallet that strangers can cause. */
  private readonly walletCalls: TokenBuckets;
  private readonly sessions = new Set<string>();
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
  async verifyCommand(hash: Hex, signature: Hex): Promise<void> {
    await this.verify(await this.owner(), hash, signature);
  }

  /** Like `verifyCommand`, but accepts the last known owner while the RPC is down, so that the console can show that. */
  async verifySession(hash: Hex, signature: Hex): Promise<void> {
    const owner = await this.owner(OWNER_CACHE_MS).catch((error) => this.lastOwner ?? Promise.reject(error));
    const key = `${owner.address} ${hash}`;
    if (this.sessions.has(key)) return;
    if (owner.isContract && this.walletCalls.take("all") === undefined)
      throw new DekuperError("TIMED_OUT", "Too many signatures are waiting to be checked. Try again later.");
    await this.verify(owner, hash, signature);
    if (this.sessions.size >= MAX_CACHED_SESSIONS) this.sessions.clear();
    this.sessions.add(key);
  }

  private async verify({ address, isContract }: Owner, hash: Hex, signature: Hex): Promise<void> {
    if ((await recoverAddress({ hash, signature }).catch(() => undefined)) === address) return;
    if (isContract && (await this.isValidAtWallet(address, hash, signature))) return;
    throw new DekuperError("NOT_ALLOWED", `The owner, ${address}, has not signed this request.`);
  }

  private isValidAtWallet(to: Address, hash: Hex, signature: Hex): Promise<boolean> {
    const data = encodeFunctionData({ abi: erc1271Abi, args: [hash, signature] });
    // A plain `eth_call`, because viem's `call` would fetch any URL that a revert names (EIP-3668).
    return this.readUnanimously((client) =>
      client.request({ method: "eth_call", params: [{ to, data }, "latest"] }).then(
        (result) => result === ERC1271_VALID,
        (error: unknown) => (rpcFaultOf(error) === "reverted" ? false : Promise.reject(error)),
      ),
    );
  }

  private async readOwner(): Promise<Owner> {
    const { node, deployment } = this.deps;
    const registry = { address: deployment.nodeRegistry, abi: nodeRegistryAbi } as const;
    this.lastOwner = await this.readUnanimously(async (client) => {
      const [entry] = await client.readContract({ ...registry, functionName: "read", args: [[node]] });
      const address = entry?.owner ?? zeroAddress;
      return { address, isContract: (await client.getCode({ address })) !== undefined };
    });
    return this.lastOwner;
  }

  /** Requires all RPCs that answer to agree, so that one of several cannot name itself as the owner. */
  private async readUnanimously<T>(read: (client: PublicClient) => Promise<T>): Promise<T> {
    const results = await Promise.allSettled(this.deps.reader.preferred.map(({ client }) => read(client)));
    const [first, ...others] = results.filter((result) => result.status === "fulfilled");
    if (first === undefined)
      throw new DekuperError("RPC_UNAVAILABLE", "The node cannot confirm its owner, because no RPC answers.");
    if (others.every(({ value }) => isDeepStrictEqual(value, first.value))) return first.value;
    throw new DekuperError(
      "RPC_UNAVAILABLE",
      "The node cannot confirm its owner, because its RPCs disagree.",
    );
  }
}

import type { Digest } from "@dekuper/protocol";
import type { Address } from "viem";
import { getOrCreate } from "../base/cached.ts";
import { SHARED_CONNECTION, TransferWindow } from "../base/transfer-window.ts";

/** What all transfers between a client and one node have in common, so that the runs of a sweep do not crowd the line. */
export interface NodeTransfers {
  readonly put: TransferWindow;
  readonly get: TransferWindow;
  /** The uploads in progress. Each promise resolves when one ends, also in a failure. */
  readonly uploading: Map<Digest, Promise<void>>;
}

export interface SharesTransfers {
  /** @internal A method, because programs wrap the connections in proxies that bind every member. */
  transfers?(): Map<Address, NodeTransfers>;
}

/** A caller's own implementation of the connections shares nothing. */
export function transfersWith(links: object, node: Address): NodeTransfers {
  const transfers = (links as SharesTransfers).transfers?.();
  const window = (): TransferWindow => new TransferWindow(transfers && SHARED_CONNECTION);
  const create = (): NodeTransfers => ({ put: window(), get: window(), uploading: new Map() });
  return transfers === undefined ? create() : getOrCreate(transfers, node, create);
}

/** Returns the window for a run's files. Those of several providers share the first one's. */
export function downloadWindowOf(
  links: object | undefined,
  { leases: [first] }: { readonly leases: readonly { readonly node: Address }[] },
): TransferWindow | undefined {
  return links && first && transfersWith(links, first.node).get;
}

import type { Market } from "@dekuper/client/internal/market";
import { allowanceRegistryAbi as abi, MAX_ALLOWANCE_DEPTH, readMany } from "@dekuper/protocol";
import type { Address } from "viem";

/** Rows whose answers fit into one deployless multicall. */
const PAGE_ROWS = 50;

/**
 * Finds an account's allowances, and theirs. Each managed run leaves a closed one behind, so `open` remembers which those are,
 * and never reads them again.
 */
export class AllowanceTree {
  readonly #market: Market;
  readonly #closed = new Set<string>();

  constructor(market: Market) {
    this.#market = market;
  }

  open(account: Address): Promise<Address[]> {
    return this.#below([account], true, MAX_ALLOWANCE_DEPTH);
  }

  all(account: Address): Promise<Address[]> {
    return this.#below([account], false, MAX_ALLOWANCE_DEPTH);
  }

  async #below(parents: readonly Address[], isOpenOnly: boolean, depth: number): Promise<Address[]> {
    const { publicClient: client, network } = this.#market;
    const address = network.deployment.allowanceRegistry;
    if (address === undefined || parents.length === 0 || depth === 0) return [];
    const counts = await readMany<bigint>(
      client,
      parents.map((parent) => ({ address, abi, functionName: "countOf", args: [parent] })),
    );
    const slots = parents
      .flatMap((parent, at) =>
        Array.from({ length: Number(counts[at]) }, (_, position) => [parent, position]),
      )
      .filter((slot) => !(isOpenOnly && this.#closed.has(String(slot))));
    const found: Address[] = [];
    while (slots.length > 0) {
      const page = slots.splice(0, PAGE_ROWS);
      const rows = await readMany<[Address, { isClosed: boolean }]>(
        client,
        page.map((args) => ({ address, abi, functionName: "allowanceAt", args })),
      );
      for (const [at, [account, { isClosed }]] of rows.entries())
        if (isOpenOnly && isClosed) this.#closed.add(String(page[at]));
        else found.push(account);
    }
    return [...found, ...(await this.#below(found, isOpenOnly, depth - 1))];
  }
}

/** Stands in for the allowance registry and its reader: see `injectModelledAllowances`. */
import { isDekuperError } from "@dekuper/protocol";
import { type Address, hexToString, numberToHex, stringToHex } from "viem";
import { type Allowance, allowanceOf } from "../../../src/account/allowance.ts";
import type { Ledger, Parent } from "../../../src/account/allowance-ledger.ts";
import { registeredKeyOf } from "../../../src/account/allowance-registry.ts";
import type { Market } from "../../../src/chain/market.ts";
import type { SpendingKey } from "../../../src/model/keys.ts";
import type { Lists } from "../market.ts";

type Chain = Market & { readonly lists: Lists };

const namesOf = ({ address = "0x" }: Parent): Address => `${address} names`;
const marksOf = ({ account }: SpendingKey): Address => `${account.address} closed`;

export const ledgersOf = ({ lists }: Chain): Partial<Ledger>[] => [
  {
    count: (parents) => Promise.all(parents.map(async (one) => (await lists.entriesOf(namesOf(one))).length)),
    add: async ({ parent, position }, name) =>
      void (await lists.append(namesOf(parent), position, BigInt(stringToHex(name)))),
    formerKeysOf: async () => [],
  },
];

export const isMarkedClosed = async ({ lists }: Chain, key: SpendingKey): Promise<boolean> =>
  (await lists.entriesOf(marksOf(key))).length > 0;

export async function markClosed(chain: Chain, key: SpendingKey): Promise<void> {
  if (await isMarkedClosed(chain, key)) return;
  await chain.lists.append(marksOf(key), 0, 0n).catch(async (error: unknown) => {
    if (!isDekuperError(error) || !(await isMarkedClosed(chain, key))) throw error;
  });
}

export class AllowanceReader {
  readonly #chain: Chain;

  constructor(chain: Chain) {
    this.#chain = chain;
  }

  async read(parents: readonly Parent[]): Promise<Allowance[]> {
    return (await Promise.all(parents.map((parent) => this.#readOf(parent)))).flat();
  }

  async #readOf(parent: Parent): Promise<Allowance[]> {
    const chain = this.#chain;
    const read = (await chain.lists.entriesOf(namesOf(parent))).map(async (entry, position) => {
      const name = hexToString(numberToHex(entry));
      const key = registeredKeyOf({ parent, position }, name);
      const { address } = key.account;
      const [isClosed, { free, tokens }, runs] = await Promise.all([
        isMarkedClosed(chain, key),
        chain.funds(address),
        chain.runs(address),
      ]);
      const facts = { name, address, key, isClosed, isOfFormerKey: false, runs };
      return allowanceOf(facts, { free: free + tokens, now: Math.floor(Date.now() / 1000) });
    });
    return Promise.all(read);
  }
}

/** Stands in for what reads and writes the token's lists: see `injectModelledAllowances`. */
import { isDekuperError } from "@dekuper/protocol";
import {
  allowanceKeyOf,
  closingKeyOf,
  decryptEntry,
  listKeyOf,
  type RootSecret,
} from "../../../src/account/allowance-keys.ts";
import type { Allowance } from "../../../src/account/allowance-reader.ts";
import type { Market } from "../../../src/chain/market.ts";
import { costSoFarOf, isOver, lockedForRuns } from "../../../src/chain/runs.ts";
import type { SpendingKey } from "../../../src/model/keys.ts";
import type { Lists } from "../market.ts";

type Chain = Market & { readonly lists: Lists };

export const readList = ({ lists }: Chain, { account }: SpendingKey) => lists.entriesOf(account.address);
export const readListLength = async (chain: Chain, list: SpendingKey) => (await readList(chain, list)).length;

export async function appendToList(
  chain: Chain,
  _what: string,
  list: SpendingKey,
  position: number,
  value: bigint,
): Promise<boolean> {
  try {
    await chain.lists.append(list.account.address, position, value);
    return true;
  } catch (error) {
    if (isDekuperError(error) && (await readListLength(chain, list)) > position) return false;
    throw error;
  }
}

export class AllowanceReader {
  readonly root: RootSecret;
  readonly names: SpendingKey;
  readonly #chain: Chain;

  constructor(chain: Chain, root: RootSecret) {
    [this.#chain, this.root, this.names] = [chain, root, listKeyOf(root, "names")];
  }

  async read(): Promise<Allowance[]> {
    const [chain, root] = [this.#chain, this.root];
    const read = (await readList(chain, this.names)).map(async (entry, position): Promise<Allowance> => {
      const key = allowanceKeyOf(root, position);
      const { address } = key.account;
      const [closings, { free, tokens }, runs] = await Promise.all([
        readListLength(chain, closingKeyOf(key)),
        chain.funds(address),
        chain.runs(address),
      ]);
      const name = Buffer.from(decryptEntry(root, "names", position, entry))
        .toString()
        .replace(/\0+$/, "");
      const spent = runs.reduce((sum, run) => sum + costSoFarOf(run, Math.floor(Date.now() / 1000)), 0n);
      const left = runs.reduce((sum, { paid }) => sum + paid, free + tokens + lockedForRuns(runs) - spent);
      const isSettled = closings > 0 && free + tokens === 0n && runs.every(isOver);
      return {
        name,
        address,
        key,
        isClosed: closings > 0,
        isOfFormerKey: false,
        left,
        spent,
        runs,
        isSettled,
      };
    });
    return Promise.all(read);
  }
}

import type { Address, Hex } from "viem";
import type { SpendingKey } from "../model/keys.ts";
import type { RootSecret } from "./allowance-keys.ts";

/** What is needed to find a key's allowances. */
export interface Parent {
  readonly root: RootSecret;
  /** Unknown for a former key whose allowances all predate the registry. */
  readonly address?: Address | undefined;
}

/** A zero-based position in a parent's list of allowances. */
export interface Slot {
  readonly parent: Parent;
  readonly position: number;
}

export interface LedgerEntry {
  readonly address: Address;
  readonly hiddenName: Hex;
  readonly isClosed: boolean;
}

/** A place on the chain where allowances are recorded. The wallet of the market that it was made for pays the gas. */
export interface Ledger {
  readonly kind: "registry" | "token";
  /** Counts each parent's allowances. */
  count(parents: readonly Parent[], block?: bigint): Promise<number[]>;
  /** An entry is undefined if its key is not derived from the parent's. */
  read(slots: readonly Slot[], block: bigint): Promise<(LedgerEntry | undefined)[]>;
  /** Decrypts an entry's name, which may be any text, and derives its key. */
  reveal(slot: Slot, entry: LedgerEntry): { readonly name: string; readonly key: SpendingKey };
  /** Records a new allowance of the wallet's key. Throws if the slot is taken. */
  add(slot: Slot, name: string): Promise<void>;
  /** Returns the keys that `key` has replaced. */
  formerKeysOf(key: SpendingKey): Promise<Parent[]>;
  /** Appends to that list. Throws if the position is taken. */
  addFormerKey(key: SpendingKey, position: number, former: Parent): Promise<void>;
}

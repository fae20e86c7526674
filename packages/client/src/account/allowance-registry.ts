/** Reads and writes allowances in the AllowanceRegistry contract. */
import { allowanceRegistryAbi, allowanceTypedData, readMany } from "@dekuper/protocol";
import { type Address, bytesToHex, type Hex, hexToBytes, zeroAddress } from "viem";
import { failedTo } from "../chain/errors.ts";
import type { Market } from "../chain/market.ts";
import { type Sender, send, senderOf } from "../chain/send.ts";
import type { SpendingKey } from "../model/keys.ts";
import { decryptName, deriveKey, deriveRootSecret, encryptName, masked } from "./allowance-keys.ts";
import type { Ledger, LedgerEntry, Parent, Slot } from "./allowance-ledger.ts";

/** The name is part of the derivation, so two names get different keys even if a reorg gives them the same position. */
export const registeredKeyOf = ({ parent, position }: Slot, name: string): SpendingKey =>
  deriveKey(parent.root, `key ${position} named ${name}`);

const nameMaskOf = (account: Address): string => `name ${account.toLowerCase()}`;
const rootMaskOf = (account: Address): string => `root ${account.toLowerCase()}`;

/** Returns undefined if the market has no registry. */
export function registryOf(market: Market): RegistryLedger | undefined {
  const { allowanceRegistry } = market.network.deployment;
  return allowanceRegistry && new RegistryLedger(senderOf(market), allowanceRegistry);
}

class RegistryLedger implements Ledger {
  readonly kind = "registry";
  readonly #sender: Sender;
  readonly #contract: { readonly address: Address; readonly abi: typeof allowanceRegistryAbi };
  readonly #typedData: ReturnType<typeof allowanceTypedData>;

  constructor(sender: Sender, address: Address) {
    this.#sender = sender;
    this.#contract = { address, abi: allowanceRegistryAbi };
    this.#typedData = allowanceTypedData(sender.network.deployment.chainId, address);
  }

  async count(parents: readonly Parent[], block?: bigint): Promise<number[]> {
    const calls = parents.map(({ address = zeroAddress }) => [address]);
    return (await this.#read<bigint>("countOf", calls, block)).map(Number);
  }

  async read(slots: readonly Slot[], block: bigint): Promise<(LedgerEntry | undefined)[]> {
    const calls = slots.map(({ parent, position }) => [parent.address, position]);
    const rows = await this.#read<[Address, Omit<LedgerEntry, "address">]>("allowanceAt", calls, block);
    return rows.map(([address, { hiddenName, isClosed }], at) => {
      const entry = { address, hiddenName, isClosed };
      return this.reveal(slots[at] as Slot, entry).key.account.address === address ? entry : undefined;
    });
  }

  reveal(slot: Slot, { address, hiddenName }: LedgerEntry): ReturnType<Ledger["reveal"]> {
    const name = decryptName(slot.parent.root, nameMaskOf(address), hiddenName);
    return { name, key: registeredKeyOf(slot, name) };
  }

  async add(slot: Slot, name: string): Promise<void> {
    const { root, address: parent = zeroAddress } = slot.parent;
    const { account } = registeredKeyOf(slot, name);
    const [position, hiddenName] = [
      BigInt(slot.position),
      encryptName(root, nameMaskOf(account.address), name),
    ];
    const message = { parent, position, hiddenName };
    const signature = await account.signTypedData({ ...this.#typedData, primaryType: "Open", message });
    const args = [account.address, position, hiddenName, signature] as const;
    await send(this.#sender, "create the allowance", { ...this.#contract, functionName: "open", args });
  }

  async recordsOf(
    keys: readonly SpendingKey[],
    block?: bigint,
  ): Promise<{ hasParent: boolean; isClosed: boolean }[]> {
    const calls = keys.map(({ account }) => [account.address]);
    const rows = await this.#read<[Address, boolean]>("records", calls, block);
    return rows.map(([parent, isClosed]) => ({ hasParent: parent !== zeroAddress, isClosed }));
  }

  async close({ account }: SpendingKey): Promise<void> {
    const message = { account: account.address };
    const signature = await account.signTypedData({ ...this.#typedData, primaryType: "Close", message });
    const args = [account.address, signature] as const;
    await send(this.#sender, "close the allowance", { ...this.#contract, functionName: "close", args });
  }

  async formerKeysOf(key: SpendingKey): Promise<Parent[]> {
    const root = deriveRootSecret(key, this.#sender.network.deployment);
    const notes = await this.#read<{ account: Address; hiddenRoot: Hex }[]>("formerKeysOf", [
      [key.account.address],
    ]);
    return notes.flat().map(({ account, hiddenRoot }) => ({
      address: account,
      root: masked(root, rootMaskOf(account), hexToBytes(hiddenRoot)),
    }));
  }

  async addFormerKey(
    key: SpendingKey,
    position: number,
    { root, address = zeroAddress }: Parent,
  ): Promise<void> {
    const own = deriveRootSecret(key, this.#sender.network.deployment);
    const note = { account: address, hiddenRoot: bytesToHex(masked(own, rootMaskOf(address), root)) };
    const message = { position: BigInt(position), ...note };
    const signature = await key.account.signTypedData({
      ...this.#typedData,
      primaryType: "FormerKey",
      message,
    });
    const args = [key.account.address, message.position, note, signature] as const;
    await send(this.#sender, "hand the allowances over", {
      ...this.#contract,
      functionName: "addFormerKey",
      args,
    });
  }

  #read<Result>(
    functionName: string,
    calls: readonly (readonly unknown[])[],
    block?: bigint,
  ): Promise<Result[]> {
    const { client, network } = this.#sender;
    const contracts = calls.map((args) => ({ ...this.#contract, functionName, args }));
    return readMany<Result>(client, contracts, block).catch(failedTo("read the allowances", network));
  }
}

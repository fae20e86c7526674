/**
 * The allowances of markets without AllowanceRegistry, and all that release 0.3.0 made. Nothing here may change.
 *
 * The data is stored in the payment token, as append-only lists. Each list is owned by a derived key. Entry n is the amount
 * that this key has approved for the address n + 1, and is written with a permit (ERC-2612), so the key's permit nonce is
 * the list's length. A root has a list of names and a list of former roots. An allowance is closed once the list of its
 * closing key has an entry.
 */
import {
  DekuperError,
  demoDollarAbi,
  msg,
  onCommandLine,
  readNumbers,
  readNumbersOrZeros,
  voucherOf,
} from "@dekuper/protocol";
import { type Address, bytesToBigInt, numberToBytes, numberToHex } from "viem";
import { failedTo } from "../../chain/errors.ts";
import type { Market } from "../../chain/market.ts";
import { signPermitAs } from "../../chain/permit.ts";
import { send, senderOf } from "../../chain/send.ts";
import type { SpendingKey } from "../../model/keys.ts";
import { addressOf, type Signer } from "../../transport/signer.ts";
import { prepareKey } from "../allowance-gas.ts";
import {
  decryptName,
  deriveKey,
  deriveRootSecret,
  encryptName,
  masked,
  type RootSecret,
  WORD_BYTES,
} from "../allowance-keys.ts";
import type { Ledger, LedgerEntry, Parent, Slot } from "../allowance-ledger.ts";
import { registryOf } from "../allowance-registry.ts";

export const allowanceKeyOf = (root: RootSecret, position: number): SpendingKey =>
  deriveKey(root, `key ${position}`);
export const closingKeyOf = (allowance: SpendingKey): SpendingKey => deriveKey(allowance.reveal(), "closer");
export const listKeyOf = (root: RootSecret, kind: "names" | "roots"): SpendingKey =>
  deriveKey(root, `list of ${kind}`);

const spenderAt = (position: number): Address => numberToHex(position + 1, { size: 20 });
const tokenOf = ({ network }: Market): { address: Address; abi: typeof demoDollarAbi } => ({
  address: network.deployment.token,
  abi: demoDollarAbi,
});

export class TokenLedger implements Ledger {
  readonly kind = "token";
  readonly #market: Market;

  constructor(market: Market) {
    this.#market = market;
  }

  count(parents: readonly Parent[], block?: bigint): Promise<number[]> {
    const lists = parents.map(({ root }) => listKeyOf(root, "names"));
    return this.#lengthsOf(lists, block);
  }

  async read(slots: readonly Slot[], block: bigint): Promise<LedgerEntry[]> {
    const keys = slots.map(({ parent, position }) => allowanceKeyOf(parent.root, position));
    const lists = new Map(slots.map(({ parent }) => [parent, listKeyOf(parent.root, "names")]));
    const entries = slots.map(
      ({ parent, position }) => [lists.get(parent) as SpendingKey, position] as const,
    );
    const [names, closed] = await Promise.all([this.#valuesOf(entries, block), this.areClosed(keys, block)]);
    return keys.map(({ account }, at) => ({
      address: account.address,
      hiddenName: numberToHex(names[at] ?? 0n, { size: WORD_BYTES }),
      isClosed: closed[at] === true,
    }));
  }

  reveal({ parent: { root }, position }: Slot, { hiddenName }: LedgerEntry): ReturnType<Ledger["reveal"]> {
    return { name: decryptName(root, `names ${position}`, hiddenName), key: allowanceKeyOf(root, position) };
  }

  add({ parent: { root }, position }: Slot, name: string): Promise<void> {
    const value = BigInt(encryptName(root, `names ${position}`, name));
    return this.#append("create the allowance", listKeyOf(root, "names"), position, value);
  }

  /** A mark in the registry counts too, since it can be written while the token is paused. */
  async areClosed(keys: readonly SpendingKey[], block?: bigint): Promise<boolean[]> {
    const [marks, records] = await Promise.all([
      this.#lengthsOf(keys.map(closingKeyOf), block),
      registryOf(this.#market)?.recordsOf(keys, block),
    ]);
    return marks.map((length, at) => length > 0 || records?.[at]?.isClosed === true);
  }

  async close(key: SpendingKey): Promise<void> {
    const closer = closingKeyOf(key);
    const isMarked = async (): Promise<boolean> => !(await this.#lengthsOf([closer])).includes(0);
    if (await isMarked()) return;
    // USDC lets the code on a key reject its permits, and the holder knows this key.
    await prepareKey(this.#market, closer, 0n);
    await this.#append("close the allowance", closer, 0, 0n).catch(async (error: unknown) => {
      if (!(await isMarked())) throw error;
    });
  }

  async formerKeysOf(key: SpendingKey): Promise<Parent[]> {
    const own = deriveRootSecret(key, this.#market.network.deployment);
    const list = listKeyOf(own, "roots");
    const [length = 0] = await this.#lengthsOf([list]);
    const values = await this.#valuesOf(Array.from({ length }, (_, position) => [list, position]));
    return values.map((value, position) => ({
      root: masked(own, `roots ${position}`, numberToBytes(value, { size: WORD_BYTES })),
    }));
  }

  addFormerKey(key: SpendingKey, position: number, { root }: Parent): Promise<void> {
    const own = deriveRootSecret(key, this.#market.network.deployment);
    const value = bytesToBigInt(masked(own, `roots ${position}`, root));
    return this.#append("hand the allowances over", listKeyOf(own, "roots"), position, value);
  }

  /** If the token does not support permits, every list is empty. */
  async #lengthsOf(lists: readonly SpendingKey[], block?: bigint): Promise<number[]> {
    const { publicClient, network } = this.#market;
    const calls = lists.map(({ account }) => ({
      ...tokenOf(this.#market),
      functionName: "nonces",
      args: [account.address],
    }));
    const nonces = await readNumbersOrZeros(publicClient, calls, block).catch(
      failedTo("read the allowances", network),
    );
    return nonces.map(Number);
  }

  #valuesOf(
    entries: readonly (readonly [list: SpendingKey, position: number])[],
    block?: bigint,
  ): Promise<bigint[]> {
    const { publicClient, network } = this.#market;
    const calls = entries.map(([{ account }, position]) => ({
      ...tokenOf(this.#market),
      functionName: "allowance",
      args: [account.address, spenderAt(position)],
    }));
    return readNumbers(publicClient, calls, block).catch(failedTo("read the allowances", network));
  }

  async #append(what: string, { account }: SpendingKey, position: number, value: bigint): Promise<void> {
    const [sender, spender] = [senderOf(this.#market), spenderAt(position)];
    const permit = await signPermitAs(sender, account, { spender, value, nonce: BigInt(position) });
    if (permit === undefined)
      throw new DekuperError(
        "VERSION_UNSUPPORTED",
        "This market has no allowance registry, and its token has no permits (ERC-2612).",
        {
          hint: msg`Ask its founder to ${onCommandLine("run `npm run deploy` with --add-allowance-registry", "add an allowance registry")}.`,
        },
      );
    const args = [account.address, spender, value, permit.deadline, permit.v, permit.r, permit.s] as const;
    await send(sender, what, { ...tokenOf(this.#market), functionName: "permit", args });
  }
}

/** Lets providers admit an allowance that is stored in the token: see `voucherOf`. */
export const vouchFor = (parent: Signer, allowance: SpendingKey): Promise<void> =>
  setVoucher(parent, allowance, BigInt(closingKeyOf(allowance).account.address));

/** Removes the approval that `vouchFor` made, if any. */
export const revokeVoucher = (parent: Signer, allowance: SpendingKey): Promise<void> =>
  setVoucher(parent, allowance, 0n);

async function setVoucher(parent: Signer, allowance: SpendingKey, amount: bigint): Promise<void> {
  const { market } = parent;
  const voucher = voucherOf(market.network.deployment, allowance.account.address);
  const current = await market.publicClient
    .readContract({ ...tokenOf(market), functionName: "allowance", args: [addressOf(parent), voucher] })
    .catch(failedTo("read the allowance", market.network));
  if (current === amount) return;
  const call = { ...tokenOf(market), functionName: "approve", args: [voucher, amount] } as const;
  await send(senderOf(market), "change the allowance's voucher", call);
}

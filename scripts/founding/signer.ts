import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type EIP1193Provider, trackTransaction } from "@nomicfoundation/ignition-core";
import { type Hex, keccak256, type LocalAccount, type PublicClient, parseTransaction, toHex } from "viem";
import { writePrivateFile } from "../../cli/src/base/private-files.ts";
import type { FoundingGas } from "./founding-gas.ts";

/** A transaction as Ignition sends it. All numbers are in hex. */
type Request = Partial<
  Record<
    "to" | "data" | "value" | "nonce" | "gas" | "gasPrice" | "maxFeePerGas" | "maxPriorityFeePerGas",
    Hex
  >
>;

const CALLS: ReadonlySet<string> = new Set(["eth_estimateGas", "eth_call", "eth_sendTransaction"]);

/**
 * Gives Ignition the founder's key, and Dekuper's transport to the RPC. It writes each transaction down before it sends it,
 * because Ignition alone cannot go on after a failure at that moment.
 */
export class Signer implements EIP1193Provider {
  private readonly client: PublicClient;
  private readonly account: LocalAccount;
  private readonly folder: string;
  private readonly budget: FoundingGas;

  /** `folder`: that of Ignition's journal. */
  constructor(client: PublicClient, account: LocalAccount, folder: string, budget: FoundingGas) {
    this.client = client;
    this.account = account;
    this.folder = folder;
    this.budget = budget;
  }

  async request({ method, params }: Parameters<EIP1193Provider["request"]>[0]): Promise<unknown> {
    const [{ to, data = "0x", nonce, ...amounts } = {}] = (CALLS.has(method) ? params : []) as [Request?];
    if (!CALLS.has(method) || (to && method !== "eth_sendTransaction"))
      return this.client.request({ method, params } as never);
    if (method === "eth_estimateGas") return toHex(await this.budget.estimate(data));
    // With a gas limit, it repeats the estimate, and would fail at the RPC's cap or for lack of coin. Without one, it asks for a reason.
    if (method === "eth_call") return amounts.gas ? "0x" : this.client.request({ method, params } as never);
    const { gas = 0, maxFeePerGas, gasPrice = 0 } = amounts;
    await this.budget.requireCoin(data, BigInt(gas) * BigInt(maxFeePerGas ?? gasPrice));
    const numbers = (["value", "gas", "gasPrice", "maxFeePerGas", "maxPriorityFeePerGas"] as const).flatMap(
      (name) => (amounts[name] === undefined ? [] : [[name, BigInt(amounts[name])]]),
    );
    const chainId = await this.client.getChainId();
    const signed = await this.account.signTransaction({
      to,
      data,
      chainId,
      nonce: Number(nonce),
      ...Object.fromEntries(numbers),
    });
    writePrivateFile(this.lastFile, signed);
    return this.client.sendRawTransaction({ serializedTransaction: signed });
  }

  /** Tells the journal what has become of a transaction whose answer never came. */
  async recover(): Promise<void> {
    const journal = join(this.folder, "journal.jsonl");
    const lines = existsSync(journal) ? readFileSync(journal, "utf8").trimEnd().split("\n") : [];
    const { type, nonce } = JSON.parse(lines.at(-1) || "{}");
    if (type !== "TRANSACTION_PREPARE_SEND") return;
    const last = existsSync(this.lastFile) ? (readFileSync(this.lastFile, "utf8") as Hex) : undefined;
    if (last !== undefined && (parseTransaction(last).nonce ?? 0) === nonce) {
      const hash = keccak256(last);
      const known = await this.client.request({ method: "eth_getTransactionByHash", params: [hash] });
      if (known !== null) return void (await trackTransaction(this.folder, hash, this));
    }
    writePrivateFile(journal, lines.slice(0, -1).join("\n")); // the chain has never seen it
  }

  private get lastFile(): string {
    return join(this.folder, "last-transaction");
  }
}

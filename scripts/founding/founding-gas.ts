import {
  chainName,
  coinSpentOn,
  DekuperError,
  lacksCoin,
  type NamedChain,
  readFees,
  rpcFaultOf,
  rpcWordsOf,
} from "@dekuper/protocol";
import type { Address, Hex, PublicClient } from "viem";
import { type Creation, estimateInParts } from "./creation-gas.ts";

/** What RPCs say if an estimate reaches their cap. A constructor whose inner creation runs out of gas reverts without a reason. */
const CAPPED = /allowance|out of gas|gas (limit|cap)|gas.*too (high|low)|^execution reverted$/i;

/** Estimates the founder's transactions, and names a lack of coin before one is sent. */
export class FoundingGas {
  private readonly client: PublicClient;
  private readonly founder: Address;
  private readonly network: NamedChain;
  private readonly creations: readonly Creation[];

  constructor(client: PublicClient, founder: Address, network: NamedChain, creations: readonly Creation[]) {
    this.client = client;
    this.founder = founder;
    this.network = network;
    this.creations = creations;
  }

  /** Throws `INSUFFICIENT_GAS` unless the founder can pay for all creations, even if the fee doubles. */
  async requireCoinForAll(what: string): Promise<void> {
    const { client } = this;
    const costs = this.creations.map(async (creation) => {
      const [gas, fees] = await Promise.all([this.inParts(creation), readFees(client, creation.code)]);
      return 2n * coinSpentOn(gas, fees);
    });
    const needs = (await Promise.all(costs)).reduce((sum, cost) => sum + cost);
    await this.require(needs, what);
  }

  /** Throws `INSUFFICIENT_GAS` unless the founder can send a transaction whose gas may cost `wei`. */
  async requireCoin(data: Hex, wei: bigint): Promise<void> {
    await this.require(wei + (await readFees(this.client, data)).l1Fee, "go on founding the market");
  }

  /** Asks without a fee, because an RPC would else stop at the gas that the founder's coin buys, and report a revert. */
  async estimate(data: Hex): Promise<bigint> {
    try {
      return BigInt(
        await this.client.request({ method: "eth_estimateGas", params: [{ from: this.founder, data }] }),
      );
    } catch (error) {
      const creation = this.creations.find(({ code }) => data.startsWith(code));
      const hasReason = ((error as { data?: Hex }).data?.length ?? 0) > 2;
      const isCapped = rpcFaultOf(error) !== "busy" && !hasReason && CAPPED.test(rpcWordsOf(error));
      if (creation === undefined || !isCapped) throw error;
      return this.inParts(creation);
    }
  }

  private async inParts(creation: Creation): Promise<bigint> {
    const [gas, { gasLimit }] = await Promise.all([
      estimateInParts(this.client, creation),
      this.client.getBlock(),
    ]);
    if (gas <= gasLimit) return gas;
    const [needed, held] = [gas, gasLimit].map((amount) => amount.toLocaleString("en-US"));
    throw new DekuperError(
      "USAGE",
      `The contracts take about ${needed} gas in one transaction, and a block of ${chainName(this.network)} holds ${held}.`,
      { hint: "Found the market on a chain with larger blocks." },
    );
  }

  private async require(needs: bigint, what: string): Promise<void> {
    const has = await this.client.getBalance({ address: this.founder });
    if (has < needs) throw lacksCoin(this.network, what, { account: this.founder, has, needs });
  }
}

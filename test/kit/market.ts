import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createMarket } from "@dekuper/client";
import type { Address } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { admitConsumers } from "../../devnet/market/src/admission.ts";
import { stopNetwork } from "../../devnet/market/src/down.ts";
import { endorseNodes, endorserOf } from "../../devnet/market/src/endorsement.ts";
import { fundAccounts } from "../../devnet/market/src/funding.ts";
import {
  freshAccount,
  type LocalAccount,
  type LocalProvider,
  NetworkState,
} from "../../devnet/market/src/state.ts";
import { startNetwork, type UpOptions } from "../../devnet/market/src/up.ts";
import { walletClientOf } from "../../packages/client/src/chain/network-client.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { noProgress } from "../../packages/provision/src/progress.ts";
import { Consumer, connectTo } from "./consumer.ts";
import { killSupervisors } from "./supervisors.ts";
import { User } from "./user.ts";

export type MarketOptions = Partial<Omit<UpOptions, "state">>;

const SIGNALS = ["SIGINT", "SIGTERM"] as const;

/** A local market of either kind. It also acts as the consumer that every local market starts with. */
export class TestMarket extends Consumer {
  /** The deployer's transactions are numbered, so they go one at a time. */
  #funding: Promise<unknown> = Promise.resolve();

  /** Starts a market. With `DEKUPER_TEST_PODS=real`, a test that asks for a light one gets Kubernetes. Disposing removes everything. */
  static async open(options: MarketOptions = {}): Promise<TestMarket> {
    await using stack = new AsyncDisposableStack();
    const listeners = stack.use(new DisposableStack());
    const state = new NetworkState(await mkdtemp(join(tmpdir(), "dekuper-test-")));
    stack.defer(() => rm(state.dir, { recursive: true, force: true }));
    const forced = process.env.DEKUPER_TEST_PODS === "real" && ({ mode: "kubernetes" } as const);
    await startNetwork({ progress: noProgress, allowsUnisolated: true, ...options, ...forced, state });
    stack.defer(async () => void (await stopNetwork(state, noProgress)));

    const market = new TestMarket(await connectTo(state, new User({ stateDir: state.dir })), stack.move());
    // Clusters and daemons outlive this process unless it stops them.
    const onSignal = (): void => void market[Symbol.asyncDispose]().finally(() => process.exit(1));
    for (const signal of SIGNALS) {
      process.on(signal, onSignal);
      listeners.defer(() => void process.off(signal, onSignal));
    }
    return market;
  }

  /** Uses a market that another process has started. Disposing ends only its consumers. */
  static async join(stateDir: string): Promise<TestMarket> {
    return new TestMarket(await connectTo(new NetworkState(stateDir), new User({ stateDir })));
  }

  /** Counts from 0. Each provider is dearer than the one before. The first has H100s, the second L40Ss. */
  provider(index: number): LocalProvider {
    return this.record.providers[index] ?? assert.fail(`The market has no provider ${index}.`);
  }

  /** Has the market's endorser vouch for a registered node, such as one that a test has added. */
  endorse(node: Address): Promise<void> {
    return endorseNodes(this.record, [node]);
  }

  /** A light market trusts its `providers` even so. Open it with `unendorsed: []`, which leaves that list out. */
  async revoke(node: Address, note?: string): Promise<void> {
    await endorserOf(this.record).endorsements.revoke(node, note);
  }

  /** Makes an account with `deposit` in escrow, in token base units. Its wallet had 200 dollars. */
  async account(deposit = 100_000_000n): Promise<LocalAccount> {
    const { network, accounts } = this.record;
    const account = freshAccount();
    const fund = (): Promise<void> =>
      fundAccounts(network, accounts.deployer, [{ to: account.address, ether: "1", dollars: 200 }]);
    this.#funding = this.#funding.then(fund, fund);
    await this.#funding;
    const wallet = walletClientOf(network, privateKeyToAccount(account.privateKey));
    await Promise.all([
      createMarket({ network, wallet }).deposit(deposit),
      admitConsumers(this.state, [account.address]),
    ]);
    return account;
  }

  /**
   * Makes a consumer with a new account, whose processes end with the market. Tests that run side by side need one each,
   * because a node prepares only four orders of an account at a time.
   */
  async consumer(deposit?: bigint): Promise<Consumer> {
    const { network } = this.record;
    const { privateKey: burnerKey } = await this.account(deposit);
    const stateDir = scratchFolder({ "network.json": JSON.stringify({ ...network, burnerKey }) });
    this.cleanUp.defer(() => killSupervisors(stateDir, network));
    return this.use(new Consumer(await connectTo(this.state, new User({ stateDir }), burnerKey)));
  }

  /** Disposes of something just before the market, also at Ctrl-C. */
  use<Resource extends AsyncDisposable>(resource: Resource): Resource {
    return this.cleanUp.use(resource);
  }
}

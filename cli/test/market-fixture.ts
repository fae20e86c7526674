import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before } from "node:test";
import type { NodeOffer } from "@dekuper/protocol";
import { type LocalMarket, startLocalMarket } from "../../frontend/test/local-market.ts";
import { type SimulatedNode, startSimulatedNode } from "../../frontend/test/simulated-node.ts";
import type { SimulatedOptions } from "../../frontend/test/simulated-options.ts";
import { until } from "../../oracle/test/until.ts";
import { awaitAllOffers } from "../../packages/client/test/all-offers.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { acceptStrangers, approveTask } from "../../test/kit/consent.ts";
import { runHere, startHere } from "../../test/kit/in-process.ts";
import { killSupervisors } from "../../test/kit/supervisors.ts";
import { User } from "../../test/kit/user.ts";
import type { RunJson as Listed } from "../src/runs/run-view.ts";

const RESOURCES = { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "1m" };

/**
 * A chain with the market, a consumer with 1,000 dollars, and nodes that run tasks as child processes. It lives only as long
 * as a `describe`, so that all test files can share one process.
 */
export class MarketFixture {
  /** The consumer's state folder, which is also the working folder. */
  stateDir = "";
  private chain: LocalMarket | undefined;
  private readonly nodes: SimulatedNode[] = [];
  private readonly commands: AsyncDisposable[] = [];
  private readonly stateDirs: string[] = [];
  private slots = 0;

  /**
   * Gives the enclosing `describe` a new market with one node. `slots`: runs that a node takes at once. `deposit`: dollars to
   * move into escrow. `isReleased`: the contracts are those of 0.1.0.
   */
  attach({ slots = 64, deposit = 20, isReleased = false } = {}): void {
    const home = process.cwd();
    awaitAllOffers();
    before(async () => {
      this.slots = slots;
      this.chain = await startLocalMarket({ isReleased });
      await this.newConsumer(deposit);
      await this.addNode("Test GPUs", 50_000n);
    });
    after(async () => {
      for (const command of this.commands.splice(0)) await command[Symbol.asyncDispose]();
      for (const stateDir of this.stateDirs.splice(0)) await killSupervisors(stateDir, this.market.network);
      await Promise.all(this.nodes.splice(0).map((node) => node.stop()));
      await this.chain?.stop();
      this.chain = undefined;
      process.chdir(home);
    });
  }

  /** Goes on as a new consumer, who accepts strangers and whom no provider has failed. `deposit` is in dollars. */
  async newConsumer(deposit = 20): Promise<void> {
    const burnerKey = await this.newAccount(1_000_000_000n);
    this.stateDir = scratchFolder({ "network.json": JSON.stringify({ ...this.market.network, burnerKey }) });
    this.stateDirs.push(acceptStrangers(this.stateDir, this.market.network));
    process.chdir(this.stateDir);
    if (deposit > 0) await this.run(["account", "deposit", `${deposit}`, "--yes"]);
  }

  /** The first node, "Test GPUs". */
  get node(): SimulatedNode {
    return attached(this.nodes[0]);
  }

  /** Adds a node with this price, in base units. */
  async addNode(
    name: string,
    vCpuHour: bigint,
    { region, machines, ...options }: SimulatedOptions & Partial<Pick<NodeOffer, "region" | "machines">> = {},
  ): Promise<SimulatedNode> {
    const offer = {
      name,
      rates: { gpuHour: 0n, vCpuHour },
      ...(region && { region }),
      ...(machines && { machines }),
    };
    const node = await startSimulatedNode(attached(this.chain), offer, { slots: this.slots, ...options });
    this.nodes.push(node);
    return node;
  }

  get market(): LocalMarket {
    return attached(this.chain);
  }

  /** The consumer, for commands that need a process of their own. */
  get user(): User {
    return new User({ stateDir: this.stateDir, project: this.stateDir });
  }

  newAccount(tokens?: bigint) {
    return attached(this.chain).newAccount(tokens);
  }

  run(args: readonly string[], env?: Readonly<Record<string, string>>) {
    return runHere(args, { env, stateDir: this.stateDir });
  }

  /** Starts a command that ends with the market at the latest. */
  start(args: readonly string[], env?: Readonly<Record<string, string>>) {
    const command = startHere(args, { env, stateDir: this.stateDir });
    this.commands.push(command);
    return command;
  }

  async list(): Promise<Listed[]> {
    return (await this.run(["list", "--json"])).json<Listed[]>();
  }

  /** Returns the newest run of a name. */
  async listed(name: string): Promise<Listed> {
    return (await this.list()).find((run) => run.name === name) ?? assert.fail(`no run is called ${name}`);
  }

  untilPhase(name: string, phase: string): Promise<void> {
    return until(async () => (await this.listed(name)).phase === phase, `${name} is ${phase}`, 1_000);
  }

  /** Writes a file into the state folder and returns its path. */
  async write(name: string, text: string): Promise<string> {
    const path = join(this.stateDir, name);
    await writeFile(path, text);
    return path;
  }

  /** Writes the file of a small task, approves what it names, and returns its path. */
  task(name: string, command: string, more = {}, file = `${name}.yaml`): Promise<string> {
    const task = { name, template: "batch", command, resources: RESOURCES, ...more };
    approveTask(this.stateDir, join(this.stateDir, file), task);
    return this.write(file, JSON.stringify(task));
  }
}

function attached<Part>(part: Part | undefined): Part {
  if (part === undefined) throw new Error("No market runs. Call attach() in the test's describe.");
  return part;
}

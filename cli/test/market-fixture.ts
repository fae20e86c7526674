import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after } from "node:test";
import { startLocalMarket } from "../../frontend/test/local-market.ts";
import {
  type SimulatedNode,
  type SimulatedOptions,
  startSimulatedNode,
} from "../../frontend/test/simulated-node.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { runHere, startHere } from "./run-command.ts";

/**
 * Starts a chain with the market, a consumer with 1,000 dollars, and one node that runs tasks as child processes. Stops
 * them after the file's tests. `slots`: runs that the node takes at once. `deposit`: dollars to move into escrow.
 */
export async function startMarket({ slots = 64, deposit = 20 } = {}) {
  const market = await startLocalMarket();
  const nodes: SimulatedNode[] = [];
  after(async () => {
    for (const node of nodes) await node.stop();
    await market.stop();
  });
  /** Adds a node with this price, in base units. */
  const addNode = async (name: string, vCpuHour: bigint, options: SimulatedOptions = {}) => {
    const rates = { gpuHour: 0n, vCpuHour };
    const node = await startSimulatedNode(market, { name, rates }, { slots, ...options });
    nodes.push(node);
    return node;
  };
  const burnerKey = await market.newAccount(1_000_000_000n);
  const stateDir = scratchFolder({ "network.json": JSON.stringify({ ...market.network, burnerKey }) });
  if (deposit > 0) await runHere(["account", "deposit", `${deposit}`, "--yes"], { stateDir });
  /** Writes a file into the state folder and returns its path. */
  const write = async (name: string, text: string) => {
    await writeFile(join(stateDir, name), text);
    return join(stateDir, name);
  };
  const resources = { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "1m" };
  return {
    stateDir,
    node: await addNode("Test GPUs", 50_000n),
    addNode,
    newAccount: market.newAccount,
    run: (args: readonly string[], env?: Readonly<Record<string, string>>) =>
      runHere(args, { env, stateDir }),
    start: (args: readonly string[]) => startHere(args, { stateDir }),
    write,
    /** Writes the file of a small task and returns its path. */
    task: (name: string, command: string, more = {}, file = `${name}.yaml`) =>
      write(file, JSON.stringify({ name, template: "batch", command, resources, ...more })),
  };
}

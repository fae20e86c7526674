import { type Deployment, type LeaseRef, LogRange, rpcFaultOf, taskRegistryAbi } from "@dekuper/protocol";
import { type Address, getAbiItem } from "viem";
import type { ChainReader } from "./reader.ts";

/** Maximum number of blocks in one search. */
const MOST_BLOCKS = 500;

/**
 * Watches for hires of this node. It uses events only to find leases that are missing in the journal, and
 * reads the contracts' state for everything else. So missed events do no harm, and the RPC needs no history.
 */
export class HireWatch {
  private readonly reader: Pick<ChainReader, "read" | "head">;
  private readonly deployment: Deployment;
  private readonly node: Address;
  private readonly range = new LogRange();
  private next: number | undefined;

  constructor(reader: Pick<ChainReader, "read" | "head">, deployment: Deployment, node: Address) {
    this.reader = reader;
    this.deployment = deployment;
    this.node = node;
  }

  /** Returns the hires in the blocks since the last call, as far as they fit into one request. */
  async look(): Promise<readonly LeaseRef[]> {
    const { head } = this.reader;
    if (head === undefined || head.number < (this.next ?? 0)) return [];
    for (;;) {
      const oldest = head.number + 1 - Math.min(MOST_BLOCKS, this.range.blocks);
      const first = Math.max(this.next ?? 0, oldest, this.deployment.deploymentBlock);
      const blocks = head.number + 1 - first;
      try {
        const hires = await this.read(first, head.number);
        this.range.served(blocks);
        this.next = head.number + 1;
        return hires;
      } catch (error) {
        if (blocks <= 1 || rpcFaultOf(error) !== "refused") throw error;
        this.range.refused(blocks);
      }
    }
  }

  private async read(first: number, last: number): Promise<readonly LeaseRef[]> {
    const logs = await this.reader.read((client) =>
      client.getLogs({
        address: this.deployment.taskRegistry,
        event: getAbiItem({ abi: taskRegistryAbi, name: "LeaseStarted" }),
        args: { node: this.node },
        fromBlock: BigInt(first),
        toBlock: BigInt(last),
        strict: true,
      }),
    );
    return logs.map(({ args }) => ({ taskId: args.taskId, index: Number(args.index) }));
  }
}

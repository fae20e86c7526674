import { type Deployment, type LeaseRef, LogRange, rpcFaultOf, taskRegistryAbi } from "@dekuper/protocol";
import { type Address, getAbiItem } from "viem";
import type { ChainReader } from "./reader.ts";

/** Maximum number of blocks in one event log query. */
const MAX_BLOCKS_PER_QUERY = 500;

/**
 * Watches the chain for new leases of this node. Events are only used to discover leases that the state database does not
 * have. Everything else is read from contract state, so missed events do no harm and the RPC needs no history.
 */
export class NewLeaseWatcher {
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

  /** Returns the leases that started since the last call. Skips older blocks that do not fit into one query. */
  async look(): Promise<readonly LeaseRef[]> {
    const { head } = this.reader;
    if (head === undefined) return [];
    if (head.number < (this.next ?? 0)) {
      this.next = head.number + 1; // The chain may have been rewound.
      return [];
    }
    for (;;) {
      const oldest = head.number + 1 - Math.min(MAX_BLOCKS_PER_QUERY, this.range.blocks);
      const first = Math.max(this.next ?? 0, oldest, this.deployment.deploymentBlock);
      const blocks = head.number + 1 - first;
      try {
        const newLeases = await this.read(first, head.number);
        this.range.served(blocks);
        this.next = head.number + 1;
        return newLeases;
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

import type { Extension, Order, Quote } from "@dekuper/protocol";
import type { HDNodeWallet } from "ethers";
import type { Hex } from "viem";
import type { TaskRegistry } from "../../types/ethers-contracts/index.ts";
import { ethers, NO_DIGEST, nextBlockAt } from "./chain.ts";

export const RESULT = ethers.id("result statement");

/** An order with its quotes, ready to be sent. */
export interface Offer {
  readonly order: Order;
  readonly taskId: Hex;
  readonly quotes: readonly Quote[];
  readonly nodes: readonly HDNodeWallet[];
  readonly consumer: HDNodeWallet;
}

interface Call {
  /** Seconds after the start of the run at which the call is mined. */
  readonly at: number;
  /** The lease's position in the task. */
  readonly index?: number;
}

/** An order on chain, with the calls of its nodes and its consumer. */
export class Run {
  readonly taskId: Hex;
  /** Unix time of the order's block. */
  readonly startedAt: number;
  /** What the order cost. */
  readonly gasUsed: bigint;
  private readonly tasks: TaskRegistry;
  private readonly offer: Offer;

  constructor(tasks: TaskRegistry, offer: Offer, startedAt: number, gasUsed: bigint) {
    this.tasks = tasks;
    this.offer = offer;
    this.taskId = offer.taskId;
    this.startedAt = startedAt;
    this.gasUsed = gasUsed;
  }

  async claim({ at, index = 0, checkpoint = NO_DIGEST }: Call & { checkpoint?: string }) {
    await nextBlockAt(this.startedAt + at);
    return this.asNode(index).claim(this.taskId, index, checkpoint);
  }

  async complete({ at, index = 0, result = RESULT }: Call & { result?: string }) {
    await nextBlockAt(this.startedAt + at);
    return this.asNode(index).complete(this.taskId, index, result);
  }

  async stop({ at, indexes = [0] }: { at: number; indexes?: readonly number[] }) {
    await nextBlockAt(this.startedAt + at);
    return this.tasks.connect(this.offer.consumer).stop(this.taskId, [...indexes]);
  }

  async extend({ at, index = 0 }: Call, extension: Extension) {
    await nextBlockAt(this.startedAt + at);
    return this.tasks.connect(this.offer.consumer).extend(this.taskId, index, extension);
  }

  /** The lease's times, in seconds after the start, and its node. */
  async lease(index = 0) {
    const { node, paidUntil, fundedUntil, endsAt } = await this.tasks.leases(this.taskId, index);
    const since = (time: bigint) => Number(time) - this.startedAt;
    return { node, paidUntil: since(paidUntil), fundedUntil: since(fundedUntil), endsAt: since(endsAt) };
  }

  private asNode(index: number): TaskRegistry {
    return this.tasks.connect(this.offer.nodes[index]);
  }
}

/**
 * Keeps a lab's geth running, and tells it when to mine. Nobody sees a block before it is on the disk, or the stale time
 * from before an outage. `geth --dev` offers neither, and must either fill the disk with empty blocks or let time drift.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Deployment } from "@dekuper/protocol";
import { BUSY_SECONDS, IDLE_BLOCK_SECONDS, nextBlockTime } from "./block-time.ts";
import { Geth, type Head, readHead, requireDeployment } from "./geth.ts";
import { type CallLimits, callGeth, type RpcCall, type RpcReply } from "./ipc.ts";

const MAX_RESTART_DELAY_MS = 30_000;

export interface SequencerOptions {
  /** What the chain must hold already. */
  readonly deployment?: Deployment | undefined;
  readonly log?: ((line: string) => void) | undefined;
  /** Cancels the first start. */
  readonly signal?: AbortSignal | undefined;
}

export class Sequencer implements AsyncDisposable {
  readonly #folder: string;
  readonly #options: SequencerOptions;
  readonly #stopping = new AbortController();
  #supervision: Promise<void> | undefined;
  /** Settles when the newest block is on the disk. */
  #mining: Promise<void> | undefined;
  #head: Pick<Head, "number" | "timestamp"> = { number: 0, timestamp: 0 };
  #busyTicks = 0;
  #isUp = false;
  #isAhead = false;

  /** Throws if geth does not start. From then on, it restarts geth whenever that ends or hangs. */
  static async start(folder: string, options: SequencerOptions = {}): Promise<Sequencer> {
    const sequencer = new Sequencer(folder, options);
    sequencer.#supervision = sequencer.#supervise(await sequencer.#startGeth(options.signal));
    return sequencer;
  }

  private constructor(folder: string, options: SequencerOptions) {
    this.#folder = folder;
    this.#options = options;
  }

  get blockNumber(): number {
    return this.#head.number;
  }

  /** Passes any call on to geth. Throws while the chain is down. */
  async call(call: RpcCall, limits?: CallLimits): Promise<RpcReply> {
    if (!this.#isUp) throw new Error("geth is not running");
    const reply = await callGeth(this.#folder, call, limits);
    if (call.method === "eth_sendRawTransaction" && reply.error === undefined) this.#busyTicks = BUSY_SECONDS;
    await this.#mining;
    return reply;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort();
    await this.#supervision;
  }

  async #supervise(first: Geth): Promise<void> {
    const { signal } = this.#stopping;
    for (let started: Geth | undefined = first, delayMs = 0; !signal.aborted; started = undefined) {
      try {
        await using geth: Geth =
          started ?? (await sleep(delayMs, undefined, { signal }).then(() => this.#startGeth(signal)));
        for (; ; delayMs = 0) {
          // Timers can fire a little early.
          await sleep(1_005 - (Date.now() % 1_000), undefined, { signal });
          geth.throwIfEnded();
          await this.#tick(geth);
        }
      } catch (error) {
        this.#isUp = false;
        delayMs = Math.min(MAX_RESTART_DELAY_MS, 2 * delayMs + 250);
        if (!signal.aborted) this.#options.log?.(`Restarting the chain: ${(error as Error).message}`);
      }
    }
  }

  async #startGeth(signal?: AbortSignal): Promise<Geth> {
    const geth = await Geth.start(this.#folder, signal, this.#options.log);
    try {
      if (this.#options.deployment) await requireDeployment(this.#folder, this.#options.deployment);
      await geth.flush();
      this.#head = await readHead(this.#folder);
      this.#mining = undefined;
      this.#busyTicks = 1;
      await this.#tick(geth);
      await geth.untilIndexed(signal);
      this.#isUp = true;
      return geth;
    } catch (error) {
      await geth.stop();
      throw error;
    }
  }

  async #tick(geth: Geth): Promise<void> {
    const now = Math.floor(Date.now() / 1_000);
    const lead = this.#head.timestamp - now;
    if (lead > IDLE_BLOCK_SECONDS && !this.#isAhead)
      this.#options.log?.(`The chain is ${lead} seconds ahead of this machine's clock. Check the clock.`);
    this.#isAhead = lead > IDLE_BLOCK_SECONDS;
    const timestamp = nextBlockTime(now, this.#head.timestamp, this.#busyTicks > 0);
    if (timestamp === undefined) return;
    this.#busyTicks = Math.max(0, this.#busyTicks - 1);
    this.#mining = geth.mine(timestamp).then(() => geth.flush());
    await this.#mining;
    const head = await readHead(this.#folder);
    if (!head.isEmpty) this.#busyTicks = BUSY_SECONDS; // The block may have been too small for all.
    this.#head = head;
  }
}

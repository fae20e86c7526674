/**
 * Keeps a lab's geth running, and tells it when to mine. Nobody sees a block before it is on the disk, or the stale time
 * from before an outage. `geth --dev` offers neither, and must either fill the disk with empty blocks or let time drift.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Deployment } from "@dekuper/protocol";
import { BUSY_SECONDS, ChainClock, IDLE_BLOCK_SECONDS, nextBlockTime, readClocks } from "./block-time.ts";
import { Geth, type Head, readHead, requireDeployment } from "./geth.ts";
import { type CallLimits, callGeth, type RpcCall, type RpcReply } from "./ipc.ts";
import { LogIndex } from "./log-index.ts";
import { untilClockIsSet } from "./time-sync.ts";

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
  readonly #logs: LogIndex;
  #clock = new ChainClock(0, readClocks());
  #supervision: Promise<void> | undefined;
  /** Settles when the newest block is on the disk, and its logs are indexed. */
  #mining: Promise<void> | undefined;
  #head: Head = { number: 0, hash: "0x", timestamp: 0, isEmpty: true };
  #busyTicks = 0;
  #isUp = false;
  #isAhead = false;

  /** Throws if geth does not start. From then on, it restarts geth whenever that ends or hangs. */
  static async start(folder: string, options: SequencerOptions = {}): Promise<Sequencer> {
    await untilClockIsSet(options);
    using cleanup = new DisposableStack();
    const sequencer = new Sequencer(folder, options, cleanup.use(new LogIndex(folder)));
    sequencer.#supervision = sequencer.#supervise(await sequencer.#startGeth(options.signal));
    cleanup.move();
    return sequencer;
  }

  private constructor(folder: string, options: SequencerOptions, logs: LogIndex) {
    this.#folder = folder;
    this.#logs = logs;
    this.#options = options;
  }

  get blockNumber(): number {
    return this.#head.number;
  }

  /** Passes any call on to geth. Throws while the chain is down. */
  async call(call: RpcCall, limits?: CallLimits): Promise<RpcReply> {
    if (!this.#isUp) throw new Error("geth is not running");
    if (call.method === "eth_getLogs") {
      await this.#mining;
      const indexed = this.#logs.search(call.params[0], limits?.maxBytes);
      if (indexed !== undefined) return indexed;
    }
    const reply = await callGeth(this.#folder, call, limits);
    if (call.method === "eth_sendRawTransaction" && reply.error === undefined) this.#busyTicks = BUSY_SECONDS;
    await this.#mining;
    return reply;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort();
    await this.#supervision;
    this.#logs[Symbol.dispose]();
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
      await this.#logs.catchUp(this.#head, { signal, log: this.#options.log });
      this.#clock = new ChainClock(this.#head.timestamp, readClocks());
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
    const clocks = readClocks();
    const now = this.#clock.read(clocks);
    const lead = now - Math.floor(clocks.wall / 1_000);
    if (lead > IDLE_BLOCK_SECONDS && !this.#isAhead)
      this.#options.log?.(
        `The chain is ${lead} seconds ahead of this machine's clock, and keeps running. Check the clock.`,
      );
    this.#isAhead = lead > IDLE_BLOCK_SECONDS;
    const timestamp = nextBlockTime(now, this.#head.timestamp, this.#busyTicks > 0);
    if (timestamp === undefined) return;
    this.#busyTicks = Math.max(0, this.#busyTicks - 1);
    this.#mining = this.#mine(geth, timestamp);
    await this.#mining;
  }

  async #mine(geth: Geth, timestamp: number): Promise<void> {
    await geth.mine(timestamp);
    await geth.flush();
    const head = await readHead(this.#folder);
    if (!head.isEmpty) this.#busyTicks = BUSY_SECONDS; // The block may have been too small for all.
    await this.#logs.add(head);
    this.#head = head;
  }
}

import { PROTOCOL } from "@dekuper/protocol";
import type { Effect, World } from "./world.ts";

const never = (): Promise<never> => new Promise(() => undefined);

/** A process on the user's machine. Once it has ended, none of its calls to disk, chain or providers begins or returns. */
export class Program {
  readonly pid: number;
  readonly world: World;
  /** Ctrl-C. */
  readonly interrupt = new AbortController();
  isAlive = true;
  protocol = PROTOCOL;
  /** True if it never crashes, and its own RPC always works. */
  isReliable = false;
  /** True if it reaches no provider. */
  isCutOff = false;
  /** Unix time until which this process alone gets no answer from its RPC. */
  outageUntil = 0;
  /** Unix time until which it waits for a slow transaction, or for endorsements that cannot be read. */
  delayedUntil = 0;
  /** Called after each of its effects. */
  onEffect: (() => void) | undefined;
  readonly #atEnd: (() => void)[] = [];
  #gapsLeft: number;

  /** `crashesAt`: the number of the gap in which it crashes. There is one before and one after each effect. */
  constructor(world: World, pid: number, crashesAt = Number.POSITIVE_INFINITY) {
    [this.world, this.pid, this.#gapsLeft] = [world, pid, crashesAt];
  }

  note(words: string, reached?: string): void {
    if (this.isAlive) this.world.note(`process ${this.pid} ${words}`, reached);
  }

  atEnd(free: () => void): void {
    this.#atEnd.push(free);
  }

  end(): void {
    this.isAlive = false;
    for (const free of this.#atEnd.splice(0)) free();
  }

  /** Looks at something. Now and then others act before the answer arrives. */
  read<Value>(look: () => Value): Promise<Value> {
    if (!this.isAlive) return never();
    let value: Value;
    try {
      value = look();
    } catch (error) {
      return Promise.reject(error);
    }
    if (!this.world.isUnlucky(0.05)) return Promise.resolve(value);
    return this.wait(this.world.random.between(1, 300)).then(() => value);
  }

  /** Changes something outside the process. */
  async effect<Value>(what: Effect, change: () => Value): Promise<Value> {
    const { random } = this.world;
    await this.wait(random.between(1, this.world.isUnlucky(0.1) ? 1_000 : 20));
    if (this.#crashes("before", what)) return never();
    const value = change();
    this.onEffect?.();
    return this.#crashes("after", what) ? never() : value;
  }

  wait(ms: number, signal?: AbortSignal): Promise<void> {
    return this.resume(this.world.clock.delay(ms, signal));
  }

  /** Returns the same promise, which stays open if the process has ended by then. */
  resume<Value>(promise: Promise<Value>): Promise<Value> {
    return promise.then(
      (value) => (this.isAlive ? value : never()),
      (error: unknown) => (this.isAlive ? Promise.reject(error) : never()),
    );
  }

  #crashes(when: string, what: Effect): boolean {
    if (!this.isAlive) return true;
    const isDue = --this.#gapsLeft <= 0 || (what === this.world.fragile && this.world.isUnlucky(0.2));
    if (!isDue || this.world.isCalm || this.isReliable) return false;
    this.note(`crashes ${when} ${what}`, `crash ${when} ${what}`);
    this.end();
    return true;
  }
}

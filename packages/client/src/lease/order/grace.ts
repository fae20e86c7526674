/** How long to wait for more offers after the first one, in milliseconds. It passes in ticks, so that a stall of this process does not use it up. */
const GRACE_MS = 800;
const TICK_MS = 20;

/** The time that a search gives slower nodes once it has an offer. */
export class Grace {
  readonly #onOver: () => void;
  #timer: ReturnType<typeof setInterval> | undefined;
  #ticks = 0;

  constructor(onOver: () => void) {
    this.#onOver = onOver;
  }

  /** Safe to repeat. */
  begin(): void {
    this.#timer ??= setInterval(() => ++this.#ticks * TICK_MS >= GRACE_MS && this.#onOver(), TICK_MS);
  }

  /** Gives the whole time again. */
  renew(): void {
    this.#ticks = 0;
  }

  end(): void {
    clearInterval(this.#timer);
  }
}

const MAX_EVENTS = 64;

/** Passes events from several producers to one reader, with backpressure: `push` waits while the queue is full. */
export class EventQueue<Event> {
  private readonly events: Event[] = [];
  private isEnded = false;
  private failure: { readonly error: unknown } | undefined;
  private wakeReader: (() => void) | undefined;
  private wakeProducers: (() => void)[] = [];

  async push(event: Event): Promise<void> {
    if (this.isEnded) return;
    this.events.push(event);
    this.wakeReader?.();
    if (this.events.length > MAX_EVENTS)
      await new Promise<void>((resolve) => this.wakeProducers.push(resolve));
  }

  /** Ends the queue. The reader gets the error, if any, after the last event. */
  end(failure?: { readonly error: unknown }): void {
    this.failure ??= failure;
    this.isEnded = true;
    this.wakeReader?.();
    this.release();
  }

  async *read(): AsyncGenerator<Event, void, undefined> {
    for (;;) {
      const event = this.events.shift();
      if (event !== undefined) {
        if (this.events.length <= MAX_EVENTS / 2) this.release();
        yield event;
      } else if (this.isEnded) {
        if (this.failure !== undefined) throw this.failure.error;
        return;
      } else {
        await new Promise<void>((resolve) => {
          this.wakeReader = resolve;
        });
      }
    }
  }

  private release(): void {
    for (const wake of this.wakeProducers.splice(0)) wake();
  }
}

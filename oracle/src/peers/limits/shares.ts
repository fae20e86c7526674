import { type PoolSlot, SlotPool } from "./places.ts";

interface QueuedSlotRequest {
  readonly owner: string;
  start(): void;
}

/**
 * A bounded pool of slots for memory-heavy work. An owner that already has its fair share must wait. An owner with no slot
 * gets one immediately, if necessary by evicting one from the owner with the most.
 */
export class FairSharePool {
  private readonly most: number;
  private readonly places: SlotPool;
  private readonly held = new Map<string, number>();
  private readonly queue = new Set<QueuedSlotRequest>();

  constructor(most: number) {
    this.most = most;
    this.places = new SlotPool({ most, mostOfOne: most });
  }

  /** Waits for a slot. `evict` is called if the slot is evicted later. */
  take(owner: string, evict: () => void, signal: AbortSignal): Promise<PoolSlot> {
    return new Promise((resolve, reject) => {
      const leave = () => {
        this.queue.delete(waiting);
        reject(signal.reason);
      };
      const waiting: QueuedSlotRequest = {
        owner,
        start: () => {
          signal.removeEventListener("abort", leave);
          resolve(this.hold(owner, evict));
        },
      };
      if (signal.aborted) return reject(signal.reason);
      signal.addEventListener("abort", leave, { once: true });
      this.queue.add(waiting);
      this.admit();
    });
  }

  private admit(): void {
    for (const waiting of this.queue) {
      const own = this.held.get(waiting.owner) ?? 0;
      if (own > 0 && (own >= this.share() || this.places.taken >= this.most)) continue;
      this.queue.delete(waiting);
      waiting.start();
    }
  }

  private share(): number {
    const owners = new Set([...this.held.keys(), ...[...this.queue].map(({ owner }) => owner)]);
    return Math.max(1, Math.floor(this.most / owners.size));
  }

  private hold(owner: string, evict: () => void): PoolSlot {
    let isHeld = true;
    const release = () => {
      if (!isHeld) return;
      isHeld = false;
      const left = (this.held.get(owner) ?? 1) - 1;
      if (left === 0) this.held.delete(owner);
      else this.held.set(owner, left);
    };
    this.held.set(owner, (this.held.get(owner) ?? 0) + 1);
    const place = this.places.take(owner, () => {
      release();
      evict();
    });
    return {
      touch: () => place.touch(),
      leave: () => {
        place.leave();
        release();
        this.admit();
      },
    };
  }
}

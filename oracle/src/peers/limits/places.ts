/** A slot in a bounded pool. Its owner holds it until it calls `leave` or is evicted. */
export interface PoolSlot {
  /** Marks the slot as recently used, because idle slots are evicted first. */
  touch(): void;
  leave(): void;
}

/**
 * A bounded pool of slots for connections or streams. When it is full, the owner with the most slots loses its least
 * recently used one, so that a few addresses cannot lock everybody else out.
 */
export class SlotPool {
  private readonly most: number;
  private readonly mostOfOne: number;
  /** The slots of each owner. Both owners and slots are ordered from least to most recently used. */
  private readonly owners = new Map<string, Set<() => void>>();
  private count = 0;

  constructor(options: { readonly most: number; readonly mostOfOne: number }) {
    this.most = options.most;
    this.mostOfOne = options.mostOfOne;
  }

  get taken(): number {
    return this.count;
  }

  /** Gives the owner a slot immediately, evicting another if necessary. `evict` is called if this slot is evicted later. */
  take(owner: string, evict: () => void): PoolSlot {
    const own = this.owners.get(owner)?.size ?? 0;
    if (own >= this.mostOfOne) this.evictFrom(owner);
    else if (this.count >= this.most) this.evictFrom(this.greediest(owner, own));
    const taken = () => evict(); // Gives each slot its own identity, because several may share one `evict`.
    this.add(owner, taken);
    return {
      touch: () => {
        if (this.remove(owner, taken)) this.add(owner, taken);
      },
      leave: () => void this.remove(owner, taken),
    };
  }

  private add(owner: string, place: () => void): void {
    const places = this.owners.get(owner) ?? new Set();
    this.owners.delete(owner);
    this.owners.set(owner, places.add(place));
    this.count++;
  }

  private remove(owner: string, place: () => void): boolean {
    const places = this.owners.get(owner);
    if (places?.delete(place) !== true) return false;
    if (places.size === 0) this.owners.delete(owner);
    this.count--;
    return true;
  }

  /** Returns the owner with the most slots, counting the slot that `newcomer` is asking for. */
  private greediest(newcomer: string, own: number): string {
    let [most, greediest] = [own === 0 ? 0 : own + 1, newcomer];
    for (const [owner, { size }] of this.owners) if (size > most) [most, greediest] = [size, owner];
    return greediest;
  }

  private evictFrom(owner: string): void {
    const [idlest] = this.owners.get(owner) ?? [];
    if (idlest === undefined) return;
    this.remove(owner, idlest);
    idlest();
  }
}

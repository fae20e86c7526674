/** A place that its owner keeps until `leave` or until it is taken away. */
export interface Place {
  /** Marks the place as in use, because idle ones are taken away first. */
  touch(): void;
  leave(): void;
}

/**
 * A limited number of places for connections or streams. When all are taken, the owner with the most places
 * loses the one that was idle for longest. So a few addresses cannot block everybody else.
 */
export class Places {
  private readonly most: number;
  private readonly mostOfOne: number;
  /** Places by owner. Owners and places that were idle for longest come first. */
  private readonly owners = new Map<string, Set<() => void>>();
  private count = 0;

  constructor(options: { readonly most: number; readonly mostOfOne: number }) {
    this.most = options.most;
    this.mostOfOne = options.mostOfOne;
  }

  get taken(): number {
    return this.count;
  }

  /** Gives the owner a place at once. `evict` is called if the place is taken away again. */
  take(owner: string, evict: () => void): Place {
    const own = this.owners.get(owner)?.size ?? 0;
    if (own >= this.mostOfOne) this.evictFrom(owner);
    else if (this.count >= this.most) this.evictFrom(this.greediest(owner, own));
    const taken = () => evict(); // unique for each place, because several may share one `evict`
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

  /** The owner with the most places, once the newcomer has got one more. */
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

/**
 * Decides which nodes to ask for an offer, and when. Many registered nodes may be offline, so requests go out in growing
 * waves that do not wait for slow nodes. Cheap nodes that have earned money before come first, but a share of the requests
 * goes to new providers.
 */

import type { Address } from "viem";
import { pause } from "../../base/clock.ts";
import type { MarketNode } from "../../chain/nodes.ts";
import type { PeerConnections } from "../../transport/connections.ts";

const FIRST_WAVE_SIZE = 8;
const MAX_PENDING_REQUESTS = 256;
/** One in this many requests goes to a node that has not earned anything yet, so that new providers get a chance. */
const REQUESTS_PER_NEWCOMER = 4;
/** How long to wait for one wave of requests before sending the next. Late responses are still accepted. */
const WAVE_TIMEOUT_MS = 400;
/** How many responses may move the peers that they report as alive to the front of the queue. */
const MAX_LIVENESS_HINTS = 3;

/** A node whose announced offer fits a task. */
export interface Candidate extends MarketNode {
  readonly announcedRate: bigint;
}

export interface WaveOptions<Node extends Candidate> {
  /** Queries a node, and returns the peers that it reports as alive. Must not throw. */
  readonly ask: (node: Node) => Promise<readonly Address[] | undefined>;
  readonly isEnough: (next: Node) => boolean;
  /** Called when nodes skip the queue because a peer reported them as alive. */
  readonly onHint: () => void;
  readonly until: AbortSignal;
}

/**
 * Queries nodes in waves that double in size, until there are enough offers or no nodes are left. Nodes that a peer
 * reports as alive skip ahead of those that may be registered but offline. Returns when all queried nodes have responded,
 * or when `until` is aborted.
 */
export async function askInWaves<Node extends Candidate>(
  order: readonly Node[],
  { ask, isEnough, onHint, until }: WaveOptions<Node>,
): Promise<void> {
  const waiting = new Set(order);
  const open = new Set<Promise<void>>();
  let hints = MAX_LIVENESS_HINTS;
  const begin = (node: Node): Promise<void> => {
    waiting.delete(node);
    const answer = ask(node).then((alive = []) => {
      open.delete(answer);
      const named = new Set(hints > 0 && !until.aborted ? alive : []);
      const next =
        named.size === 0 ? [] : byAnnouncedRate([...waiting].filter(({ address }) => named.has(address)));
      if (next.length === 0) return;
      hints--;
      onHint();
      for (const other of next.slice(0, FIRST_WAVE_SIZE)) begin(other);
    });
    open.add(answer);
    return answer;
  };
  const aborted = new Promise<void>((resolve) => {
    if (until.aborted) resolve();
    else until.addEventListener("abort", () => resolve(), { once: true });
  });
  for (let size = FIRST_WAVE_SIZE; !until.aborted; size *= 2) {
    const [next] = waiting;
    if (next === undefined || isEnough(next)) break;
    const wave = [...waiting]
      .slice(0, Math.max(0, Math.min(size, MAX_PENDING_REQUESTS - open.size)))
      .map(begin);
    const answered = wave.length === 0 ? Promise.race(open) : Promise.all(wave);
    // The pause fails only on an abort, which ends the loop.
    await Promise.race([answered, pause(WAVE_TIMEOUT_MS, until).catch(() => undefined)]);
  }
  while (open.size > 0 && !until.aborted) await Promise.race([Promise.all(open), aborted]);
}

/** For each client, the nodes that have lately had room or news for a waiting run, the latest last. */
const promising = new WeakMap<object, readonly Address[]>();

/** Makes the next searches of waiting runs ask a node first, because they ask only a part of a large market. */
export function noteRoom(links: object, node: Address): void {
  const others = promisingNodesOf(links).filter((other) => other !== node);
  promising.set(links, [...others, node].slice(-2 * FIRST_WAVE_SIZE));
}

export const promisingNodesOf = (links: object): readonly Address[] => promising.get(links) ?? [];

/** Sorts nodes: the cheapest first, with some newcomers among them, and nodes that could not be reached recently last. */
export function prioritizeCandidates<Node extends Candidate>(
  candidates: readonly Node[],
  links: Pick<PeerConnections, "isSilent">,
): Node[] {
  const [silent, present] = partition(byAnnouncedRate(candidates), ({ address }) => links.isSilent(address));
  const [known, unknown] = partition(present, ({ paid }) => paid > 0n);
  const newcomers = interleaveByAddress(unknown);
  const ordered: Node[] = [];
  while (known.length + newcomers.length > 0) {
    const isNewcomer = ordered.length % REQUESTS_PER_NEWCOMER === REQUESTS_PER_NEWCOMER - 1;
    const [first, second] = isNewcomer ? [newcomers, known] : [known, newcomers];
    ordered.push(...(first.length > 0 ? first : second).splice(0, 1));
  }
  return [...ordered, ...silent];
}

/**
 * Interleaves nodes by network address. Only one node can listen on an address, so try every address once before repeating
 * any.
 */
function interleaveByAddress<Node extends Candidate>(nodes: readonly Node[]): Node[] {
  const turns = new Map<string | undefined, number>();
  const withTurns = nodes.map((node) => {
    const address = node.offer?.addresses[0];
    const turn = turns.get(address) ?? 0;
    turns.set(address, turn + 1);
    return { node, turn };
  });
  return withTurns.sort((left, right) => left.turn - right.turn).map(({ node }) => node);
}

const byAnnouncedRate = <Node extends Candidate>(nodes: readonly Node[]): Node[] =>
  nodes.toSorted((left, right) => Number(left.announcedRate - right.announcedRate));

/** Splits items into those that match and the others. */
export function partition<Item>(items: readonly Item[], belongs: (item: Item) => boolean): [Item[], Item[]] {
  return [items.filter(belongs), items.filter((item) => !belongs(item))];
}

/** How long to wait for more offers after the first. It is counted in ticks, so that a stalled process does not use it up. */
const GRACE_MS = 800;
const TICK_MS = 20;

/** Times the grace period that slower nodes get once a search has an offer. */
export class GraceTimer {
  readonly #onOver: () => void;
  #timer: ReturnType<typeof setInterval> | undefined;
  #ticks = 0;

  constructor(onOver: () => void) {
    this.#onOver = onOver;
  }

  /** Starts the timer, unless it has already been started. */
  begin(): void {
    this.#timer ??= setInterval(() => ++this.#ticks * TICK_MS >= GRACE_MS && this.#onOver(), TICK_MS);
  }

  /** Restarts the grace period. */
  renew(): void {
    this.#ticks = 0;
  }

  end(): void {
    clearInterval(this.#timer);
  }
}

import { isDekuperError, type Measured, refusalWords } from "@dekuper/protocol";
import type { Address } from "viem";
import type { TokenInfo } from "../../chain/account.ts";
import type { DeclineReason, FoundOffer } from "../../model/offer.ts";
import type { ProviderChoice } from "../../model/provider-choice.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { connectionsFor } from "../../transport/trust-gate.ts";
import { affordableOffers, type PriceLimits, priceRefusal, totalRateOf } from "./limits.ts";

/** The measured connection between two providers of a run. */
export interface SiteRoute extends Measured {
  readonly between: readonly [Address, Address];
}

/** Offers of providers that reach each other directly. */
export interface ConnectedOffers {
  readonly chosen: readonly FoundOffer[];
  /** The connections between every pair of chosen providers. */
  readonly ways: readonly SiteRoute[];
  /** The providers that were skipped, each with its reason. */
  readonly apart: readonly { readonly offer: FoundOffer; readonly reason: DeclineReason }[];
}

/** Time limit for measuring one connection, in milliseconds. */
const MEASURE_TIMEOUT_MS = 20_000;
/** How many providers to try as the first member of the group, in case the best one cannot reach any other. */
const MAX_GROUP_ATTEMPTS = 3;

/**
 * Chooses the first `most` offers whose nodes can reach each other and the run's existing `members`. Returns fewer if the
 * offers run out or the task cannot afford more. Nodes cache their measurements for 10 minutes, so repeated calls are
 * fast.
 */
export async function chooseConnectedOffers(from: {
  readonly links: Pick<PeerConnections, "ask">;
  readonly task: PriceLimits & { readonly choice?: ProviderChoice | undefined };
  readonly token: TokenInfo;
  readonly offers: readonly FoundOffer[];
  readonly most: number;
  readonly members?: readonly Address[] | undefined;
  /**
   * Nodes measure only for accounts with a balance. If this is set, unmeasured connections are assumed to work, and are
   * left out of `ways`.
   */
  readonly isQuote?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}): Promise<ConnectedOffers> {
  const { task, token, offers } = from;
  const most = Math.min(from.most, affordableOffers(task, offers, token).length);
  let best: ConnectedOffers = { chosen: [], ways: [], apart: [] };
  for (let first = 0; first < Math.min(MAX_GROUP_ATTEMPTS, offers.length); first++) {
    const found = await buildConnectedGroup({ ...from, most }, offers.slice(first));
    if (found.chosen.length > best.chosen.length || first === 0) best = found;
    if (best.chosen.length === Math.min(most, offers.length - first)) break;
  }
  return best;
}

async function buildConnectedGroup(
  {
    links,
    task,
    token,
    most,
    members = [],
    isQuote = false,
    signal,
  }: Parameters<typeof chooseConnectedOffers>[0],
  offers: readonly FoundOffer[],
): Promise<ConnectedOffers> {
  const chosen: FoundOffer[] = [];
  const ways: SiteRoute[] = [];
  const apart: { offer: FoundOffer; reason: DeclineReason }[] = [];
  for (const offer of offers) {
    if (chosen.length === most) break;
    const dear = priceRefusal(task, totalRateOf([...chosen, offer]), token, "together with others, ");
    if (dear !== undefined) {
      apart.push({ offer, reason: dear });
      continue;
    }
    const others = [...members, ...chosen.map(({ node }) => node)];
    const found = await Promise.all(
      others.map((node) =>
        measureRoute(connectionsFor(links, task.choice), [offer.node, node], isQuote, signal),
      ),
    );
    const problem = found.find((route) => typeof route === "string");
    if (problem !== undefined) {
      apart.push({ offer, reason: { words: problem, isForNow: false } });
      continue;
    }
    chosen.push(offer);
    ways.push(...found.filter((route) => typeof route === "object"));
  }
  return { chosen, ways, apart };
}

/**
 * Measures the connection between two nodes. It is enough for one to be able to dial the other; if neither can, the reason
 * is returned. With `isQuote`, returns undefined if a node refuses to measure for this account.
 */
async function measureRoute(
  links: Pick<PeerConnections, "ask">,
  between: readonly [Address, Address],
  isQuote: boolean,
  signal: AbortSignal | undefined,
): Promise<SiteRoute | string | undefined> {
  let words = "";
  let isUntried = false;
  for (const [node, other] of [between, between.toReversed() as [Address, Address]]) {
    const timeout = AbortSignal.timeout(MEASURE_TIMEOUT_MS);
    const until = signal ? AbortSignal.any([signal, timeout]) : timeout;
    try {
      const answer = await links.ask(node, "measure", { node: other }, until);
      if (!("refused" in answer)) return { ...answer, between };
      words ||= refusalWords(answer.refused);
    } catch (error) {
      signal?.throwIfAborted();
      if (!isDekuperError(error)) throw error;
      words ||= error.message;
      isUntried ||= error.code === "INSUFFICIENT_FUNDS" || error.code === "NOT_ALLOWED";
    }
  }
  return isQuote && isUntried ? undefined : words;
}

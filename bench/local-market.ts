import { terminalProgress } from "../packages/provision/src/progress.ts";
import { type MarketOptions, TestMarket } from "../test/kit/market.ts";
import { cleanedUp } from "./clean-up.ts";

/** Starts a market whose daemons read the chain and copy results as seldom as a provider's do. Progress goes to stderr. */
export function openLocalMarket(options: MarketOptions): Promise<TestMarket> {
  return cleanedUp((signal) =>
    TestMarket.open({ ...options, isUnhurried: true, progress: terminalProgress(), signal }),
  );
}

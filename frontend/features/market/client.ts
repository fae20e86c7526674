import type { Links, ListableRuns, Market, SpendingKey } from "@dekuper/client";

/** What the SDK needs to act for the user. */
export interface Client {
  readonly market: Market;
  readonly links: Links;
  readonly key: SpendingKey;
  readonly store: ListableRuns;
}

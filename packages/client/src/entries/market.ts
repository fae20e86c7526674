export { chainError, walletError } from "../chain/errors.ts";
export type { MarketFacts } from "../chain/inspect.ts";
export { readMemberNames } from "../chain/lab-names.ts";
export type { LogStore, ScanOptions } from "../chain/log-cache.ts";
export { createMarket, type Market } from "../chain/market.ts";
export {
  chainOf,
  type MarketWallet,
  publicClientOf,
  transportOf,
  walletClientOf,
} from "../chain/network-client.ts";
export { readNodeOwners, readNodes } from "../chain/node-owners.ts";
export { DISPLAY_SAMPLE, type MarketNode } from "../chain/nodes.ts";
export { costSoFarOf, type RunSummary } from "../chain/runs.ts";

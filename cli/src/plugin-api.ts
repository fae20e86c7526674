/** All that the lab and the local market may import from the command. It is private to this repository. */

export { parseFlagValue, readAddress } from "./base/arguments.ts";
export { configFolder, runsFolder, stateFolder } from "./base/folders.ts";
export { writePrivateFile } from "./base/private-files.ts";
export { type DetachedProcess, isAlive, startDetached } from "./base/processes.ts";
export { giveCredits, type IssueOptions } from "./commands/market/give-credits.ts";
export {
  encodeInvitation,
  type Invitation,
  type InvitationKind,
  readInvitation,
  SECRET_BYTES,
} from "./commands/market/invitation.ts";
export { validateMarketName } from "./commands/market/join.ts";
export {
  type JoinAnswer,
  type JoinRefusal,
  type JoinRequest,
  joinRequestSchema,
  joinStatement,
  NAME_PATTERN,
} from "./commands/market/join-protocol.ts";
export { checkInvitation, fetchLabNetwork, redeemInvitation } from "./commands/market/redeem.ts";
export { measureCluster } from "./commands/node/cluster.ts";
export { announceAddressesOf, configText } from "./commands/node/config-text.ts";
export { reduceBufferGcOverhead } from "./commands/node/gc-flags.ts";
export { createKey } from "./commands/node/key.ts";
export { loadOwnNode, type OwnNode, tryFetchJson } from "./commands/node/own-node.ts";
export { describeRates, readRate } from "./commands/node/rates.ts";
export {
  needsSudo,
  WORKSTATION_UNIT,
  type WorkstationFiles,
  workstationFiles,
} from "./commands/node/workstation.ts";
export type { CommandContext } from "./context/context.ts";
export type { CommandResult, Handler } from "./context/handler.ts";
export {
  LOCAL_MARKET_NAME,
  networkFileOf,
  readDefaultMarket,
  setDefaultMarket,
} from "./context/known-markets.ts";
export { readNetworkFile } from "./context/network-file.ts";
export type { LabCommand, LocalMarketCommand, Plugin } from "./context/plugin.ts";
export { logStoreOf } from "./context/session.ts";
export { type MetricCurves, printMetrics } from "./output/figures.ts";
export {
  formatAmount,
  formatCoin,
  formatCount,
  formatMiB,
  formatResources,
  formatTime,
  plural,
  shortAddress,
  shortId,
} from "./output/format.ts";
export { MergedLog } from "./output/merged-log.ts";
export { askPassword, askText } from "./output/prompt.ts";
export { type Column, printFields, printTable } from "./output/table.ts";
export type { Terminal } from "./output/terminal.ts";

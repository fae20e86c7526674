/** What only Dekuper's own packages need. It may change with any release. */

export { allowanceRegistryAbi } from "./abi/allowanceRegistry.ts";
export { endorsementRegistryAbi } from "./abi/endorsementRegistry.ts";
export { addressScopeOf } from "./base/address-scope.ts";
export {
  allowKinds,
  inTaskFile,
  locationPrefix,
  type Mention,
  type Message,
  missingSecrets,
  msg,
  type OptionName,
  onCommandLine,
  option,
  plainText,
  type SettingName,
  setting,
  subject,
  withoutSubject,
} from "./base/message.ts";
export { decodeBlob, decodeText, detectEncoding } from "./base/text.ts";
export { checksummed, hasWrongChecksum, typedAddress } from "./base/typed-address.ts";
export { allowanceTypedData, MAX_ALLOWANCE_DEPTH } from "./chain/allowance.ts";
export {
  addFundsHint,
  allowRegistryHint,
  chainName,
  chainNameAndId,
  chainOfMarket,
  coinSymbol,
  explorerUrl,
  formatCoin,
  formatCoinNeeded,
  lacksCoin,
  type NamedChain,
  roundCoinUp,
  sendCoinWords,
} from "./chain/chain-messages.ts";
export type { Endorser, Lab } from "./chain/deployment.ts";
export { earningsCsv, groupEarnings, sumEarnings } from "./chain/earnings.ts";
export {
  ADVISED_ORDERS,
  ADVISED_RUNS,
  claimsIn,
  coinForNode,
  coinSpentOn,
  coinToSend,
  type GasPrices,
  gasOf,
  readFees,
  readGasPrices,
} from "./chain/gas.ts";
export { certificateFingerprint, labFetch, pinnedFetch, WrongCertificateError } from "./chain/lab-fetch.ts";
export { type LabFile, parseLabFile, serialOf, signLabFile, verifyLabFile } from "./chain/lab-file.ts";
export {
  LAB_NAMES_PATH,
  LAB_NAMES_SKEW_SECONDS,
  labNamesRequestSchema,
  labNamesSchema,
  labNamesStatement,
} from "./chain/lab-names.ts";
export {
  currentNetwork,
  followingFetch,
  learnLabFile,
  onLabFile,
  refreshLab,
  SERIAL_HEADER,
  withLabFile,
} from "./chain/lab-updates.ts";
export { SMALL_CONTROLLER } from "./chain/price.ts";
export { readMany, readNumbersOrZeros } from "./chain/read-many.ts";
export { FINDING_RULES, findingRuleOf } from "./findings/kinds.ts";
export type { FindingRule } from "./findings/rule.ts";
export {
  type DeliveryProof,
  deliveryProofOf,
  provenRoot,
  sealBundleWithRoot,
} from "./receipt/delivery-proof.ts";
export {
  contentDigest,
  filesRoot,
  leafOf,
  type ManifestEntry,
  manifestRoot,
  openManifest,
  type ResultShare,
  symlinkContent,
} from "./receipt/manifest.ts";
export { IN_TOTO_STATEMENT, type ReceiptSubject, receiptSchema } from "./receipt/schema.ts";
export { incidentsSchema, type WorkerIncident } from "./sealed/incidents.ts";
export { parseLongJson } from "./sealed/long-json.ts";
export { PRIVATE_TREE_PREFIX } from "./sealed/path.ts";
export { hasPrivateWork, hasSavedWork, MIN_PRIVATE_WORK_BYTES } from "./sealed/private-files.ts";
export { type FolderMetadata, streamJsonBytes } from "./sealed/seal-tree.ts";
export { decodeIndex } from "./sealed/tree.ts";
export { thinned } from "./task/curves/curves.ts";
export { tidyCurves } from "./task/curves/libraries.ts";
export { LogCurves } from "./task/curves/log.ts";
export { advertisedGpuGb, omittedWords, splitGpuRequest } from "./task/gpu.ts";
export {
  hostnameInGroup,
  LEAD_SEAT,
  LEAD_TIMEOUT_SECONDS,
  MAX_MESH_WORKERS,
  MAX_SEATS,
  ranksOfSeat,
  type Seat,
  type TaskGroup,
  workersOfSeats,
} from "./task/group.ts";
export {
  HUGGING_FACE_URL,
  type HubFile,
  type HubPage,
  hubFilesSchema,
  hubFileUrl,
  listHubFiles,
} from "./task/hub-listing.ts";
export { isLabImage, LAB_REGISTRY } from "./task/image.ts";
export { MAX_NOTE_BYTES, type RunNote, runNoteSchema } from "./task/note.ts";
export { describeGpu, markSimulated } from "./task/resources.ts";
export {
  MAX_NODE_FOLDERS,
  MAX_NODE_FOLDERS_LENGTH,
  MAX_SHARED_PATHS,
  MAX_TASK_FOLDERS,
  sharedFolderOf,
  sharedFolderProblem,
  sharedPathSchema,
  unsharedPathOf,
} from "./task/shared-folders.ts";
export { balanceShares } from "./task/shares.ts";
export {
  INHERITED_FOLDER,
  isInherited,
  MAX_INHERITED_TREES,
  MAX_LONG_GRACE_SECONDS,
  saveLimitOf,
} from "./task/spec.ts";
export { LARGE_FILE_BYTES, lastWriteOf, stateFilesOf } from "./task/state-files.ts";
export { formatStopSignal, parseStopSignal } from "./task/stop-signal.ts";
export { slugify } from "./task-file/name.ts";
export { taskFileProblemsOf } from "./task-file/problem.ts";
export {
  fileOfRole,
  hasOwnImage,
  mapRoles,
  type Role,
  roleProblemsOf,
  seatsOf,
  withDuration,
} from "./task-file/roles.ts";
export { toleratedAbsenceSeconds } from "./wire/absence.ts";
export { MAX_ASKED_CHUNKS } from "./wire/channels.ts";
export { endedBecause, type KnownEndReason, type KnownStopper } from "./wire/end-reasons.ts";
export {
  describeThrottling,
  type GpuThrottling,
  gpuLimitsSchema,
  MAX_THROTTLING_REPORTS,
  throttlingOf,
} from "./wire/gpu-throttling.ts";
export {
  type HubFileAccess,
  type HubLink,
  MAX_HUB_LINKS,
  MAX_HUB_LINKS_BYTES,
  MAX_HUB_LISTING_BYTES,
  MAX_HUB_UPLOAD_BYTES,
  MAX_HUB_URL_LENGTH,
  type WantedHubLink,
} from "./wire/hub-links.ts";
export { livenessOptions } from "./wire/liveness.ts";
export { MAX_PULLED_CHUNKS } from "./wire/long-runs.ts";
export type { NodeHealth } from "./wire/node-health.ts";
export {
  type DailyEarning,
  MAX_SESSION_NODES,
  MAX_STATUS_ROWS,
  type NodePrices,
  type OwnerCommand,
  type OwnerSession,
  type OwnerStatus,
  priceListSchema,
} from "./wire/owner.ts";
export {
  decimalPrices,
  MULTISIG_SIGNATURE_SECONDS,
  OWNER_SIGNATURE_SECONDS,
  ownerCommandTypedData,
  ownerSessionTypedData,
} from "./wire/owner-signatures.ts";
export {
  MAX_TICKETS,
  type QueuedRun,
  type RunningLease,
  TICKET_SILENCE_SECONDS,
  type TicketGroup,
  UNKNOWN_TIME,
} from "./wire/queue.ts";
export { type RefusalReason, refusalMessage } from "./wire/refusals.ts";
export type { SnapshotInfo, SnapshotKind } from "./wire/run-status.ts";
export type { PathFinding } from "./wire/shared-paths.ts";
export {
  describeSnapshot,
  hasSkippedCheckpoint,
  isFallbackBetter,
  overdueWarning,
  restartOutputOf,
} from "./wire/snapshots.ts";
export { USAGE_GAP_SECONDS, type Usage, type UsageSample, withStats } from "./wire/usage.ts";
export { ENVIRONMENT_CACHE, PROJECT_CACHES } from "./wire/volumes.ts";
export { withWholeWrites } from "./wire/whole-writes.ts";

/** What the daemon and the clients share. The package is internal: any release may change it. */

export type { Address, Hex } from "viem";
export { allowanceRegistryAbi } from "./abi/allowanceRegistry.ts";
export { creditsAbi } from "./abi/credits.ts";
export { demoDollarAbi } from "./abi/demoDollar.ts";
export { endorsementRegistryAbi } from "./abi/endorsementRegistry.ts";
export { nodeRegistryAbi } from "./abi/nodeRegistry.ts";
export { paymentEscrowAbi } from "./abi/paymentEscrow.ts";
export { taskRegistryAbi } from "./abi/taskRegistry.ts";
export { addressScopeOf } from "./base/address-scope.ts";
export { canonicalJson, parseJson, toJson, tryParseJson } from "./base/canonical-json.ts";
export { address as addressSchema, interpretSchemas } from "./base/codecs.ts";
export { type CsvCell, toCsv } from "./base/csv.ts";
export { type Digest, digestOf, saltedDigest } from "./base/digest.ts";
export { catalogue, type ErrorCode } from "./base/error-catalogue.ts";
export { DekuperError, type ErrorDetails, isDekuperError } from "./base/errors.ts";
export { inParallel } from "./base/in-parallel.ts";
export {
  allowKinds,
  anyPackage,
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
export { NAT64_RANGE, toNat64Range, withoutNat64 } from "./base/nat64.ts";
export { shellQuote, singleQuoted } from "./base/shell-quote.ts";
export { decodeFile, decodeText, withoutControls } from "./base/text.ts";
export { checksummed, hasWrongChecksum, typedAddress } from "./base/typed-address.ts";
export {
  formatAmount,
  formatBytes,
  formatMiB,
  formatSeconds,
  MAX_WORKERS,
  parseAmount,
  parseBytes,
  parseMiB,
  parseProviders,
  parseSeconds,
  parseVCpus,
  parseWorkers,
} from "./base/units.ts";
export { allowanceTypedData, isOpenAllowance, MAX_ALLOWANCE_DEPTH } from "./chain/allowance.ts";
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
export {
  type Deployment,
  deploymentSchema,
  LOCAL_CHAIN_IDS,
  type Network,
  networkSchema,
} from "./chain/deployment.ts";
export { earningsCsv, groupEarnings, sumEarnings } from "./chain/earnings.ts";
export type { Extension } from "./chain/extension.ts";
export { extensionTypedData, signedExtension } from "./chain/extension.ts";
export { formatCost, formatMoney, formatNumber, type Token } from "./chain/format-money.ts";
export {
  ADVISED_ORDERS,
  ADVISED_RUNS,
  claimsIn,
  coinForNode,
  coinSpentOn,
  coinToSend,
  type GasPrices,
  gasLimitOf,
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
export { LogRange } from "./chain/log-range.ts";
export { costOf, type Rates, rateOf, TOKEN_DECIMALS, worth } from "./chain/money.ts";
export {
  decodeNodeOffer,
  encodeNodeOffer,
  MAX_OFFER_BYTES,
  MAX_RELAYS,
  type NodeOffer,
} from "./chain/offer.ts";
export {
  CLAIM_SECONDS,
  HAND_OVER_SECONDS,
  hideName,
  KEPT_FETCHED_SECONDS,
  KEPT_SECONDS,
  MAX_LEASES,
  MIN_SECONDS,
  type Order,
  orderSchema,
  PREPAID_SECONDS,
  showName,
  taskIdOf,
} from "./chain/order.ts";
export { ownRpcUrls } from "./chain/own-rpcs.ts";
export { lowestRateOf, type PricedMachine, SMALL_CONTROLLER, workerRateOn } from "./chain/price.ts";
export type { Quote } from "./chain/quote.ts";
export { QUOTE_SECONDS, quoteSigner, quoteTypedData, signedQuote } from "./chain/quote.ts";
export { readMany, readNumbers, readNumbersOrZeros } from "./chain/read-many.ts";
export {
  decodeResultList,
  encodeResultList,
  type KnownOutcome,
  leaseResultDigest,
  MAX_JOBS,
  type Outcome,
  type ResultStatement,
  resultDigest,
  resultSigner,
  resultTypedData,
} from "./chain/result.ts";
export { readRevision } from "./chain/revision.ts";
export { rpcFaultOf, rpcWordsOf } from "./chain/rpc-faults.ts";
export { rpcTransport } from "./chain/rpc-transport.ts";
export type { SigningDomain } from "./chain/typed-data.ts";
export { domainOf } from "./chain/typed-data.ts";
export { FINDING_RULES, findingRuleOf } from "./findings/kinds.ts";
export type { FindingRule } from "./findings/rule.ts";
export { aboutPath, invalidFieldError, type TaskWarning, taskWarning } from "./findings/task-problems.ts";
export { isWasteAllowed } from "./findings/waste.ts";
export { voucherOf } from "./older-formats/vouchers.ts";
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
export { type InstalledPackage, type Inventory, inventorySchema } from "./sealed/inventory.ts";
export { listBytesOf, MANY_ENTRIES, MAX_TREE_ENTRIES, MAX_TREE_PATH_BYTES } from "./sealed/limits.ts";
export { parseLongJson } from "./sealed/long-json.ts";
export { PartMemory } from "./sealed/part-memory.ts";
export {
  byPath,
  MAX_PATH_BYTES,
  PRIVATE_TREE_PREFIX,
  pathProblem,
  staysInside,
  utf8Length,
} from "./sealed/path.ts";
export { hasPrivateWork, hasSavedWork, MIN_PRIVATE_WORK_BYTES } from "./sealed/private-files.ts";
export type { SourceFile, SourceFolder } from "./sealed/seal-tree.ts";
export {
  type FolderMetadata,
  FolderTree,
  type PartNames,
  type Piece,
  partOf,
  type SealedTree,
  type SealPieces,
  sealAll,
  sealerOf,
  sealIndex,
  sealTree,
  streamJsonBytes,
  type TreeOptions,
  type TreePart,
  type UnnamedPart,
} from "./sealed/seal-tree.ts";
export {
  MAX_PART_BYTES,
  MAX_SEALED_BYTES,
  requireName,
  type SealedPart,
  sealedSalt,
  sealedSize,
  TaskKey,
} from "./sealed/task-key.ts";
export {
  type Bundle,
  decodeIndex,
  encoded,
  joined,
  loadingSeconds,
  MAX_VOLUME_KEYS,
  openBundle,
  openIndex,
  openRoot,
  partsOf,
  type ReadPart,
  sealBundle,
  type TreeFile,
  type TreeIndex,
  type TreeRoot,
} from "./sealed/tree.ts";
export { type CapabilityRange, formatCapability, hasCapability, parseCapability } from "./task/capability.ts";
export { thinned } from "./task/curves/curves.ts";
export { haveCurvesDiverged, isDiverged, type NonFiniteLosses } from "./task/curves/divergence.ts";
export { curvesCsv } from "./task/curves/export.ts";
export type { FileContent } from "./task/curves/file-content.ts";
export { LogCurves } from "./task/curves/log.ts";
export { LogLosses } from "./task/curves/log-losses.ts";
export {
  curveNamed,
  directionOf,
  isSpeedName,
  spellingsOf,
} from "./task/curves/metric-names.ts";
export {
  type FoundCurves,
  findCurves,
  mayHoldMetrics,
  type SearchOptions,
  SUMMARY_FILE,
  searchCurves,
} from "./task/curves/search.ts";
export { isTableFile } from "./task/curves/series.ts";
export {
  buildSize,
  DEFAULT_CPU_TASK_SIZE,
  MIN_TRAINING_SIZE,
  roundDownResource,
  SIZE_FIELDS,
  SIZE_KINDS,
  sizeForGpus,
  suggestResources,
  type WorkerSize,
} from "./task/default-resources.ts";
export {
  closedTo,
  destinationSchema,
  destinationSets,
  LOCAL_MARKET,
  MAX_DESTINATIONS,
  namesOf,
} from "./task/destinations.ts";
export {
  advertisedGpuGb,
  type GpuKind,
  type GpuWish,
  gpuModelOf,
  isGpuWanted,
  omittedWords,
  parseGpu,
  splitGpuRequest,
} from "./task/gpu.ts";
export {
  hostnameInGroup,
  LEAD_SEAT,
  LEAD_TIMEOUT_SECONDS,
  MAX_MESH_WORKERS,
  MAX_SEATS,
  MAX_TRIALS,
  ranksOfSeat,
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
export {
  isImageByDigest,
  isLabImage,
  LAB_REGISTRY,
  parseImage,
  parseTag,
  type RegistryLogin,
} from "./task/image.ts";
export { type CounterKind, type CounterToken, tokenizeLogLine } from "./task/log-counters.ts";
export { METRICS_FILE, type MetricPoint, readMetrics } from "./task/metrics.ts";
export { requireKnownNeeds } from "./task/needs.ts";
export { MAX_NOTE_BYTES, type RunNote, runNoteSchema } from "./task/note.ts";
export type { RemoteInput } from "./task/remote-inputs.ts";
export {
  destinationsOf,
  type InputLinks,
  inputLinksSchema,
  isRemote,
  isSplit,
  linkTo,
  MAX_LINK_BYTES,
  needsLinks,
  needsToken,
  privateBytesOf,
  remoteInputsSchema,
  type WantedLinks,
} from "./task/remote-inputs.ts";
export { HOLD_SECONDS, rerunProblem } from "./task/rerun.ts";
export {
  describeGpu,
  type Isolation,
  isolationClasses,
  type Machine,
  type Misfit,
  markSimulated,
  misfitOf,
  type Resources,
  roomFor,
  runsCuda,
} from "./task/resources.ts";
export { matchesGlob, type Selection, selectedPath } from "./task/selection.ts";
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
export { GPU_MEMORY_ERROR, MAX_PER_GPU, obstacleToSharing } from "./task/shared-gpu.ts";
export { balanceShares } from "./task/shares.ts";
export { SBATCH_COMMAND, usesSlurm } from "./task/slurm.ts";
export {
  decodeSpec,
  type Envelope,
  encodeSpec,
  envelopeOf,
  fewestOf,
  graceOf,
  handOverSeconds,
  INHERITED_FOLDER,
  isInherited,
  leaseInputBytes,
  leaseSeconds,
  MAX_GRACE_SECONDS,
  MAX_INHERITED_TREES,
  MAX_KEEP_SECONDS,
  MAX_LONG_GRACE_SECONDS,
  MAX_RUN_SECONDS,
  MAX_SPEC_BYTES,
  MIN_HANG_SECONDS,
  RESERVED_ENV,
  type RunInput,
  saveLimitOf,
  savingSeconds,
  specDigest,
  standbySecondsOf,
  type TaskSpec,
  taskSpecSchema,
} from "./task/spec.ts";
export { LARGE_FILE_BYTES, lastWriteOf, stateFilesOf } from "./task/state-files.ts";
export { formatStopSignal, parseStopSignal } from "./task/stop-signal.ts";
export { templates } from "./task/templates.ts";
export { slugify } from "./task-file/name.ts";
export { taskFileProblemsOf } from "./task-file/problem.ts";
export { parseTaskFile, taskDocumentOf, withLine } from "./task-file/read.ts";
export {
  fileOfRole,
  hasOwnImage,
  mapRoles,
  type Role,
  roleProblemsOf,
  seatsOf,
  withDuration,
} from "./task-file/roles.ts";
export {
  environmentOf,
  isListOfLines,
  isVariableName,
  MAX_TASK_FILE_BYTES,
  type TaskFile,
  taskFileSchema,
  tooLargeError,
} from "./task-file/task-file.ts";
export { toleratedAbsenceSeconds } from "./wire/absence.ts";
export { type Alert, joinAlerts } from "./wire/alerts.ts";
export {
  BUCKET_SLOTS,
  type BucketGrant,
  bucketBytesOf,
  MANIFEST_SLOTS,
  MAX_BUCKET_SLOTS,
  MAX_MANIFEST_PARTS,
  MAX_PACK_BYTES,
  type Manifest,
  manifestSchema,
  NO_COPY,
  slotsFor,
} from "./wire/bucket.ts";
export {
  ask,
  callGet,
  callLogs,
  callPut,
  checkRequest,
  decodeAnswer,
  decodeRequest,
  encodeAnswer,
  encodeFailure,
  encodeRequest,
  MAX_LOG_FRAME_BYTES,
} from "./wire/channel-calls.ts";
export { channelName, peerExchangeName } from "./wire/channel-names.ts";
export {
  type AnswerOf,
  type ChannelKind,
  channels,
  MAX_ALIVE,
  MAX_ASKED_CHUNKS,
  MAX_HEADER_BYTES,
  MAX_INLINE_SPEC_BYTES,
  MAX_SECRETS,
  PREPARED_SECONDS,
  type RequestOf,
  requestBytesOf,
} from "./wire/channels.ts";
export { type DirectoryNode, dialAddress, type PeerDirectory } from "./wire/directory.ts";
export { endedBecause, type KnownEndReason, type KnownStopper } from "./wire/end-reasons.ts";
export { encodeFrame, FramedStream, YAMUX_OPTIONS } from "./wire/framed-stream.ts";
export { keepGossiping } from "./wire/gossip-streams.ts";
export {
  describeThrottling,
  type GpuThrottling,
  gpuLimitsSchema,
  MAX_THROTTLING_REPORTS,
  throttlingOf,
} from "./wire/gpu-throttling.ts";
export type { Heartbeat } from "./wire/heartbeat.ts";
export {
  decodeHeartbeat,
  encodeHeartbeat,
  HEARTBEAT_INTERVAL_MS,
  heartbeatIntervalMs,
  heartbeatProblem,
  heartbeatTopic,
  MAX_HEARTBEAT_BYTES,
  MAX_HEARTBEAT_SKEW_MS,
  PRESENCE_TIMEOUT_MS,
} from "./wire/heartbeat.ts";
export type { Presence } from "./wire/heartbeat-book.ts";
export { HeartbeatBook, MIN_HEARTBEAT_GAP_MS } from "./wire/heartbeat-book.ts";
export { MAX_ASKED_HEARTBEATS } from "./wire/heartbeats-channel.ts";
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
export {
  type Descent,
  fittedLineage,
  hasStamp,
  joinLineages,
  type Lineage,
  lineageOf,
  newestSaves,
  replicaOfVolume,
  stampOf,
} from "./wire/lineage.ts";
export { linkSigner, linkTypedData } from "./wire/link.ts";
export { livenessOptions } from "./wire/liveness.ts";
export { MAX_PAUSE_SECONDS, MAX_PULLED_CHUNKS, MAX_SAVING_PARTS } from "./wire/long-runs.ts";
export { FREE_RELAY_BYTES, rtcConfigurationOf } from "./wire/nat.ts";
export type { NodeHealth } from "./wire/node-health.ts";
export { addressOfPublicKey, compressedPublicKey, registryPublicKey } from "./wire/node-key.ts";
export { openChannel } from "./wire/open-channel.ts";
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
export { directHost, type PartServerWay } from "./wire/part-server.ts";
export { PROTOCOL } from "./wire/protocol-number.ts";
export {
  type GpuUse,
  MAX_TICKETS,
  type QueuedRun,
  type RunningLease,
  TICKET_SILENCE_SECONDS,
  type TicketGroup,
  UNKNOWN_TIME,
} from "./wire/queue.ts";
export { isPassing, type RefusalReason, refusalMessage, refusalWords } from "./wire/refusals.ts";
export {
  type AttemptSteps,
  type AttemptTime,
  type BundleInfo,
  type EndReason,
  FROM_SCRATCH_FRACTION,
  isAbsent,
  isStepOverdue,
  type JobRef,
  jobRefOf,
  type LeaseRef,
  MAX_ATTEMPT_TIMES,
  MAX_WITNESSES,
  type Reached,
  type Refusal,
  type RunPhase,
  type RunStatus,
  runPhases,
  type SnapshotInfo,
  type SnapshotKind,
  type WorkerState,
} from "./wire/run-status.ts";
export type { PathFinding } from "./wire/shared-paths.ts";
export type { SiteLink } from "./wire/sites.ts";
export {
  endpointSchema,
  type LinksOffer,
  type Measured,
  type Member,
  ranksOfSite,
  siteOf,
  workersOfSite,
} from "./wire/sites.ts";
export {
  describeSnapshot,
  hasSkippedCheckpoint,
  isBeforeDivergence,
  isFallbackBetter,
  overdueWarning,
  restartOutputOf,
} from "./wire/snapshots.ts";
export {
  describeRanks,
  groupPlaces,
  MAX_PLACES,
  type Place,
  rankPlaceSchema,
  type Standstill,
  standstillTimesSchema,
  type ThreadStack,
  type WorkerStacks,
  workerStacksSchema,
} from "./wire/stacks.ts";
export { stopLibp2p } from "./wire/stop-libp2p.ts";
export { USAGE_GAP_SECONDS, type Usage, type UsageSample, withStats } from "./wire/usage.ts";
export {
  mismatchedProtocolOf,
  newerThanThis,
  protocolMismatch,
  whoMustUpgrade,
} from "./wire/version-errors.ts";
export {
  cacheBytesOf,
  ENVIRONMENT_CACHE,
  type KeptSave,
  type KeptVolume,
  MAX_MERGED_KEYS,
  MAX_REUSED,
  PROJECT_CACHES,
  type VolumeKey,
} from "./wire/volumes.ts";
export { withWholeWrites } from "./wire/whole-writes.ts";
export {
  type SessionStream,
  sessionFrame,
  sessionStreams,
  type TerminalSize,
  WorkerSession,
} from "./wire/worker-session.ts";
export { busyCpus, type WorkerStats, workerStatsSchema } from "./wire/worker-stats.ts";

export type { Address, Hex } from "viem";
export { creditsAbi } from "./abi/credits.ts";
export { demoDollarAbi } from "./abi/demoDollar.ts";
export { nodeRegistryAbi } from "./abi/nodeRegistry.ts";
export { paymentEscrowAbi } from "./abi/paymentEscrow.ts";
export { taskRegistryAbi } from "./abi/taskRegistry.ts";
export { toJson } from "./base/canonical-json.ts";
/** @internal */
export { type CsvCell, toCsv } from "./base/csv.ts";
export { type Digest, digestOf } from "./base/digest.ts";
export { catalogue, type ErrorCode, type ErrorEntry } from "./base/error-catalogue.ts";
export { DekuperError, type ErrorDetails, isDekuperError } from "./base/errors.ts";
export {
  formatAmount,
  formatBytes,
  formatSeconds,
  MAX_WORKERS,
  parseAmount,
  parseBytes,
  parseMiB,
  parseSeconds,
} from "./base/units.ts";
/** @internal */
export { isOpenAllowance } from "./chain/allowance.ts";
/** @internal */
export {
  type Deployment,
  deploymentSchema,
  LOCAL_CHAIN_IDS,
  type Network,
  networkSchema,
} from "./chain/deployment.ts";
export type { Extension } from "./chain/extension.ts";
export { formatCost, formatMoney, type Token } from "./chain/format-money.ts";
/** @internal */
export { LogRange } from "./chain/log-range.ts";
export { costOf, type Rates, rateOf, TOKEN_DECIMALS } from "./chain/money.ts";
export { decodeNodeOffer, type NodeOffer } from "./chain/offer.ts";
export {
  HAND_OVER_SECONDS,
  KEPT_FETCHED_SECONDS,
  KEPT_SECONDS,
  MAX_LEASES,
  MIN_SECONDS,
  type Order,
  PREPAID_SECONDS,
  taskIdOf,
} from "./chain/order.ts";
/** @internal */
export { ownRpcUrls } from "./chain/own-rpcs.ts";
export { lowestRateOf, type PricedMachine, workerRateOn } from "./chain/price.ts";
export type { Quote } from "./chain/quote.ts";
/** @internal */
export { readNumbers } from "./chain/read-many.ts";
export {
  isKnownOutcome,
  type KnownOutcome,
  type Outcome,
  outcomes,
  type ResultStatement,
  resultDigest,
  resultSigner,
  resultTypedData,
} from "./chain/result.ts";
/** @internal */
export { rpcFaultOf, rpcWordsOf } from "./chain/rpc-faults.ts";
/** @internal */
export { rpcTransport } from "./chain/rpc-transport.ts";
export type { SigningDomain } from "./chain/typed-data.ts";
/** @internal */
export { voucherOf } from "./released/vouchers.ts";
export type { SourceFile, SourceFolder } from "./sealed/seal-tree.ts";
export { findCurves } from "./task/curves/libraries.ts";
export { destinationSets } from "./task/destinations.ts";
export { type GpuWish, parseGpu } from "./task/gpu.ts";
export { type ImageReference, parseImage, type RegistryLogin } from "./task/image.ts";
export { METRICS_FILE, type MetricPoint, readMetrics } from "./task/metrics.ts";
export type { RemoteInput } from "./task/remote-inputs.ts";
export { type Isolation, isolationClasses, type Machine, type Resources } from "./task/resources.ts";
export { type Envelope, envelopeOf, type RunInput, specDigest, type TaskSpec } from "./task/spec.ts";
export { type Template, type TemplateName, templateNames, templates } from "./task/templates.ts";
export { parseTaskFile } from "./task-file/read.ts";
export { type TaskFile, taskFileJsonSchema, taskFileSchema } from "./task-file/task-file.ts";
export type { AnswerOf, ChannelKind, RequestOf } from "./wire/channels.ts";
export { FEATURES, type Feature, featureWords, missingFeatures } from "./wire/features.ts";
export type { Heartbeat } from "./wire/heartbeat.ts";
export type { Presence } from "./wire/heartbeat-book.ts";
export { refusalWords } from "./wire/refusals.ts";
export {
  type BundleInfo,
  type EndReason,
  type LeaseRef,
  type Refusal,
  type RunPhase,
  type RunStatus,
  runPhases,
  type WorkerState,
  workerStates,
} from "./wire/run-status.ts";
export type { SiteLink } from "./wire/sites.ts";
export { type SessionPiece, type TerminalSize, WorkerSession } from "./wire/worker-session.ts";
export { busyCpus, type WorkerStats } from "./wire/worker-stats.ts";

// Internal: these serve Dekuper's own packages. Released names stay, but new programs should not use them.

/** @internal */
export { canonicalJson, parseJson, tryParseJson } from "./base/canonical-json.ts";
/** @internal */
export { address as addressSchema } from "./base/codecs.ts";
/** @internal */
export { saltedDigest } from "./base/digest.ts";
/** @internal */
export { inParallel } from "./base/in-parallel.ts";
/** @internal */
export { AMOUNT, formatMiB, parseProviders, parseVCpus, parseWorkers, unreadable } from "./base/units.ts";
/** @internal */
export { type ExtensionTerms, extensionTypedData, signedExtension } from "./chain/extension.ts";
/** @internal */
export { formatNumber } from "./chain/format-money.ts";
/** @internal */
export { gasLimitOf } from "./chain/gas.ts";
/** @internal */
export { worth } from "./chain/money.ts";
/** @internal */
export { encodeNodeOffer, MAX_OFFER_BYTES, MAX_RELAYS, nodeOfferSchema } from "./chain/offer.ts";
/** @internal */
export { CLAIM_SECONDS, hideName, orderSchema, showName } from "./chain/order.ts";
/** @internal */
export {
  QUOTE_SECONDS,
  type QuoteTerms,
  quoteSchema,
  quoteSigner,
  quoteTypedData,
  signedQuote,
} from "./chain/quote.ts";
/** @internal */
export { resultStatementSchema } from "./chain/result.ts";
/** @internal */
export { readRevision } from "./chain/revision.ts";
/** @internal */
export { domainOf } from "./chain/typed-data.ts";
/** @internal */
export { listBytesOf, MANY_ENTRIES, MAX_TREE_ENTRIES, MAX_TREE_PATH_BYTES } from "./sealed/limits.ts";
/** @internal */
export { parseLongJson } from "./sealed/long-json.ts";
/** @internal */
export { newPartMemory, PartMemory, type SharedBytes } from "./sealed/part-memory.ts";
/** @internal */
export { byPath, MAX_PATH_BYTES, pathProblem, staysInside, utf8Length } from "./sealed/path.ts";
/** @internal */
export {
  FolderTree,
  inputChanged,
  type PartNames,
  type Piece,
  partOf,
  type SealedTree,
  type SealPieces,
  sealAll,
  sealerOf,
  sealIndex,
  sealTree,
  type TreeOptions,
  type TreePart,
  type UnnamedPart,
} from "./sealed/seal-tree.ts";
/** @internal */
export {
  MAX_PART_BYTES,
  MAX_SEALED_BYTES,
  requireName,
  type SealedPart,
  sealedSalt,
  sealedSize,
  TaskKey,
} from "./sealed/task-key.ts";
/** @internal */
export {
  type Bundle,
  encoded,
  joined,
  loadingSeconds,
  openBundle,
  openIndex,
  openRoot,
  partsOf,
  type ReadPart,
  sealBundle,
  skipReasons,
  type TreeFile,
  type TreeIndex,
  type TreeRoot,
} from "./sealed/tree.ts";
/** @internal */
export { curveNamed, isCurveFile } from "./task/curves/libraries.ts";
/** @internal */
export {
  closedTo,
  DESTINATIONS,
  destinationSchema,
  destinationsSchema,
  LOCAL_MARKET,
  MAX_DESTINATIONS,
  namesOf,
} from "./task/destinations.ts";
/** @internal */
export { type GpuKind, gpuModelOf, isGpuWanted } from "./task/gpu.ts";
/** @internal */
/** @internal */
export { isImageByDigest, parseTag } from "./task/image.ts";
/** @internal */
export {
  destinationsOf,
  type InputLinks,
  inputLinksSchema,
  isRemote,
  linkTo,
  MAX_LINK_BYTES,
  needsLinks,
  needsToken,
  privateBytesOf,
  remoteInputsSchema,
  type WantedLinks,
  wantedLinksSchema,
} from "./task/remote-inputs.ts";
/** @internal */
export { rerunProblem } from "./task/rerun.ts";
/** @internal */
export {
  type Misfit,
  machineSchema,
  misfitOf,
  resourcesSchema,
  roomFor,
  runsCuda,
} from "./task/resources.ts";
/** @internal */
export { type Selection, selectedPath } from "./task/selection.ts";
/** @internal */
export {
  decodeSpec,
  encodeSpec,
  envelopeSchema,
  fewestOf,
  graceOf,
  handOverSeconds,
  leaseInputBytes,
  leaseSeconds,
  MAX_GRACE_SECONDS,
  MAX_KEEP_SECONDS,
  MAX_RUN_SECONDS,
  MAX_SPEC_BYTES,
  RESERVED_ENV,
  savingSeconds,
  taskSpecSchema,
} from "./task/spec.ts";
/** @internal */
/** @internal */
export { taskDocumentOf, withLine } from "./task-file/read.ts";
/** @internal */
export {
  environmentOf,
  isListOfLines,
  isVariableName,
  MAX_TASK_FILE_BYTES,
  tooLargeError,
} from "./task-file/task-file.ts";
/** @internal */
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
/** @internal */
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
/** @internal */
export { channelName, channelNames, whoMustUpgrade } from "./wire/channel-names.ts";
/** @internal */
export {
  channels,
  MAX_ALIVE,
  MAX_HEADER_BYTES,
  MAX_SECRETS,
  PREPARED_SECONDS,
  requestBytesOf,
} from "./wire/channels.ts";
/** @internal */
export { type DirectoryNode, dialAddress, type PeerDirectory } from "./wire/directory.ts";
/** @internal */
export { isNewerRelease, lacksFeatures, newerThanThis, nodeTooOld } from "./wire/features.ts";
/** @internal */
export { type ByteStream, encodeFrame, FramedStream, YAMUX_OPTIONS } from "./wire/framed-stream.ts";
/** @internal */
export { keepGossiping } from "./wire/gossip-streams.ts";
/** @internal */
export {
  decodeHeartbeat,
  encodeHeartbeat,
  encodePacedHeartbeat,
  HEARTBEAT_INTERVAL_MS,
  type HeartbeatTopics,
  heartbeatIntervalMs,
  heartbeatProblem,
  heartbeatTopic,
  heartbeatTopics,
  MAX_HEARTBEAT_BYTES,
  MAX_HEARTBEAT_SKEW_MS,
  PRESENCE_TIMEOUT_MS,
} from "./wire/heartbeat.ts";
/** @internal */
export {
  HeartbeatBook,
  type HeartbeatVerdict,
  MIN_HEARTBEAT_GAP_MS,
  presentIn,
} from "./wire/heartbeat-book.ts";
/** @internal */
export { MAX_ASKED_HEARTBEATS } from "./wire/heartbeats-channel.ts";
/** @internal */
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
/** @internal */
export { linkSigner, linkTypedData } from "./wire/link.ts";
/** @internal */
export { MAX_PAUSE_SECONDS, MAX_SAVING_PARTS } from "./wire/long-runs.ts";
/** @internal */
export { FREE_RELAY_BYTES, rtcConfigurationOf } from "./wire/nat.ts";
/** @internal */
export { addressOfPublicKey, compressedPublicKey, registryPublicKey } from "./wire/node-key.ts";
/** @internal */
export { directHost, PART_SERVER_TLS, type PartServerWay, partServerTls } from "./wire/part-server.ts";
/** @internal */
export { isPassing } from "./wire/refusals.ts";
/** @internal */
export {
  type AttemptSteps,
  type AttemptTime,
  isAbsent,
  MAX_ATTEMPT_TIMES,
  MAX_WITNESSES,
  type Reached,
} from "./wire/run-status.ts";
/** @internal */
export {
  doorSchema,
  endpointSchema,
  type LinksOffer,
  linksOfferSchema,
  type Measured,
  type Member,
  measuredSchema,
  memberSchema,
  ranksOfSite,
  siteLinkSchema,
  siteOf,
  workersOfSite,
} from "./wire/sites.ts";
/** @internal */
export { stopLibp2p } from "./wire/stop-libp2p.ts";
/** @internal */
export {
  CACHES,
  cacheBytesOf,
  type KeptSave,
  type KeptVolume,
  MAX_MERGED_KEYS,
  MAX_REUSED,
  type VolumeKey,
} from "./wire/volumes.ts";
/** @internal */
export { type SessionStream, sessionFrame, sessionStreams } from "./wire/worker-session.ts";
/** @internal */
export { workerStatsSchema } from "./wire/worker-stats.ts";

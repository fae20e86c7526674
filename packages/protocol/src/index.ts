export type { Address, Hex } from "viem";
export { demoDollarAbi } from "./abi/demoDollar.ts";
export { nodeRegistryAbi } from "./abi/nodeRegistry.ts";
export { paymentEscrowAbi } from "./abi/paymentEscrow.ts";
export { taskRegistryAbi } from "./abi/taskRegistry.ts";
export { toJson } from "./canonical-json.ts";
export {
  type AnswerOf,
  type BundleInfo,
  type ChannelKind,
  type EndReason,
  type LeaseRef,
  type Refusal,
  type RequestOf,
  type RunPhase,
  type RunStatus,
  runPhases,
  type WorkerState,
  workerStates,
} from "./channels.ts";
export { type Deployment, deploymentSchema, type Network, networkSchema } from "./deployment.ts";
export { destinationSets } from "./destinations.ts";
export { type Digest, digestOf } from "./digest.ts";
export { catalogue, type ErrorCode, type ErrorEntry } from "./error-catalogue.ts";
export { DekuperError, type ErrorDetails, isDekuperError } from "./errors.ts";
export { FEATURES, type Feature, featureWords, missingFeatures } from "./features.ts";
export { formatCost, formatMoney, type Token } from "./format-money.ts";
export { type GpuWish, parseGpu } from "./gpu.ts";
export type { Heartbeat } from "./heartbeat.ts";
export type { Presence } from "./heartbeat-book.ts";
export { type ImageReference, parseImage, type RegistryLogin } from "./image.ts";
export { METRICS_FILE, type MetricPoint, readMetrics } from "./metrics.ts";
export { costOf, type Rates, rateOf, TOKEN_DECIMALS } from "./money.ts";
export { decodeNodeOffer, type NodeOffer } from "./offer.ts";
export {
  HAND_OVER_SECONDS,
  KEPT_FETCHED_SECONDS,
  KEPT_SECONDS,
  MAX_LEASES,
  MIN_SECONDS,
  type Order,
  PREPAID_SECONDS,
  taskIdOf,
} from "./order.ts";
export type { Quote } from "./quote.ts";
export { refusalWords } from "./refusals.ts";
export type { RemoteInput } from "./remote-inputs.ts";
export { type Isolation, isolationClasses, type Machine, type Resources } from "./resources.ts";
export {
  isKnownOutcome,
  type KnownOutcome,
  type Outcome,
  outcomes,
  type ResultStatement,
  resultDigest,
  resultSigner,
  resultTypedData,
} from "./result.ts";
export type { SourceFile, SourceFolder } from "./seal-tree.ts";
export type { SiteLink } from "./sites.ts";
export { type Envelope, envelopeOf, type RunInput, specDigest, type TaskSpec } from "./spec.ts";
export { parseTaskFile } from "./task-file/read.ts";
export { type TaskFile, taskFileJsonSchema, taskFileSchema } from "./task-file.ts";
export { type Template, type TemplateName, templateNames, templates } from "./templates.ts";
export type { SigningDomain } from "./typed-data.ts";
export {
  formatAmount,
  formatBytes,
  formatSeconds,
  MAX_WORKERS,
  parseAmount,
  parseBytes,
  parseMiB,
  parseSeconds,
} from "./units.ts";
export { type SessionPiece, type TerminalSize, WorkerSession } from "./worker-session.ts";
export { busyCpus, type WorkerStats } from "./worker-stats.ts";

// Internal: these serve Dekuper's own packages. Released names stay, but new programs should not use them.

/** @internal */
export { canonicalJson, parseJson, tryParseJson } from "./canonical-json.ts";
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
} from "./channel-calls.ts";
/** @internal */
export { channelName, channelNames, whoMustUpgrade } from "./channel-names.ts";
/** @internal */
export {
  channels,
  isAbsent,
  MAX_HEADER_BYTES,
  MAX_SECRETS,
  PREPARED_SECONDS,
  requestBytesOf,
} from "./channels.ts";
/** @internal */
export { address as addressSchema } from "./codecs.ts";
/** @internal */
export {
  closedTo,
  DESTINATIONS,
  destinationSchema,
  destinationsSchema,
  MAX_DESTINATIONS,
  namesOf,
} from "./destinations.ts";
/** @internal */
export { saltedDigest } from "./digest.ts";
/** @internal */
export { type DirectoryNode, dialAddress, type PeerDirectory } from "./directory.ts";
/** @internal */
export { isNewerRelease, lacksFeatures, newerThanThis, nodeTooOld } from "./features.ts";
/** @internal */
export { formatNumber } from "./format-money.ts";
/** @internal */
export { type ByteStream, encodeFrame, FramedStream, YAMUX_OPTIONS } from "./framed-stream.ts";
/** @internal */
export { keepGossiping } from "./gossip-streams.ts";
/** @internal */
export { type GpuKind, gpuModelOf, isGpuWanted } from "./gpu.ts";
/** @internal */
export {
  decodeHeartbeat,
  encodeHeartbeat,
  HEARTBEAT_INTERVAL_MS,
  heartbeatProblem,
  heartbeatTopic,
  MAX_HEARTBEAT_BYTES,
  MAX_HEARTBEAT_SKEW_MS,
  PRESENCE_TIMEOUT_MS,
} from "./heartbeat.ts";
/** @internal */
export { HeartbeatBook, type HeartbeatVerdict, MIN_HEARTBEAT_GAP_MS } from "./heartbeat-book.ts";
/** @internal */
export { isImageByDigest } from "./image.ts";
/** @internal */
export { inParallel } from "./in-parallel.ts";
/** @internal */
export { linkSigner, linkTypedData } from "./link.ts";
/** @internal */
export { worth } from "./money.ts";
/** @internal */
export { addressOfPublicKey, compressedPublicKey, registryPublicKey } from "./node-key.ts";
/** @internal */
export { encodeNodeOffer, MAX_OFFER_BYTES, nodeOfferSchema } from "./offer.ts";
/** @internal */
export { CLAIM_SECONDS, hideName, orderSchema, showName } from "./order.ts";
/** @internal */
export { newPartMemory, PartMemory, type SharedBytes } from "./part-memory.ts";
/** @internal */
export { directHost, PART_SERVER_TLS, type PartServerWay, partServerTls } from "./part-server.ts";
/** @internal */
export { MAX_PATH_BYTES, pathProblem, staysInside } from "./path.ts";
/** @internal */
export {
  QUOTE_SECONDS,
  type QuoteTerms,
  quoteSchema,
  quoteSigner,
  quoteTypedData,
  signedQuote,
} from "./quote.ts";
/** @internal */
export { isPassing } from "./refusals.ts";
/** @internal */
export {
  destinationsOf,
  type InputLinks,
  inputLinksSchema,
  isRemote,
  MAX_LINK_BYTES,
  needsLinks,
  needsToken,
  privateBytesOf,
  remoteInputsSchema,
  type WantedLinks,
  wantedLinksSchema,
} from "./remote-inputs.ts";
/** @internal */
export { type Misfit, machineSchema, misfitOf, resourcesSchema, roomFor } from "./resources.ts";
/** @internal */
export { resultStatementSchema } from "./result.ts";
/** @internal */
export {
  FolderTree,
  inputChanged,
  type Piece,
  partOf,
  type SealedTree,
  type SealPieces,
  sealAll,
  sealerOf,
  sealIndex,
  sealTree,
  type TreePart,
  type UnnamedPart,
} from "./seal-tree.ts";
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
} from "./sites.ts";
/** @internal */
export {
  decodeSpec,
  encodeSpec,
  envelopeSchema,
  fewestOf,
  leaseSeconds,
  MAX_GRACE_SECONDS,
  MAX_RUN_SECONDS,
  MAX_SPEC_BYTES,
  RESERVED_ENV,
  taskSpecSchema,
} from "./spec.ts";
/** @internal */
export { stopLibp2p } from "./stop-libp2p.ts";
/** @internal */
export { withLine } from "./task-file/read.ts";
/** @internal */
export {
  environmentOf,
  isListOfLines,
  isVariableName,
  MAX_TASK_FILE_BYTES,
  tooLargeError,
} from "./task-file.ts";
/** @internal */
export {
  MAX_PART_BYTES,
  MAX_SEALED_BYTES,
  requireName,
  type SealedPart,
  sealedSalt,
  sealedSize,
  TaskKey,
} from "./task-key.ts";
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
} from "./tree.ts";
/** @internal */
export { domainOf } from "./typed-data.ts";
/** @internal */
export { AMOUNT, formatMiB, parseProviders, parseVCpus, parseWorkers, unreadable } from "./units.ts";
/** @internal */
export { type SessionStream, sessionFrame, sessionStreams } from "./worker-session.ts";
/** @internal */
export { workerStatsSchema } from "./worker-stats.ts";

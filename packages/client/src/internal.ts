/** `@dekuper/client/internal`: what Dekuper's own packages need. Any release may change it. */

export { ALLOWANCE_NAME, type Allowance, activeOrdersOf, isManagedName } from "./account/allowance.ts";
export { isMarkedClosed } from "./account/allowance-ledgers.ts";
export { closedAllowanceError } from "./account/allowance-return.ts";
export { readKeyFile, writeKeyFile } from "./account/key-file.ts";
export { type MovedBalance, moveBalance, sendAllCoin } from "./account/move-balance.ts";
export {
  type AccountStatement,
  type AccountStatementLine,
  allowanceLabelsOf,
  withOwnTransfers,
} from "./account/own-transfers.ts";
export { isKeyInUse, markReplaced } from "./account/replaced-key.ts";
export {
  isAccountUsed,
  rotateKey,
  type SignaturePurpose,
  type SignInContext,
  type SignInResult,
  signIn,
} from "./account/sign-in.ts";
export { isKeyOfEmptySignature } from "./account/signature-key.ts";
export { describeStatementLine, statementCsv } from "./account/statement-text.ts";
export { systemClock } from "./base/clock.ts";
export { poll } from "./base/polling.ts";
export { shellQuoted } from "./base/shell-syntax.ts";
export type { AccountInfo, Funds, TokenInfo } from "./chain/account.ts";
export {
  describeShortfall,
  readCommitments,
  type Shortfall,
  shortfallOf,
  shortfallOfRunning,
  unfundedCostOf,
} from "./chain/balance.ts";
export {
  DEFAULT_ENDORSEMENT_SECONDS,
  type Endorsement,
  type EndorsementPage,
  type EndorsementStatus,
  type Endorsements,
  endorserName,
  expiresSoon,
  MAX_ENDORSEMENT_SECONDS,
  MAX_NOTE_BYTES,
  requireEndorsementTerms,
} from "./chain/endorsements.ts";
export { chainError, walletError } from "./chain/errors.ts";
export { type Activity, type Payment, readActivity } from "./chain/explorer/activity.ts";
export { type Bill, billsOf, taskCostOf } from "./chain/explorer/bill.ts";
export type { Coverage, Paged } from "./chain/explorer/log-pages.ts";
export {
  describeBill,
  describeMissingHistory,
  describeMissingSteps,
  describePeriod,
  describeStep,
  describeTaskState,
  describeTrackRecord,
  formatFee,
  type TaskStateLabel,
  TRACK_RECORD_CAVEAT,
} from "./chain/explorer/messages.ts";
export { type SearchMatch, searchMarket } from "./chain/explorer/search.ts";
export { type MarketFee, type PublicTask, readMarketFee, readPublicTasks } from "./chain/explorer/state.ts";
export { foldSteps, readTimeline, type TaskStep, timelineOf } from "./chain/explorer/timeline.ts";
export { readTrackRecords, type TrackRecord } from "./chain/explorer/track-record.ts";
export type { MarketFacts } from "./chain/inspect.ts";
export { readMemberNames } from "./chain/lab-names.ts";
export type { LogStore, ScanOptions } from "./chain/log-cache.ts";
export { createMarket, type Market } from "./chain/market.ts";
export {
  chainOf,
  type MarketWallet,
  parseNetwork,
  publicClientOf,
  transportOf,
  walletClientOf,
} from "./chain/network-client.ts";
export { readNodeOwners, readNodes } from "./chain/node-owners.ts";
export { DISPLAY_SAMPLE, type MarketNode } from "./chain/nodes.ts";
export {
  AS_STEP,
  describeAlreadyPaid,
  describePayment,
  PAYMENT_FORMAT,
  type PaymentStore,
  type SentPayment,
  type StoredPayment,
} from "./chain/payments.ts";
export { findReceipt } from "./chain/pending.ts";
export { receiverProblem, requireReceiver } from "./chain/receiver.ts";
export { costSoFarOf, type RunSummary } from "./chain/runs.ts";
export { senderOf, sendTransfer } from "./chain/send.ts";
export type { PaymentLine, Period, Statement, StatementLine } from "./chain/statement.ts";
export { TrustSource } from "./chain/trust-source.ts";
export {
  checkWalletRequest,
  describeWalletOutcome,
  type WalletOutcome,
  type WalletRequest,
  type WalletTracker,
} from "./chain/wallet-request.ts";
export type { CheckpointStore, StoredCheckpoint } from "./data/checkpoint.ts";
export type { DownloadSummary } from "./data/download.ts";
export { type FetchedRun, fetchRun } from "./data/fetch-result.ts";
export { fetchSpec } from "./data/fetch-spec.ts";
export { deletionTimeOf, finalCheckpointOf } from "./data/final-checkpoint.ts";
export { extractReceipt, type FileSelection, WHOLE_OUTPUT } from "./data/receipt/compare.ts";
export { decodeReceipt, encodeReceipt } from "./data/receipt/in-toto.ts";
export { type Receipt, signedEntries } from "./data/receipt/receipt.ts";
export { isResultArchive, selectArchive, selectFolder } from "./data/receipt/selection.ts";
export {
  CHAIN_RECORD_MESSAGES,
  describeLooseFiles,
  describeSignedOutcome,
  describeSignedShare,
  describeUnchecked,
  missingReceiptError,
  RECEIPT_DISCLAIMER,
  type Verdict,
  verdictOf,
} from "./data/receipt/verdict.ts";
export {
  type BilledLease,
  chainRecordOf,
  type Verification,
  type VerifiedResult,
  verifyFiles,
} from "./data/receipt/verify.ts";
export {
  type ByteSink,
  logPath,
  type MemorySink,
  memorySink,
  OUTPUT_PREFIX,
  RECEIPT_PATH,
  type ResultFile,
  type ResultSink,
} from "./data/sink.ts";
export { describeConflict } from "./data/volumes/conflicts.ts";
export { listVolumes, removeVolumes, type Volume } from "./data/volumes/list.ts";
export { type FoundOffers, findOffers } from "./lease/order/find.ts";
export { affordableSeconds, priceAt, totalRateOf } from "./lease/order/limits.ts";
export { gpuLabelOf, gpusOfOffers, lookUpGpus } from "./lease/order/offered-gpus.ts";
export { loadPickedTask, loginsOf } from "./lease/order/picked-task.ts";
export { describePassedOver } from "./lease/order/ranking.ts";
export type { StartProgress } from "./lease/order/start-options.ts";
export { stopRun } from "./lease/order/stop.ts";
export type { FetchedCheckpoint } from "./lease/resume/fetch-checkpoint.ts";
export { fetchCheckpoint } from "./lease/resume/fetch-checkpoint.ts";
export { fetchEarlier, fetchFilesAfterSnapshot } from "./lease/resume/fetch-earlier.ts";
export { fetchLastOutput } from "./lease/resume/fetch-last-output.ts";
export { formatPathList, type ResumeSummary } from "./lease/resume/resume-task.ts";
export { type LogEvent, MAX_FOLLOWED_LOGS } from "./lease/watch/logs.ts";
export { throttledGpuWarnings, UNUSED_GPU_WARNING, warningsOfSites } from "./lease/watch/warnings.ts";
export { watchRun } from "./lease/watch/watch.ts";
export {
  type AccessItem,
  describeAccess,
  escapeControls,
  formatAccess,
} from "./model/access.ts";
export {
  type Condition,
  describeCondition,
  describeConditionAge,
  publicCondition,
  remedyMessageOf,
} from "./model/conditions.ts";
export { describeCopy, estimateCopy } from "./model/copy-cost.ts";
export { describeEnd, describeMove, describeStop, endMessage } from "./model/end-messages.ts";
export { endKindOf, endRuleOf } from "./model/ends.ts";
export { describeExposure, type Exposure } from "./model/exposure.ts";
export { type FindingOptions, findingsError, openFindings, settleFindings } from "./model/findings.ts";
export { describeIncidents, type Incident } from "./model/incidents.ts";
export { describeInheritance } from "./model/inheritance.ts";
export type { InputSummary } from "./model/input-facts.ts";
export { newSpendingKey, type SpendingKey, spendingKeyOf, taskKeyOf } from "./model/keys.ts";
export { listPriceOf } from "./model/list-price.ts";
export type { FoundOffer, ProviderTrackRecord } from "./model/offer.ts";
export { checkedTrustOption, mergeProviderChoices, type ProviderChoice } from "./model/provider-choice.ts";
export { decodeRecord, encodeRecord, isUnreadableRecord, type RecordFormat } from "./model/record-format.ts";
export { describeRetirementLoss } from "./model/retirement.ts";
export {
  formatProviderNames,
  leaseAt,
  locateWorker,
  type NodeLeaseRef,
  type OrderedLease,
  type Run,
  type RunRef,
  totalWorkersOf,
} from "./model/run.ts";
export { sizedSpec } from "./model/sizing.ts";
export { describeSkippedFile, type SkippedEntry } from "./model/skipped-files.ts";
export { isEarlierSaveSuperseded } from "./model/steps.ts";
export { errorOf } from "./model/stored-error.ts";
export { decodeRun } from "./model/stored-run.ts";
export type { TaskWarning } from "./model/task-problems.ts";
export {
  describeVerdict,
  distrustError,
  judgeNode,
  NO_POLICY_WARNING,
  type NodeEndorsement,
  type TrustPolicy,
  type TrustVerdict,
  trustedNodesOf,
  trustPolicyOf,
} from "./model/trust.ts";
export {
  decodeUserTrust,
  EMPTY_USER_TRUST,
  editUserTrust,
  encodeUserTrust,
  type TrustEdit,
  type UserTrust,
} from "./model/user-trust.ts";
export { incompleteResultError, isSuccess, judgeEnd, resultExitCode } from "./model/verdict.ts";
export { mergeSiteStatuses } from "./model/whole-status.ts";
export type { AccountSigner } from "./run/account.ts";
export { findRunThatWrote } from "./run/after/earlier-files.ts";
export type { BackupStorage } from "./run/backup/storage.ts";
export type { ExtensionProposal } from "./run/extension.ts";
export { findPreviousWork, hasFailedToResume } from "./run/failed-resume.ts";
export { findRunByNameOrId } from "./run/find-run.ts";
export { costOfAttempts, type GroupMember, groupOf, isGroup, NameOfGroup } from "./run/groups/group.ts";
export type { PlannedTrial, SweepPlan } from "./run/groups/sweep-plan.ts";
export { recordedChoiceOf, rotationWarningsOf, withCurrentTrust } from "./run/health/current-trust.ts";
export { describeWorkAtRisk } from "./run/health/outside-copy.ts";
export type { Host } from "./run/host.ts";
export { bucketOf } from "./run/managed/bucket.ts";
export { unmanageableSettingOf } from "./run/managed/manageable.ts";
export type { ListedFile } from "./run/memory/copies.ts";
export { listingSink, MAX_COPY_BYTES, RunCopies } from "./run/memory/copies.ts";
export { filesInMemory } from "./run/memory/host.ts";
export type { IfRunningChoice, Namesake } from "./run/namesakes.ts";
export { readNote } from "./run/note.ts";
export { OUTCOME_LOG_FORMAT } from "./run/outcome-log.ts";
export { offlineOverviewOf } from "./run/overview.ts";
export { newRecord } from "./run/phase.ts";
export { otherProjectOf, preferProject } from "./run/projects.ts";
export { type PricedOffers, priceOffers } from "./run/proposal.ts";
export { diagnose } from "./run/read/advice.ts";
export { describeGoodput, type Goodput, goodputOf } from "./run/read/goodput.ts";
export { type LastError, lastErrorIn } from "./run/read/last-error.ts";
export type { LiveState } from "./run/read/live-state.ts";
export { changesOf } from "./run/read/live-state.ts";
export { type Shortage, shortageInLog } from "./run/read/log-causes.ts";
export { findMetrics, mayHoldMetrics, outputInMemory } from "./run/read/metrics.ts";
export { observationsOf, type RefusedHost } from "./run/read/observations.ts";
export { describePace, type Pace, paceOf } from "./run/read/pace.ts";
export { RunReader, requireNotSuperseded } from "./run/read/reader.ts";
export {
  describeChange,
  joinMetrics,
  mainMetricName,
  readTraining,
  type Training,
  type TrainingRun,
  trainingOf,
} from "./run/read/training.ts";
export { type RunRecord, stopRequestOf } from "./run/record.ts";
export { recordText } from "./run/record-format.ts";
export { belongsToProject, hasSavedWork } from "./run/saved-work.ts";
export { isConcealed } from "./run/secrets.ts";
export { type RunSpending, type Spending, spendingCsv, spendingOf } from "./run/spending.ts";
export { describeSparedFiles } from "./run/steps/finish.ts";
export {
  awaitsCollection,
  findResultsToCollect,
  findUnfetchedResults,
  type UnfetchedResult,
} from "./run/unfetched.ts";
export { recordVolumeRemoval } from "./run/volume-records.ts";
export { describeAwaited, describeExpectedCapacity, describeWait, isPreempted } from "./run/waiting.ts";
export { withoutInstaller, withRebuild } from "./task/command/installer.ts";
export { interpreterPrefixFor } from "./task/command/interpreter.ts";
export { SCRIPT_EXTENSION } from "./task/command/script-search.ts";
export { SLURM_EXTENSION } from "./task/command/slurm-detection.ts";
export { type CheckedData, checkData, type DataOptions } from "./task/dataset/check.ts";
export { exampleOf } from "./task/dataset/example.ts";
export { FILE_FORMATS, type FileFormat } from "./task/dataset/fields.ts";
export type { Seekable } from "./task/dataset/formats/lines.ts";
export { describeLanguage, isForeign } from "./task/dataset/language.ts";
export { describeBadRows, objectionTo } from "./task/dataset/objections.ts";
export type { DataSource } from "./task/dataset/parts.ts";
export { counted, excerpt, quotedList } from "./task/dataset/problems.ts";
export { hintFor, type Question } from "./task/dataset/questions.ts";
export { isTemplate } from "./task/dataset/template.ts";
export { credentialsOf, secretLabelsOf } from "./task/env/credentials.ts";
export {
  holdsWrittenSecret,
  nameOfSecretIn,
  replaceValues,
  secretsIn,
  withoutMaskingVariables,
} from "./task/env/inline-secrets.ts";
export { hasSecretName, isSecret, tokensIn } from "./task/env/is-secret.ts";
export { isKeyPath, LAB_BACKUP_MANIFEST } from "./task/inputs/key-files.ts";
export type { PickedEntry, PickedSelection } from "./task/inputs/picked-folder.ts";
export { createExclusionMatcher, folderOfFiles, selectFiles } from "./task/inputs/picked-folder.ts";
export { layOutPicked, pickedProject } from "./task/picked-inputs.ts";
export { describeCommand, describeSetup, sanitizeForDisplay, warningsOf } from "./task/preview.ts";
export { quotedArgument, splitAtArguments } from "./task/project/command-text.ts";
export type { TaskRequest } from "./task/project/infer-task.ts";
export {
  interactiveKindOf,
  NOTEBOOK_TASK,
  notebookPortOf,
  notebookTokenOf,
  SHELL_TASK,
} from "./task/project/interactive.ts";
export { type SetupAdditions, withSetupAdditions } from "./task/project/packages/additions.ts";
export { distributionOf, isStdlibModule, isWellKnownPackage } from "./task/project/packages/import-names.ts";
export { OUTSIDE_FOLDER, parseLocalRequirement } from "./task/project/packages/local-paths.ts";
export { findPackageRemedy, type PackageRemedy } from "./task/project/packages/remedies.ts";
export { inferSlurmTask } from "./task/project/slurm-task.ts";
export { gitIgnoredInputWarnings, resolveCommandPaths } from "./task/project/typed-paths.ts";
export { goalOf, rankTrials } from "./task/ranking.ts";
export { DEFAULT_MAX_TOKENS, exportTaskOf, predictTaskOf } from "./task/recipes/follow-up.ts";
export {
  describeAgreement,
  EXPORT_VERDICTS,
  type ExportReport,
  type ExportSample,
  exportUsageOf,
  exportWarningsOf,
  FOLLOW_UP_RESULT,
  type PredictReport,
  parseExportReport,
  parseExportSamples,
  parsePredictReport,
  predictWarningsOf,
  QUANTIZATIONS,
} from "./task/recipes/follow-up-report.ts";
export { planRecipe, type RecipePlan } from "./task/recipes/plan.ts";
export { type PredictionRows, writePredictionRows } from "./task/recipes/prediction-rows.ts";
export { changesSince, type RecipeTask, recipeTaskOf, renderRecipeTask } from "./task/recipes/recipe-task.ts";
export {
  PARAMETER_NAMES,
  type ParameterName,
  parametersOf,
  RECIPE_PARAMETERS,
  RECIPES,
  recipeFor,
} from "./task/recipes/recipes.ts";
export {
  describeDelivered,
  HEAD_VERDICTS,
  parseRecipeReport,
  parseRecipeSamples,
  RECIPE_RESULT,
  type RecipeReport,
  type RecipeSample,
  VERDICTS,
} from "./task/recipes/report.ts";
export {
  isClassifier,
  MAX_TUNED_FILE_BYTES,
  systemMessageIn,
  TUNED_FILES,
  type TunedRun,
  tunedRunOf,
} from "./task/recipes/tuned-run.ts";
export { usageOf } from "./task/recipes/usage.ts";
export { type Replica, replicasOf } from "./task/roles.ts";
export { ARRAY_INDEX_VARIABLE, type JobArray, sweepOfArray } from "./task/slurm/directives.ts";
export { usesHubLinks } from "./task/sources/hub-token.ts";
export { runInputsOf } from "./task/sources/run-inputs.ts";
export type { PreparedTask } from "./task/task.ts";
export { describeTrial, maskTrialValues, type TrialValues, taskOfTrial, trialsOf } from "./task/trials.ts";
export type { RunNotification } from "./task/webhook.ts";
export { type Board, type BoardGap, boardOf, readFreeGpus, readQueues } from "./transport/board.ts";
export { createConnections, type LogPiece, type PeerConnections } from "./transport/connections.ts";
export { type OwnerConsole, openOwnerConsole } from "./transport/owner-console.ts";
export { type NodeQueue, readQueue } from "./transport/read-queue.ts";
export { connectionsFor, trustOf } from "./transport/trust-gate.ts";

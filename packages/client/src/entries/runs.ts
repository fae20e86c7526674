export { formatPathList, type ResumeSummary } from "../lease/resume/resume-task.ts";
export { type LogEvent, MAX_FOLLOWED_LOGS } from "../lease/watch/logs.ts";
export { UNUSED_GPU_WARNING, warningsOfSites } from "../lease/watch/warnings.ts";
export {
  type Condition,
  describeCondition,
  describeConditionAge,
  publicCondition,
  remedyMessageOf,
} from "../model/conditions.ts";
export { describeCopy, estimateCopy } from "../model/copy-cost.ts";
export { describeEnd, describeMove, describeStop, endMessage } from "../model/end-messages.ts";
export { endKindOf, endRuleOf } from "../model/ends.ts";
export { describeIncidents, type Incident } from "../model/incidents.ts";
export { describeInheritance } from "../model/inheritance.ts";
export type { Provenance } from "../model/provenance.ts";
export { describeRetirementLoss } from "../model/retirement.ts";
export {
  formatProviderNames,
  leaseAt,
  locateWorker,
  type NodeLeaseRef,
  type OrderedLease,
  type Run,
  type RunRef,
  totalWorkersOf,
} from "../model/run.ts";
export { isEarlierSaveSuperseded } from "../model/steps.ts";
export { incompleteResultError, isSuccess, judgeEnd, resultExitCode } from "../model/verdict.ts";
export { mergeSiteStatuses } from "../model/whole-status.ts";
export {
  isAbandonedOrder,
  isUnattended,
  mayCostMore,
  needsSupervisor,
  runsToTakeUp,
} from "../run/attention.ts";
export { type DeletedMembers, deletedMembersOf } from "../run/deletion/deleted-members.ts";
export type { ExtensionProposal } from "../run/extension.ts";
export { findRunByNameOrId } from "../run/find-run.ts";
export { absentStatesOf, type GroupMember, groupOf, isGroup } from "../run/groups/group.ts";
export { describeNotStarted, mayStartMore, type NotStarted } from "../run/groups/not-started.ts";
export type { GroupSummary } from "../run/groups/summary.ts";
export type { PlannedTrial, SweepPlan } from "../run/groups/sweep-plan.ts";
export { describeWorkAtRisk } from "../run/health/outside-copy.ts";
export type { LocalRun } from "../run/local-run.ts";
export { activeNamesakesOf } from "../run/local-runs.ts";
export { unmanageableSettingOf } from "../run/managed/manageable.ts";
export type { IfRunningChoice, Namesake } from "../run/namesakes.ts";
export { answersToNameIn, otherProjectOf } from "../run/projects.ts";
export {
  type Difference,
  describeCommit,
  describeImage,
  describePackage,
  describePackageCounts,
  describeUploads,
  differencesOf,
  machineFactsOf,
  SECRET_VALUE,
} from "../run/provenance/describe.ts";
export { inputOfDownload } from "../run/provenance/written-task.ts";
export { belongsToProject } from "../run/saved-work.ts";
export { isConcealed } from "../run/secrets.ts";
export { describeExpectedCapacity, describeWait } from "../run/waiting.ts";

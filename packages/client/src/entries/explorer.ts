export { type Activity, type Payment, readActivity } from "../chain/explorer/activity.ts";
export { type Bill, billsOf, taskCostOf } from "../chain/explorer/bill.ts";
export type { Coverage, Paged } from "../chain/explorer/log-pages.ts";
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
} from "../chain/explorer/messages.ts";
export { type SearchMatch, searchMarket } from "../chain/explorer/search.ts";
export { type MarketFee, type PublicTask, readMarketFee, readPublicTasks } from "../chain/explorer/state.ts";
export { foldSteps, readTimeline, type TaskStep, timelineOf } from "../chain/explorer/timeline.ts";
export { readTrackRecords, type TrackRecord } from "../chain/explorer/track-record.ts";

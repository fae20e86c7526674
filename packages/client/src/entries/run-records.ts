/** For the code that implements a host's storage. `.dependency-cruiser.cjs` lets nothing else import it. */

export { decodeRun } from "../model/stored-run.ts";
export { untouchedMembers } from "../run/groups/member-store.ts";
export { type GroupRecord, groupText, isOpenGroup } from "../run/groups/record.ts";
export type { Host } from "../run/host.ts";
export { localRunOf } from "../run/local-run.ts";
export { OUTCOME_LOG_FORMAT } from "../run/outcome-log.ts";
export { newRecord } from "../run/phase.ts";
export type { RunRecord } from "../run/record.ts";
export { recordText } from "../run/record-format.ts";

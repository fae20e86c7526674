import {
  type Condition,
  describeCondition,
  describeRecovery,
  dutyKey,
  isSnapshotCopy,
} from "../../model/conditions.ts";
import type { DutyChange } from "../duties.ts";
import type { Notice, RunEvent } from "./watch-options.ts";

export type ConditionNotice = RunEvent & { readonly kind: "notice"; readonly condition: Condition };

export const isWaitingForDisk = (condition: Condition): boolean =>
  isSnapshotCopy(condition) && condition.code === "DISK_FULL";

function noticeKindOf(condition: Condition): Notice {
  if (isWaitingForDisk(condition)) return "disk-full";
  return isSnapshotCopy(condition) || condition.type.startsWith("bucket-") ? "not-copied" : "failing";
}

/** Turns the changes of conditions into notices: one for each cause of a fault, and one for its end. */
export class ConditionNotices {
  /** The error codes that the user has heard of, for each failing duty. */
  readonly #told = new Map<string, Set<string>>();

  next({ kind, condition }: DutyChange): ConditionNotice | undefined {
    const key = dutyKey(condition);
    if (kind === "faltered") return undefined;
    if (kind === "failing") {
      const codes = this.#told.get(key) ?? new Set();
      if (codes.has(condition.code)) return undefined;
      this.#told.set(key, codes.add(condition.code));
      return {
        kind: "notice",
        notice: noticeKindOf(condition),
        words: describeCondition(condition),
        condition,
      };
    }
    if (!this.#told.delete(key) || kind === "withdrawn") return undefined;
    const notice = isWaitingForDisk(condition) ? "copied" : "recovered";
    return { kind: "notice", notice, words: describeRecovery(condition), condition };
  }
}

/** A watch has its own, earlier notices for a provider's silence. */
export const repeatsWatchNotice = ({ condition }: ConditionNotice): boolean =>
  condition.type === "provider-status";

import { join } from "node:path";
import {
  checkedUserTrust,
  EMPTY_USER_TRUST,
  USER_TRUST_FORMAT,
  type UserTrust,
} from "../model/user-trust.ts";
import { withFileLock } from "./host/locks.ts";
import { readRecord, writeRecord } from "./record-file.ts";

/** Returns where the user's policy for a market is stored. `folder` is that market's `runsFolder`. */
export const trustFileIn = (folder: string): string => join(folder, "providers", "trust.json");

/** Throws `STATE_DAMAGED` or `VERSION_UNSUPPORTED`. */
export function readUserTrust(folder: string): UserTrust {
  const path = trustFileIn(folder);
  return checkedUserTrust(() => readRecord(USER_TRUST_FORMAT, path) ?? EMPTY_USER_TRUST, path);
}

export const writeUserTrust = (folder: string, user: UserTrust): void =>
  writeRecord(USER_TRUST_FORMAT, trustFileIn(folder), user);

/** Serializes edits, so that two commands at once cannot lose a block. */
export function withTrustLock<Result>(
  folder: string,
  signal: AbortSignal,
  edit: () => Result,
): Promise<Result> {
  return withFileLock(folder, "trust policy", signal, edit);
}

import { join } from "node:path";
import {
  checkedUserTrust,
  EMPTY_USER_TRUST,
  USER_TRUST_FORMAT,
  type UserTrust,
} from "../model/user-trust.ts";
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

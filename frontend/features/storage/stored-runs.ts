import { groupText, localRunOf, recordText, untouchedMembers } from "@dekuper/client/internal/run-records";
import type { LocalRun } from "@dekuper/client/internal/runs";
import { isUnreadableRecord } from "@dekuper/client/internal/storage";
import { OPEN_GROUP_PREFIX } from "./browser-groups.ts";
import { browserStore } from "./browser-store.ts";

/** Returns this browser's runs in all markets, or undefined if any of them is unreadable. */
export async function readRunsOfAllMarkets(): Promise<LocalRun[] | undefined> {
  try {
    // A run's key begins with its market's address. The store also holds groups, and the outcomes of leases.
    const store = browserStore<string>("records");
    const groups = (await store.startingWith(OPEN_GROUP_PREFIX)).map(groupText.decode);
    const records = (await store.startingWith("0x")).map(recordText.decode);
    return [...records, ...untouchedMembers(groups, records)].map(localRunOf);
  } catch (error) {
    if (!isUnreadableRecord(error)) throw error;
    return undefined;
  }
}

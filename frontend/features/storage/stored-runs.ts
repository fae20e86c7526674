import { localRunOf, recordText } from "@dekuper/client/internal/run-records";
import type { LocalRun } from "@dekuper/client/internal/runs";
import { isUnreadableRecord } from "@dekuper/client/internal/storage";
import { browserStore } from "./browser-store.ts";

/** Returns this browser's runs in all markets, or undefined if any of them is unreadable. */
export async function readRunsOfAllMarkets(): Promise<LocalRun[] | undefined> {
  try {
    // A run's key begins with its market's address. The store also holds the outcomes of leases.
    const texts = await browserStore<string>("records").startingWith("0x");
    return texts.map((text) => localRunOf(recordText.decode(text)));
  } catch (error) {
    if (!isUnreadableRecord(error)) throw error;
    return undefined;
  }
}

import { createRoot } from "react-dom/client";
import { GroupRecords } from "../../../packages/client/src/run/groups/group-records.ts";
import { withUntouchedMembers } from "../../../packages/client/src/run/groups/member-store.ts";
import { withNewMembers } from "../../../packages/client/src/run/groups/record.ts";
import { memoryHost } from "../../../packages/client/src/run/memory/host.ts";
import { newRecord } from "../../../packages/client/src/run/phase.ts";
import { aNetwork, aRun } from "../../../packages/client/test/builders.ts";
import "../../ui/globals.css";
import { readKey, storeCurrentKey } from "../../features/key/kept-key.ts";
import { browserRunRecordStore } from "../../features/storage/browser-records.ts";
import { browserStore } from "../../features/storage/browser-store.ts";
import { openDatabase } from "../../features/storage/open-database.ts";
import { StorageNotice } from "../../features/storage/storage-notice.tsx";
import { readRunsOfAllMarkets } from "../../features/storage/stored-runs.ts";
import { openBackups } from "../../features/supervisor/backups.ts";

/** Returns the version of a database and the entries of its stores, without the app's code. */
async function dump(name = "dekuper") {
  const answerOf = <Result,>(request: IDBRequest<Result>) =>
    new Promise<Result>((resolve) => request.addEventListener("success", () => resolve(request.result)));
  const database = await answerOf(indexedDB.open(name));
  const stores: Record<string, unknown[]> = {};
  for (const name of database.objectStoreNames) {
    const store = database.transaction(name).objectStore(name);
    const [keys, values] = await Promise.all([answerOf(store.getAllKeys()), answerOf(store.getAll())]);
    stores[name] = keys.map((key, index) => [key, values[index]]);
  }
  database.close();
  return { version: database.version, stores };
}

/** Returns the records and groups as a tab's supervisor sees them. */
function openGroups() {
  const store = withUntouchedMembers(browserRunRecordStore(aNetwork().deployment.taskRegistry));
  return { store, groups: new GroupRecords({ ...memoryHost(), store }) };
}

const run = aRun();
/** What a test can call in the page. */
const app = {
  browserStore,
  openGroups,
  withNewMembers,
  readRunsOfAllMarkets,
  openBackups: () => openBackups(new AbortController().signal),
  openDatabase,
  keepKey: storeCurrentKey,
  readKey,
  dump,
  deployment: aNetwork().deployment,
  record: newRecord({ id: run.taskId, consumer: run.consumer, name: "train", createdAt: 1, run }),
  records: browserRunRecordStore(aNetwork().deployment.taskRegistry),
};
export type StoragePage = typeof app;
Object.assign(globalThis, { app });

createRoot(document.querySelector("main") as HTMLElement).render(
  <>
    <h1>Storage</h1>
    <StorageNotice />
  </>,
);

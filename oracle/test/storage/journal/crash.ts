import { cpSync } from "node:fs";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { Database } from "../../../src/storage/journal/database.ts";
import { closeAfter, type Ends } from "../../close-after.ts";

/** Opens a database, by default in a new folder, and closes it after the test. */
export function openDatabase(t: Ends, dir = scratchFolder()): { db: Database; dir: string } {
  return { db: closeAfter(t, new Database(dir)), dir };
}

/** Opens a copy of the files as they are now, as a process would find them after this one was killed. */
export function reopenAfterCrash(t: Ends, dir: string): { db: Database; dir: string } {
  const copy = scratchFolder();
  cpSync(dir, copy, { recursive: true });
  return openDatabase(t, copy);
}

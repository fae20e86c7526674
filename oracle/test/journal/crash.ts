import { cpSync } from "node:fs";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { Database } from "../../src/journal/database.ts";

/** A test, or the whole file. */
interface Ends {
  after(work: () => void): void;
}

/** Opens a database, by default in a new folder, and closes it after the test. */
export function openDatabase(t: Ends, dir = scratchFolder()): { db: Database; dir: string } {
  const db = new Database(dir);
  t.after(() => db.close());
  return { db, dir };
}

/** Opens a copy of the files as they are now, as a process would find them after this one was killed. */
export function reopenAfterCrash(t: Ends, dir: string): { db: Database; dir: string } {
  const copy = scratchFolder();
  cpSync(dir, copy, { recursive: true });
  return openDatabase(t, copy);
}

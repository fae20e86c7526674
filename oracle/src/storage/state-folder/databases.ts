import { join } from "node:path";
import { downloadTables } from "../downloads/file-cache.ts";
import { journal } from "../journal/schema.ts";
import type { DatabaseDefinition } from "../journal/tables.ts";
import { logTables } from "../logs/log-store.ts";
import { salesTables } from "../sales/tables.ts";
import { volumeTables } from "../volumes/volume-store.ts";

/** Lists every database in a state folder, with the folder that contains it. */
export function databasesIn(
  stateDir: string,
): readonly { readonly folder: string; readonly tables: DatabaseDefinition }[] {
  return [
    { folder: stateDir, tables: journal },
    { folder: join(stateDir, "logs"), tables: logTables },
    { folder: stateDir, tables: downloadTables },
    { folder: stateDir, tables: salesTables },
    { folder: stateDir, tables: volumeTables },
  ];
}

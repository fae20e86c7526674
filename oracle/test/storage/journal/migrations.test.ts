import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { chmodSync, copyFileSync, cpSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import type { DekuperError } from "@dekuper/protocol";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { Database } from "../../../src/storage/journal/database.ts";
import type { DatabaseDefinition, Migration } from "../../../src/storage/journal/tables.ts";
import { closeAfter } from "../../close-after.ts";
import { filesOf } from "./files-of.ts";

const first: DatabaseDefinition = {
  file: "test.sqlite",
  version: 1,
  synchronous: "FULL",
  schema: `CREATE TABLE runs (id INTEGER PRIMARY KEY, name TEXT);
    CREATE TABLE parts (run INTEGER REFERENCES runs ON DELETE CASCADE);
    INSERT INTO runs VALUES (1, 'train'); INSERT INTO parts VALUES (1)`,
};
const ADD_COLUMN = "ALTER TABLE runs ADD COLUMN title TEXT";

/** `first`, and one more version for each step. */
const after = (...steps: Migration[]): DatabaseDefinition => ({
  ...first,
  version: steps.length + 1,
  migrations: Object.fromEntries(steps.map((step, index) => [index + 2, step])),
});

function folderWith(tables: DatabaseDefinition): string {
  const dir = scratchFolder();
  new Database(dir, tables).close();
  return dir;
}

/** A folder as a killed daemon leaves it: its last change is only in the write-ahead log. */
function crashedWith(tables: DatabaseDefinition, change: string): string {
  const [dir, copy] = [folderWith(tables), scratchFolder()];
  const db = new Database(dir, tables);
  db.run(change);
  cpSync(dir, copy, { recursive: true });
  db.close();
  return copy;
}

function rowsIn(dir: string, tables: DatabaseDefinition, table = "runs"): unknown[] {
  const db = new Database(dir, tables);
  try {
    return db.all(`SELECT * FROM ${table}`).map((row) => ({ ...row }));
  } finally {
    db.close();
  }
}

const TRAIN = { id: 1, name: "train" };

describe("a database of an older version", () => {
  it("goes through every step in order, once", () => {
    const dir = folderWith(first);
    const third = after(
      ADD_COLUMN,
      (db) => void db.run("UPDATE runs SET title = upper(name), name = name || '!'"),
    );
    for (const _ of ["migrates", "only opens"])
      assert.deepEqual(rowsIn(dir, third), [{ id: 1, name: "train!", title: "TRAIN" }]);
  });

  it("is backed up first, with its last changes and its file mode, and the old daemon opens the backup", () => {
    const dir = crashedWith(first, "INSERT INTO runs VALUES (2, 'last')");
    chmodSync(join(dir, first.file), 0o640);
    new Database(dir, after("DELETE FROM runs WHERE id = 2")).close();
    assert.deepEqual(readdirSync(dir).sort(), ["test.sqlite", "test.sqlite.v1.backup"]);
    const backup = join(dir, "test.sqlite.v1.backup");
    assert.equal(statSync(backup).mode & 0o777, 0o640);
    copyFileSync(backup, join(dir, first.file));
    assert.deepEqual(rowsIn(dir, first), [TRAIN, { id: 2, name: "last" }]);
  });

  it("keeps the rows that refer to a table which a step rebuilds, and enforces foreign keys afterwards", (t) => {
    const dir = folderWith(first);
    const db = closeAfter(
      t,
      new Database(
        dir,
        after(`CREATE TABLE rebuilt (id INTEGER PRIMARY KEY, name TEXT NOT NULL);
        INSERT INTO rebuilt SELECT * FROM runs; DROP TABLE runs; ALTER TABLE rebuilt RENAME TO runs`),
      ),
    );
    assert.equal(db.all("SELECT * FROM parts").length, 1);
    db.run("DELETE FROM runs");
    assert.equal(db.all("SELECT * FROM parts").length, 0);
  });

  const fillDisk: Migration = (db) => {
    db.get(`PRAGMA max_page_count = ${Number(db.get("PRAGMA page_count")?.page_count)}`);
    db.run("UPDATE runs SET title = ?", "x".repeat(100_000));
  };
  for (const [what, step, code, message] of [
    ["a step fails", "UPDATE missing SET a = 1", "INTERNAL", /from version 1 to 3: no such table/],
    ["a step leaves orphans", "DELETE FROM runs", "INTERNAL", /a row of parts has lost its runs/],
    ["the disk is full", fillDisk, "DISK_FULL", /the disk is full/],
  ] as const) {
    it(`stays at its version, without the earlier steps, if ${what}`, () => {
      const dir = folderWith(first);
      assert.throws(() => new Database(dir, after(ADD_COLUMN, step)), { code, message });
      assert.deepEqual(rowsIn(dir, first), [TRAIN]);
    });
  }

  it("is not migrated if its backup cannot be made", () => {
    const dir = folderWith(first);
    cpSync(scratchFolder({ taken: "" }), join(dir, "test.sqlite.v1.backup"), { recursive: true });
    assert.throws(() => new Database(dir, after(ADD_COLUMN)), /was not migrated/);
    assert.deepEqual(rowsIn(dir, first), [TRAIN]);
    assert.deepEqual(readdirSync(dir).sort(), ["test.sqlite", "test.sqlite.v1.backup"]);
  });

  it("stays whole if the daemon is killed during a step, and migrates at the next start", () => {
    const dir = folderWith(first);
    const module = join(import.meta.dirname, "../../../src/storage/journal/database.ts");
    const script = `
      const { Database } = await import(${JSON.stringify(module)});
      const tables = ${JSON.stringify(after(ADD_COLUMN, ""))};
      tables.migrations[3] = () => process.kill(process.pid, "SIGKILL");
      new Database(${JSON.stringify(dir)}, tables);`;
    assert.equal(spawnSync(process.execPath, ["--input-type=module", "--eval", script]).signal, "SIGKILL");
    assert.deepEqual(rowsIn(dir, first), [TRAIN]);
    assert.deepEqual(rowsIn(dir, after(ADD_COLUMN)), [{ ...TRAIN, title: null }]);
  });

  it("is refused and stays as it is if a step is missing", () => {
    const dir = folderWith(first);
    const before = filesOf(dir);
    assert.throws(() => new Database(dir, { ...first, version: 3, migrations: { 3: ADD_COLUMN } }), {
      code: "VERSION_UNSUPPORTED",
      message: /version 1, which cannot be migrated to 3/,
    });
    assert.deepEqual(filesOf(dir), before);
  });
});

describe("a database of a newer version", () => {
  const newer = { ...first, version: 2 };
  for (const [how, make] of [
    ["after a clean stop", () => folderWith(newer)],
    ["after a crash, with its version only in the log", () => crashedWith(first, "PRAGMA user_version = 2")],
  ] as const) {
    it(`is refused and keeps every byte, ${how}`, () => {
      const dir = make();
      const before = filesOf(dir);
      assert.throws(
        () => new Database(dir, first),
        ({ code, hint }: DekuperError) =>
          code === "VERSION_UNSUPPORTED" && /Upgrade this daemon/.test(hint) && !/empty/.test(hint),
      );
      assert.deepEqual(filesOf(dir), before);
    });
  }
});

it("names a file that is no database, and leaves it", () => {
  const dir = scratchFolder();
  writeFileSync(join(dir, first.file), "not a database".repeat(100));
  const before = filesOf(dir);
  assert.throws(() => new Database(dir, first), { code: "STATE_DAMAGED", message: /test\.sqlite/ });
  assert.deepEqual(filesOf(dir), before);
});

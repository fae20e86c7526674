import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { describe, it } from "node:test";
import { type Digest, digestOf } from "@dekuper/protocol";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { inputPinPrefix, readablePinPrefix } from "../../../src/storage/chunks/pins.ts";
import { FileCache } from "../../../src/storage/downloads/file-cache.ts";
import { BACKUP_RETENTION_MS } from "../../../src/storage/journal/backups.ts";
import { Database } from "../../../src/storage/journal/database.ts";
import { fromJson } from "../../../src/storage/journal/json.ts";
import { LeaseJournal, type LeaseRecord } from "../../../src/storage/journal/leases.ts";
import type { Row } from "../../../src/storage/journal/tables.ts";
import { type JournalledTransaction, TransactionJournal } from "../../../src/storage/journal/transactions.ts";
import { createLogStore } from "../../../src/storage/logs/log-store.ts";
import { migrateChunkRowsToPins } from "../../../src/storage/older-formats/chunk-rows.ts";
import { databasesIn } from "../../../src/storage/state-folder/databases.ts";
import { openStateFolder } from "../../../src/storage/state-folder/state-folder.ts";
import { volumeTables } from "../../../src/storage/volumes/volume-store.ts";
import { closeAfter } from "../../close-after.ts";
import { aStore } from "../../stores.ts";
import { filesOf } from "../journal/files-of.ts";

/** A folder for each release: dumps of the databases that its code wrote, and what its readers returned for them. */
const FIXTURES = join(import.meta.dirname, "../../fixtures");
/** The fixtures' secret, and their time in milliseconds. */
const SECRET = new Uint8Array(32).fill(7);
const now = () => 1_790_000_000_000;

interface Expected {
  readonly leases: readonly LeaseRecord[];
  readonly transactions: readonly JournalledTransaction[];
  readonly parts: readonly string[];
  readonly log: string;
}

const expectedOf = (release: string): Expected =>
  fromJson(readFileSync(join(FIXTURES, release, "expected.json"), "utf8"));

function inDatabase<Result>(path: string, work: (db: DatabaseSync) => Result): Result {
  const db = new DatabaseSync(path);
  try {
    return work(db);
  } finally {
    db.close();
  }
}

function stateFolderOf(release: string): string {
  const dir = scratchFolder({ "lock.sqlite": "", "instance-id": "ab".repeat(16) });
  for (const { folder, tables } of databasesIn(dir)) {
    const dump = join(FIXTURES, release, tables.file.replace(/\.sqlite$/, ".sql"));
    mkdirSync(folder, { recursive: true });
    if (existsSync(dump)) inDatabase(join(folder, tables.file), (db) => db.exec(readFileSync(dump, "utf8")));
  }
  mkdirSync(join(dir, "blobs/parts"), { recursive: true });
  for (const part of expectedOf(release).parts)
    writeFileSync(join(dir, "blobs/parts", digestOf(Buffer.from(part)).slice(2)), part);
  return dir;
}

/** The rows of each table. */
function contentOf(db: DatabaseSync): Record<string, Row[]> {
  const tables = db.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'").all();
  const rowsOf = (name: unknown) =>
    db
      .prepare(`SELECT * FROM ${name}`)
      .all()
      .map((row) => ({ ...row }));
  return Object.fromEntries(tables.map(({ name }) => [name, rowsOf(name)]));
}

/** Tables, indexes and triggers, and the columns of the tables. */
function layoutOf(db: DatabaseSync): unknown {
  return db
    .prepare(
      `SELECT o.type, o.name, c.name AS column, c.type AS kind, c."notnull", c.dflt_value, c.pk
       FROM sqlite_schema o LEFT JOIN pragma_table_info(o.name) c ORDER BY 1, 2, 3`,
    )
    .all();
}

for (const release of readdirSync(FIXTURES)) {
  describe(`a state folder of release ${release}`, () => {
    it("keeps every row, and gets the layout of a new one", () => {
      const dir = stateFolderOf(release);
      openStateFolder(dir).release();
      for (const { folder, tables } of databasesIn(dir)) {
        const [path, fresh] = [join(folder, tables.file), scratchFolder()];
        const before = inDatabase(path, contentOf);
        for (const place of [folder, fresh]) new Database(place, tables).close();
        const after = inDatabase(path, contentOf);
        for (const [name, rows] of Object.entries(before)) {
          assert.notEqual(rows.length, 0, `the fixture has rows in ${name}`);
          assert.equal(after[name]?.length, rows.length, name);
          assert.partialDeepStrictEqual(after[name], rows, name);
        }
        assert.deepEqual(inDatabase(path, layoutOf), inDatabase(join(fresh, tables.file), layoutOf));
      }
    });

    it("gives the same leases, task keys and transactions", (t) => {
      const expected = expectedOf(release);
      const db = closeAfter(t, new Database(stateFolderOf(release)));
      const leases = new LeaseJournal(db, SECRET, now);
      for (const lease of expected.leases) {
        const found = leases.find(lease);
        assert.partialDeepStrictEqual({ ...found, steps: [...(found?.steps ?? [])] }, lease);
      }
      assert.equal(leases.live().length, expected.leases.filter(({ isClosed }) => !isClosed).length);
      const transactions = new TransactionJournal(db, now);
      for (const sent of expected.transactions)
        assert.partialDeepStrictEqual(transactions.get(sent.id), sent);
    });

    it("gives the same parts, downloads and logs", async (t) => {
      const { parts, leases, log } = expectedOf(release);
      const dir = stateFolderOf(release);
      const [journal, volumes] = [
        closeAfter(t, new Database(dir)),
        closeAfter(t, new Database(dir, volumeTables)),
      ];
      const rows = journal.all(
        'SELECT digest, kind, task_id AS taskId, lease_index AS "index" FROM lease_parts',
      );
      // The fixture's names are made up, and the store checks a part's bytes only when they come.
      for (const { digest } of rows) writeFileSync(join(dir, "blobs/parts", String(digest).slice(2)), "x");
      const blobs = await aStore(t, { dir: join(dir, "blobs") });
      const records = new LeaseJournal(journal, SECRET, now);
      for (const _ of ["first", "again"])
        await migrateChunkRowsToPins({ blobs, dir: join(dir, "blobs"), leases: records, journal, volumes });
      assert.notEqual(rows.length, 0);
      for (const row of rows) {
        const lease = records.find(row as never) ?? assert.fail();
        await blobs.read(row.digest as Digest, {
          prefix: row.kind === "input" ? inputPinPrefix(lease) : readablePinPrefix(lease.consumer),
        });
      }
      const cache = closeAfter(
        t,
        new FileCache({
          dir,
          blobs,
          maxBytes: 1e6,
          requireSpare: async () => undefined,
          now: () => now() / 1000,
        }),
      );
      await cache.opened;
      assert.equal((await blobs.pins("cache/downloads")).length, 1);
      const logs = closeAfter(t, createLogStore({ dir: join(dir, "logs"), secret: SECRET }));
      for (const part of parts)
        assert.equal(`${Buffer.from(await blobs.read(digestOf(Buffer.from(part))))}`, part);
      assert.deepEqual(
        (await cache.find(["weights"])).map(({ size }) => size),
        [10],
      );
      const running = leases.find(({ key }) => key !== undefined);
      assert.ok(running);
      const pieces: Uint8Array[] = [];
      for await (const piece of logs.whole({ taskId: running.taskId, index: 0, rank: 0 })) pieces.push(piece);
      assert.equal(`${Buffer.concat(pieces)}`, log);
    });
  });
}

describe("a state folder with a database of a newer daemon", () => {
  for (const { folder, tables } of databasesIn("/")) {
    const file = relative("/", join(folder, tables.file));
    it(`is refused before any file changes, and is not left locked: ${file}`, () => {
      const dir = stateFolderOf("0.1.0");
      const expired = join(dir, "oracle.sqlite.v2.backup");
      writeFileSync(expired, "");
      utimesSync(expired, 0, 0);
      inDatabase(join(dir, file), (db) => db.exec(`PRAGMA user_version = ${tables.version + 1}`));
      const before = filesOf(dir);
      for (const _ of ["first", "again"])
        assert.throws(() => openStateFolder(dir), { code: "VERSION_UNSUPPORTED", message: new RegExp(file) });
      assert.deepEqual(filesOf(dir), before);
    });
  }
});

it("deletes backups after a week, also while the daemon runs, and no file of the operator", (t) => {
  const names = ["oracle.sqlite.v2.backup", "logs/logs.sqlite.v1.backup.draft", "oracle.sqlite.mine"];
  const dir = scratchFolder(Object.fromEntries(names.map((name) => [name, ""])));
  const present = () => names.filter((name) => existsSync(join(dir, name)));
  t.mock.timers.enable({ apis: ["Date", "setInterval"], now: Date.now() });
  const folder = openStateFolder(dir);
  t.after(() => folder.release());
  t.mock.timers.tick(BACKUP_RETENTION_MS - 3_600_000);
  assert.deepEqual(present(), names);
  t.mock.timers.tick(2 * 3_600_000);
  assert.deepEqual(present(), ["oracle.sqlite.mine"]);
});

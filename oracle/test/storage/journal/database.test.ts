import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { Database, translateDiskFullError } from "../../../src/storage/journal/database.ts";
import { fromJson, toJson } from "../../../src/storage/journal/json.ts";
import { journal } from "../../../src/storage/journal/schema.ts";
import { openDatabase, reopenAfterCrash } from "./crash.ts";

describe("the state folder's database", () => {
  it("is refused if a newer daemon wrote it", (t) => {
    const { db, dir } = openDatabase(t);
    db.run(`PRAGMA user_version = ${journal.version + 1}`);
    assert.throws(() => new Database(dir), { code: "VERSION_UNSUPPORTED" });
  });

  it("does all of a transaction or nothing, and goes on after a failed one", (t) => {
    const { db } = openDatabase(t);
    const put = (key: string) => db.run("INSERT INTO meta (key, value) VALUES (?, 'x')", key);
    assert.throws(
      () =>
        db.transaction(() => {
          put("a");
          put("a");
        }),
      /UNIQUE/,
    );
    assert.equal(db.get("SELECT count(*) AS count FROM meta")?.count, 0);
    db.transaction(() => put("a"));
    assert.equal(db.get("SELECT count(*) AS count FROM meta")?.count, 1);
  });

  it("loses nothing that was written when the process is killed, and shows nothing of a transaction that was not ended", async (t) => {
    const { db, dir } = openDatabase(t);
    db.close();
    const module = join(import.meta.dirname, "../../../src/storage/journal/database.ts");
    const script = `
      const { Database } = await import(${JSON.stringify(module)});
      const db = new Database(${JSON.stringify(dir)});
      db.run("INSERT INTO meta VALUES ('written', 'x')");
      db.transaction(() => {
        db.run("INSERT INTO meta VALUES ('half', 'x')");
        process.kill(process.pid, "SIGKILL");
      });`;
    const child = spawn(process.execPath, ["--input-type=module", "--eval", script], { stdio: "ignore" });
    const [, signal] = await once(child, "exit");
    assert.equal(signal, "SIGKILL");
    const { db: reopened } = reopenAfterCrash(t, dir);
    assert.deepEqual(
      reopened.all("SELECT key FROM meta").map(({ key }) => key),
      ["written"],
    );
  });

  it("calls a full disk by its name", (t) => {
    const { db } = openDatabase(t);
    db.run(`PRAGMA max_page_count = ${Number(db.get("PRAGMA page_count")?.page_count)}`);
    const fill = () => db.run("INSERT INTO meta VALUES (?, ?)", "big", "x".repeat(100_000));
    assert.throws(fill, { code: "DISK_FULL" });
    assert.throws(() => db.transaction(fill), { code: "DISK_FULL" });
    assert.equal(db.get("SELECT count(*) AS count FROM meta")?.count, 0);
    const error = new Error("no space");
    assert.equal(translateDiskFullError(error), error);
    assert.match(`${translateDiskFullError(Object.assign(error, { code: "ENOSPC" }))}`, /disk is full/);
  });
});

it("keeps JSON as it was, whole numbers of any size included", async () => {
  const key = fc.string().filter((text) => text !== "__proto__" && text !== "$bigint");
  const { value } = fc.letrec<{ value: unknown }>((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.string(),
      fc.boolean(),
      fc.constant(null),
      fc.integer(),
      fc.bigInt({ min: -(2n ** 200n), max: 2n ** 200n }),
      fc.array(tie("value"), { maxLength: 4 }),
      fc.dictionary(key, tie("value"), { maxKeys: 4, noNullPrototype: true }),
    ),
  }));
  await fc.assert(fc.property(value, (any) => assert.deepEqual(fromJson(toJson(any)), any)));
});

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable, Writable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { describe, it, type TestContext } from "node:test";
import { pack } from "tar-stream";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { DOWNLOAD_CACHE_PIN } from "../../../src/storage/chunks/pins.ts";
import { Database } from "../../../src/storage/journal/database.ts";
import { writeBackup } from "../../../src/storage/state-folder/backup.ts";
import { applyStagedBackup, stageBackup } from "../../../src/storage/state-folder/restore.ts";
import { closeAfter } from "../../close-after.ts";
import { aPart } from "../../peers/network.ts";
import { aStore } from "../../stores.ts";
import { address } from "../journal/builders.ts";

const { signal } = new AbortController();
const [saved, cached] = [aPart(randomBytes(300_000)), aPart(randomBytes(10))];

function aVolume(key: number) {
  const dir = scratchFolder({
    "keystore.json": JSON.stringify({ address: address(key) }),
    password: `${key}`,
  });
  return {
    stateDir: join(dir, "state"),
    keystore: join(dir, "keystore.json"),
    passwordFile: join(dir, "password"),
  };
}

/** The backup of a node with an open journal, which drops its saved part as soon as the first byte is written. */
async function aBackup(t: TestContext): Promise<Buffer> {
  const node = aVolume(1);
  closeAfter(t, new Database(node.stateDir)).run("INSERT INTO meta VALUES ('mark', 'first')");
  const blobs = await aStore(t, { dir: join(node.stateDir, "blobs") });
  await blobs.put("saved/a/b", saved.name, saved.bytes);
  await blobs.put(DOWNLOAD_CACHE_PIN, cached.name, cached.bytes);
  writeFileSync(join(node.stateDir, "prices.json"), "{}");
  const pieces: Buffer[] = [];
  const to = new Writable({
    write: (piece: Buffer, _, done) => {
      pieces.push(piece);
      blobs.drop(["saved/a/b"]).then(() => done(), done);
    },
  });
  await writeBackup(node, to, signal);
  await new Promise((resolve) => to.end(resolve));
  assert.deepEqual(readdirSync(join(node.stateDir, "backups")), []);
  return Buffer.concat(pieces);
}

describe("a backup", () => {
  it("has the state of one moment without caches, and replaces a node only at its next start", async (t) => {
    const [archive, node] = [await aBackup(t), aVolume(2)];
    new Database(node.stateDir).close();
    assert.equal(await stageBackup(node, Readable.from([archive]), signal), address(1));
    assert.equal(readFileSync(node.passwordFile, "utf8"), "2");
    applyStagedBackup(node);
    assert.equal(readFileSync(node.passwordFile, "utf8"), "1");
    assert.equal(JSON.parse(readFileSync(node.keystore, "utf8")).address, address(1));
    const db = closeAfter(t, new Database(node.stateDir));
    assert.equal(db.get("SELECT value FROM meta WHERE key = 'mark'")?.value, "first");
    const blobs = await aStore(t, { dir: join(node.stateDir, "blobs") });
    assert.deepEqual(await blobs.lacks([saved.name, cached.name]), [cached.name]);
    assert.deepEqual(
      (await blobs.pins("")).map(({ name }) => name),
      ["saved/a/b"],
    );
    const [replaced = "", ...others] = readdirSync(join(node.stateDir, "backups"));
    assert.deepEqual(others, []);
    assert.equal(readFileSync(join(node.stateDir, "backups", replaced, "key/password"), "utf8"), "2");
    assert.ok(existsSync(join(node.stateDir, "backups", replaced, "oracle.sqlite")));
  });

  it("arrives whole after a crash in the middle of the exchange", async (t) => {
    const node = aVolume(2);
    await stageBackup(node, Readable.from([await aBackup(t)]), signal);
    const work = join(node.stateDir, "backups");
    renameSync(join(work, "waiting"), join(work, "arriving"));
    renameSync(join(work, "arriving", "blobs"), join(node.stateDir, "blobs"));
    mkdirSync(join(work, "draft-of-a-killed-command"));
    applyStagedBackup(node);
    assert.deepEqual(readdirSync(node.stateDir).sort(), ["backups", "blobs", "oracle.sqlite", "prices.json"]);
    assert.deepEqual([readdirSync(work), readFileSync(node.passwordFile, "utf8")], [[], "1"]);
  });

  it("is refused if it is cut off, empty or something else, and changes nothing then", async (t) => {
    const [archive, node, other] = [await aBackup(t), aVolume(2), pack()];
    other.entry({ name: "blobs/../../elsewhere" }, "text");
    other.finalize();
    const beforeKey = archive.subarray(0, archive.indexOf("key/keystore.json"));
    for (const bytes of [
      archive.subarray(0, 200_000),
      beforeKey,
      Buffer.alloc(0),
      randomBytes(2_000),
      await buffer(other as AsyncIterable<Buffer>),
    ])
      await assert.rejects(stageBackup(node, Readable.from([bytes]), signal), {
        code: "STATE_DAMAGED",
        message: /no whole backup/,
      });
    assert.deepEqual(readdirSync(node.stateDir, { recursive: true }), ["backups"]);
  });
});

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { type Digest, MAX_SEALED_BYTES } from "@dekuper/protocol";
import { signalProcess } from "@dekuper/protocol/host";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { type BlobStore, createBlobStore } from "../../../src/storage/chunks/blob-store.ts";
import { createLogStore } from "../../../src/storage/logs/log-store.ts";
import { closeAfter } from "../../close-after.ts";
import { aPart, type TestPart, taskIdOf } from "../../peers/network.ts";
import { aStore } from "../../stores.ts";
import { until } from "../../until.ts";

const put = (store: BlobStore, { name, bytes }: TestPart, pin = "saved/a") => store.put(pin, name, bytes);
const filesIn = (dir: string, folder = "parts") => readdir(join(dir, folder));

describe("a part", () => {
  it("is there when it was put, and only for those whose pins have it", async (t) => {
    const store = await aStore(t);
    const part = aPart("one");
    await assert.rejects(store.read(part.name), { code: "BLOB_NOT_FOUND" });
    await put(store, part);
    assert.deepEqual(Buffer.from(await store.read(part.name, { prefix: "saved/a" })), part.bytes);
    await assert.rejects(store.read(part.name, { prefix: "saved/b" }), { code: "BLOB_NOT_FOUND" });
  });

  it("is refused if its name is wrong, or if it is too long", async (t) => {
    const dir = scratchFolder();
    const store = await aStore(t, { dir });
    const wrong = { name: aPart("one").name, bytes: aPart("two").bytes };
    await assert.rejects(put(store, wrong), { code: "BLOB_CORRUPT" });
    await assert.rejects(put(store, aPart(Buffer.alloc(MAX_SEALED_BYTES + 1))), { code: "BLOB_CORRUPT" });
    await assert.rejects(put(store, aPart("one"), "../outside"), { code: "MESSAGE_INVALID" });
    assert.deepEqual([await filesIn(dir), await filesIn(dir, "new")], [[], []]);
  });

  it("may be put by several at once, and goes at once with its last pin", async (t) => {
    const dir = scratchFolder();
    const store = await aStore(t, { dir });
    const part = aPart("a".repeat(500_000));
    await Promise.all(["saved/a", "saved/b", "saved/a"].map((pin) => put(store, part, pin)));
    assert.deepEqual([await store.bytesOf(["saved/"]), await store.bytesOf(["saved/a"], true)], [500_000, 0]);
    await store.drop(["saved/a"]);
    assert.equal((await filesIn(dir)).length, 1);
    await store.remove("saved/b", [part.name]);
    assert.deepEqual([await filesIn(dir), await store.pins("")], [[], []]);
  });
});

describe("after a crash", () => {
  it("every part that was put is there, and the log goes on after its last line", async (t) => {
    const dir = scratchFolder();
    const program = fileURLToPath(new URL("./write-until-killed.ts", import.meta.url));
    const child = spawn(process.execPath, [program, dir], { stdio: ["ignore", "pipe", "inherit"] });
    const exited = new Promise((resolve) => child.once("exit", resolve));
    const told: Digest[] = [];
    for await (const line of createInterface({ input: child.stdout })) {
      told.push(line as Digest);
      if (told.length === 20) child.kill("SIGKILL");
    }
    await exited;

    const store = await aStore(t, { dir: join(dir, "parts") });
    for (const name of told) assert.equal((await store.read(name, { prefix: "given/" })).length, 100_000);
    assert.deepEqual(await readdir(join(dir, "parts", "new")), []);
    const logs = closeAfter(t, createLogStore({ dir: join(dir, "logs"), secret: Buffer.alloc(32, 1) }));
    const log = { taskId: taskIdOf(1), index: 0, rank: 0 };
    await logs.append(log, Buffer.from("again\n"));
    const lines = (await text(logs.whole(log))).split("\n");
    assert.ok(lines.length >= told.length + 2);
    const expected = lines.slice(0, -2).map((_, index) => `line ${index}`);
    assert.deepEqual(lines, [...expected, "again", ""]);
  });

  it("a file without a pin is kept for a while, and a pin forgets a file that is lost", async (t) => {
    const dir = scratchFolder();
    const store = await aStore(t, { dir });
    const [lost, kept, found, later] = [aPart("lost"), aPart("kept"), aPart("found"), aPart("later")];
    for (const part of [lost, kept]) await put(store, part);
    await store.close();
    const at = ({ name }: TestPart) => join(dir, "parts", name.slice(2));
    await writeFile(at(found), found.bytes);
    await rm(at(lost));
    const again = await aStore(t, { dir });
    await put(again, later);
    await again.close();
    const last = await aStore(t, { dir });
    assert.deepEqual([...(await last.partsOf(["saved/"])).keys()], [kept.name, later.name]);
    assert.deepEqual([...(await last.partsOf(["spare/"])).keys()], [found.name]);
  });

  it("of the store's own process, the next call starts it again", async (t) => {
    const problems: string[] = [];
    const store = await aStore(t, { onProblem: (words) => problems.push(words) });
    const part = aPart("one");
    await put(store, part);
    signalProcess(store.pid ?? assert.fail(), "SIGKILL");
    await until(() => problems.length > 0, "the daemon has noticed");
    assert.match(problems[0] ?? "", /has ended: SIGKILL/);
    assert.deepEqual(Buffer.from(await store.read(part.name)), part.bytes);
  });
});

it("a store whose program does not run says which one", async () => {
  await assert.rejects(createBlobStore({ dir: scratchFolder(), program: "/no/such/program" }), {
    code: "COMPONENT_FAILED",
    message: /\/no\/such\/program/,
  });
});

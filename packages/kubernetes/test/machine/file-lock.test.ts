import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { startTicksOf, stateOf } from "../../../protocol/src/node/host/index.ts";
import { acquireLock, lockHolder } from "../../src/machine/file-lock.ts";
import { identify, isAlive } from "../../src/machine/processes.ts";
import { runElsewhere } from "../processes.ts";

const folder = mkdtempSync(join(tmpdir(), "dkp-lock-"));
after(() => rmSync(folder, { recursive: true, force: true }));
const self = identify(process.pid);
assert.ok(self);

describe("a process's identity", () => {
  it("is read past a command's name with spaces and brackets", () => {
    const fields = Array.from({ length: 49 }, (_, index) => String(index + 4));
    const stat = `42 (a) b (c) S ${fields.join(" ")}`;
    assert.equal(stateOf(stat), "S");
    assert.equal(startTicksOf(stat), "22");
  });

  it("differs from that of a later process with the same pid", () => {
    assert.equal(isAlive(self), true);
    assert.equal(isAlive({ ...self, startTicks: "1" }), false);
    assert.equal(isAlive({ ...self, bootId: "another boot" }), false);
  });
});

describe("the lock", () => {
  it("is held by one at a time and free again after release", async () => {
    const path = join(folder, "one");
    const lock = await acquireLock(path);
    assert.equal(lockHolder(path)?.pid, process.pid);
    await assert.rejects(acquireLock(path), { code: "LOCK_HELD" });
    lock.release();
    assert.equal(lockHolder(path), undefined);
    (await acquireLock(path)).release();
  });

  it("is waited for, and the waiter is told for whom", async () => {
    const path = join(folder, "waited");
    const first = await acquireLock(path);
    let holder: number | undefined;
    const onWait = ({ pid }: { pid: number }) => {
      holder = pid;
      first.release();
    };
    const second = await acquireLock(path, { waitMs: 60_000, onWait });
    assert.equal(holder, process.pid);
    second.release();
  });

  it("is taken in turn by callers in one process", async () => {
    const path = join(folder, "turns");
    await Promise.all(
      [1, 2, 3].map(async () => {
        const lock = await acquireLock(path, { waitMs: 60_000 });
        await new Promise((resolve) => setTimeout(resolve, 60));
        lock.release();
      }),
    );
    assert.equal(existsSync(path), false);
  });

  for (const [what, content] of [
    ["of a pid that another process has now", JSON.stringify({ ...self, startTicks: "7" })],
    ["of an earlier boot", JSON.stringify({ ...self, bootId: "0" })],
    ["that was never written whole", '{"pid":'],
    ["that names no process", "null"],
    ["of another program", '{"pid":"1"}'],
  ] as const) {
    it(`takes over a lock ${what}`, async () => {
      const path = join(folder, "stale");
      writeFileSync(path, content);
      assert.equal(lockHolder(path), undefined);
      const lock = await acquireLock(path);
      lock.release();
      assert.equal(existsSync(path), false);
    });
  }

  it("goes to one process at a time if several find it stale", async () => {
    const own = mkdtempSync(join(folder, "contended-"));
    const path = join(own, "lock");
    writeFileSync(path, JSON.stringify({ ...self, startTicks: "7" }));
    const code = `import { acquireLock } from "./machine/file-lock.ts";
      for (let turn = 0; turn < 20; turn++) {
        const lock = await acquireLock("${path}", { waitMs: 60_000 });
        await fs.promises.mkdir("${path}.inside");
        await fs.promises.rmdir("${path}.inside");
        lock.release();
      }`;
    const exits = await Promise.all([1, 2, 3, 4].map(() => once(runElsewhere(code), "exit")));
    for (const [exitCode] of exits) assert.equal(exitCode, 0);
    assert.deepEqual(readdirSync(own), []);
  });
});

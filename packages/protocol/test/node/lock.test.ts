import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { acquireLock, bootId, identify, lockHolder } from "../../src/node/host/index.ts";

const HOST = import.meta.resolve("../../src/node/host/index.ts");
const runElsewhere = (code: string) =>
  spawn(
    process.execPath,
    ["--input-type=module", "--eval", `import { acquireLock } from "${HOST}"; ${code}`],
    {
      stdio: ["pipe", "pipe", "inherit"],
    },
  );
const claimsOf = (name: string) => readdirSync(folder).filter((file) => file.startsWith(`${name}-`));

const folder = mkdtempSync(join(tmpdir(), "dkp-lock-"));
after(() => rmSync(folder, { recursive: true, force: true }));
const self = identify(process.pid);
assert.ok(self);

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

  it("goes to the callers of one process in their order, past one that gives up", async () => {
    const path = join(folder, "turns");
    const [order, givesUp] = [[] as number[], new AbortController()];
    const turns = [1, 2, 3, 4].map(async (number) => {
      const lock = await acquireLock(path, {
        waitMs: 60_000,
        signal: number === 2 ? givesUp.signal : undefined,
      });
      order.push(number);
      givesUp.abort();
      await new Promise((resolve) => setImmediate(resolve));
      lock.release();
    });
    await Promise.allSettled(turns);
    assert.deepEqual([order, claimsOf("turns")], [[1, 3, 4], []]);
  });

  for (const [what, content] of [
    [
      "a pid that another process has now",
      JSON.stringify({ process: { ...self, startedAt: `${bootId()} 7` } }),
    ],
    ["a process that lost its power", '{"process":'],
    ["no process", "null"],
    ["another program", '{"process":{"pid":"1"}}'],
  ] as const) {
    it(`deletes the claim of ${what}`, async () => {
      const path = join(folder, "stale");
      writeFileSync(`${path}-${randomUUID()}.json`, content);
      (await acquireLock(path)).release();
      assert.deepEqual(claimsOf("stale"), []);
    });
  }

  it("is free once its holder is killed", async () => {
    const path = join(folder, "killed");
    const holder = runElsewhere(`await acquireLock("${path}"); console.log(); process.stdin.resume();`);
    await once(holder.stdout, "data");
    assert.equal(lockHolder(path)?.pid, holder.pid);
    (await acquireLock(path, { waitMs: 60_000, onWait: () => holder.kill("SIGKILL") })).release();
  });

  it("goes to one process at a time", async () => {
    const own = mkdtempSync(join(folder, "contended-"));
    const path = join(own, "lock");
    const code = `for (let turn = 0; turn < 20; turn++) {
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

import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { readdirSync } from "node:fs";
import { createInterface } from "node:readline";
import { after, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { openStateFolder } from "../../../src/storage/state-folder/state-folder.ts";

const program = fileURLToPath(new URL("./hold-state-folder.ts", import.meta.url));
const children: ChildProcess[] = [];
after(() => {
  for (const child of children) child.kill("SIGKILL");
});

/** Another process that tries to take the folder, and what it said. */
async function otherProcess(
  folder: string,
): Promise<{ pid: number; said: Record<string, unknown>; kill(): Promise<void> }> {
  const child = spawn(process.execPath, ["--expose-gc", program, folder], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  children.push(child);
  const ended = new Promise<void>((resolve) => child.once("exit", () => resolve()));
  for await (const line of createInterface({ input: child.stdout }))
    return {
      pid: child.pid ?? 0,
      said: JSON.parse(line),
      kill: () => {
        child.kill("SIGKILL");
        return ended;
      },
    };
  throw new Error("the process said nothing");
}

describe("a state folder", () => {
  it("is one process's: a second one is told who holds it", async () => {
    const folder = scratchFolder();
    const holder = await otherProcess(folder);
    const message = new RegExp(`^Process ${holder.pid} on \\S+ uses the state folder`);
    assert.throws(() => openStateFolder(folder), { code: "STATE_LOCKED", message });
    await holder.kill();
  });

  it("is taken over from a process that was killed, at once and with its instance id", async () => {
    const folder = scratchFolder();
    const holder = await otherProcess(folder);
    await holder.kill();
    const taken = openStateFolder(folder);
    assert.equal(taken.instanceId, holder.said.instanceId);
    assert.equal((await otherProcess(folder)).said.code, "STATE_LOCKED");
    taken.release();
    openStateFolder(folder).release();
  });

  it("goes to exactly one of those who want it together", async () => {
    const folder = scratchFolder();
    const all = await Promise.all(Array.from({ length: 4 }, () => otherProcess(folder)));
    assert.equal(all.filter(({ said }) => said.instanceId !== undefined).length, 1);
    assert.equal(all.filter(({ said }) => said.code === "STATE_LOCKED").length, 3);
    assert.deepEqual(readdirSync(folder).toSorted(), ["holder", "instance-id", "lock.sqlite"]);
    await Promise.all(all.map(({ kill }) => kill()));
  });

  it("has an instance id of its own that stays", () => {
    const [one, two] = [scratchFolder(), scratchFolder()];
    const idOf = (folder: string) => {
      const { instanceId, release } = openStateFolder(folder);
      release();
      return instanceId;
    };
    assert.match(idOf(one), /^[0-9a-f]{32}$/);
    assert.equal(idOf(one), idOf(one));
    assert.notEqual(idOf(one), idOf(two));
  });
});

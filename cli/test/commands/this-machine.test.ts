import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { describe, it } from "node:test";
import { unless } from "../../../test/lib/needs.ts";
import { configFolder, stateFolder } from "../../src/base/folders.ts";
import { identify, isAlive } from "../../src/base/processes.ts";

describe("the user's folders", () => {
  it("are where each system has them", () => {
    assert.equal(stateFolder({}, "linux", "/home/ada"), "/home/ada/.local/state/dekuper");
    assert.equal(configFolder({}, "darwin", "/Users/ada"), "/Users/ada/.config/dekuper");
    const windows = { LOCALAPPDATA: "D:\\Ada\\Local", APPDATA: "D:\\Ada\\Roaming" };
    assert.equal(stateFolder(windows, "win32", "C:\\Users\\ada"), "D:\\Ada\\Local\\dekuper");
    assert.equal(configFolder(windows, "win32", "C:\\Users\\ada"), "D:\\Ada\\Roaming\\dekuper");
    assert.equal(configFolder({}, "win32", "C:\\Users\\ada"), "C:\\Users\\ada\\AppData\\Roaming\\dekuper");
  });

  it("move with the environment", () => {
    assert.equal(stateFolder({ XDG_STATE_HOME: "/state" }, "linux", "/home/ada"), "/state/dekuper");
    assert.equal(stateFolder({ DEKUPER_STATE: "/other" }, "win32", "C:\\Users\\ada"), "/other");
  });
});

describe("a process", () => {
  it("is the same one for as long as it runs, and not once it has ended", async () => {
    const child = spawn(process.execPath, ["--eval", "setInterval(() => undefined, 1000)"]);
    await once(child, "spawn");
    const identity = identify(child.pid ?? 0);
    assert.ok(identity !== undefined && isAlive(identity));
    assert.equal(isAlive({ ...identity, startedAt: "another time" }), false);
    child.kill("SIGKILL");
    await once(child, "close");
    assert.equal(isAlive(identity), false);
  });

  it("is found by ps where there is no /proc", { skip: unless("program:ps") }, () => {
    const found = identify(process.pid, "darwin");
    assert.match(found?.startedAt ?? "", /^\w{3} \w{3} +\d+ \d\d:\d\d:\d\d \d{4}$/);
    assert.deepEqual(identify(process.pid, "darwin"), found);
    assert.equal(identify(2 ** 22 + 1, "darwin"), undefined);
  });
});

import assert from "node:assert/strict";
import { chownSync, existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { unless } from "../../../test/lib/needs.ts";
import { NetworkState } from "../src/state.ts";
import { isShared, shareMarket, sudoUserOf, unshareMarket } from "../src/sudo.ts";

const user = { uid: 65_534, gid: 65_534 };

function setUp() {
  const record = { version: 1, startedAt: "", accounts: {}, providers: [], processes: [], clusterDirs: [] };
  const state = new NetworkState(
    scratchFolder({ "local.json": JSON.stringify(record), "network.json": "root's" }),
  );
  const home = scratchFolder();
  chownSync(home, user.uid, user.gid);
  return { state, home, own: new NetworkState(join(home, ".local/state/dekuper")) };
}

describe("a market that was started with sudo", { skip: unless("root") }, () => {
  it("is shared only with an ordinary user", () => {
    assert.deepEqual(
      [{}, { SUDO_UID: "0", SUDO_GID: "0" }, { SUDO_UID: "65534", SUDO_GID: "65534" }].map(sudoUserOf),
      [undefined, undefined, user],
    );
  });

  it("appears in that user's state folder, for them alone, until it stops", () => {
    const { state, home, own } = setUp();
    const shared = shareMarket(state, user, home);
    const { uid, mode } = statSync(own.networkFile);
    assert.deepEqual(
      [state.load()?.shared?.dir, uid, mode & 0o777, isShared(own)],
      [own.dir, user.uid, 0o600, true],
    );
    unshareMarket(shared, own.path("runs/local"));
    assert.equal(existsSync(own.dir), false);
  });

  it("leaves the user's own market alone", () => {
    const { state, home, own } = setUp();
    const first = shareMarket(state, user, home);
    for (const file of [own.networkFile, own.recordFile]) writeFileSync(file, "the user's");
    unshareMarket(first, own.path("runs/local"));
    const second = shareMarket(state, user, home);
    assert.deepEqual(
      [own.networkFile, join(second.dir, "network.json")].map((file) => readFileSync(file, "utf8")),
      ["the user's", "root's"],
    );
    unshareMarket(second, join(second.dir, "runs/local"));
    assert.equal(existsSync(join(second.dir, "network.json")), false);
  });
});

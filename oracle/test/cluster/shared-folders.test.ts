import assert from "node:assert/strict";
import { chmodSync, mkdirSync, statSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { SharedFolders } from "../../src/cluster/shared-folders.ts";

describe("a workstation's shared folders", () => {
  const source = scratchFolder({ "set/open": "", "set/closed": "", "private/open": "" });
  const modes = { "": 0o755, set: 0o755, "set/open": 0o644, "set/closed": 0o640, private: 0o700 };
  for (const [name, mode] of Object.entries(modes)) chmodSync(join(source, name), mode);
  const links = { latest: "set", whole: "/mnt/data/set", out: source, loop: "loop", up: "../.." };
  for (const [name, target] of Object.entries(links)) symlinkSync(target, join(source, name));
  mkdirSync(join(source, "empty"));
  const list = [
    { path: "/mnt/data", source },
    { path: "/mnt/group", source, gid: statSync(join(source, "set/closed")).gid },
    { path: "/mnt/unplugged", source: join(source, "empty") },
  ];
  const folders = new SharedFolders(() => list, 60_000);

  for (const [path, expected] of Object.entries({
    "/mnt/data/set/open": { readable: "/mnt/data/set/open" },
    "/mnt/data/set/other/file": { readable: "/mnt/data/set" },
    "/mnt/data/set/closed": { readable: "/mnt/data/set", isPrivate: true },
    "/mnt/group/set/closed": { readable: "/mnt/group/set/closed" },
    "/mnt/data/private/open": { readable: "/mnt/data", isPrivate: true },
    "/mnt/data/private/other": { readable: "/mnt/data", isPrivate: true },
    "/mnt/data/latest/open": { readable: "/mnt/data/latest/open" },
    "/mnt/data/whole/open": { readable: "/mnt/data/whole/open" },
    "/mnt/data/out/set": { readable: "/mnt/data" },
    "/mnt/data/up/etc": { readable: "/mnt/data" },
    "/mnt/data/loop": { readable: "/mnt/data" },
    "/mnt/database": {},
    "/mnt/unplugged": {},
  }))
    it(`finds as much of ${path} as a task would`, async () => {
      assert.deepEqual(await folders.find([path]), [expected]);
    });

  it("refuses a missing path for good, and an empty folder for now", async () => {
    const reasonFor = async (...sharedPaths: string[]) => (await folders.refusalOf({ sharedPaths }))?.reason;
    assert.equal(await reasonFor("/mnt/data/set", "/mnt/group"), undefined);
    assert.equal(await reasonFor("/mnt/unplugged", "/mnt/data/other"), "not-shared");
    assert.equal(await reasonFor("/srv/data"), "not-shared");
    assert.equal(await reasonFor("/mnt/data", "/mnt/unplugged/set"), "folder-unavailable");
  });

  it("waits only once for a file server that is down, and notices its return", async () => {
    const back = Promise.withResolvers<void>();
    const asked: string[] = [];
    const slow = new SharedFolders(
      () => list,
      1,
      async (path) => {
        asked.push(path);
        if (path.startsWith("/mnt/data")) await back.promise;
        return { readable: path };
      },
    );
    const paths = ["/mnt/data/a", "/mnt/data/b", "/mnt/group"];
    assert.deepEqual(await slow.find(paths), [{}, {}, { readable: "/mnt/group" }]);
    assert.deepEqual(asked, ["/mnt/data/a", "/mnt/group"]);
    back.resolve();
    await new Promise(setImmediate);
    assert.deepEqual(await slow.find(["/mnt/data/b"]), [{ readable: "/mnt/data/b" }]);
  });
});

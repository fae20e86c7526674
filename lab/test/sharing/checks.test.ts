import assert from "node:assert/strict";
import { chmodSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { checkAccess, checkKeys, checkList, checkPath, mountsOf } from "../../src/sharing/checks.ts";

const at = (source: string, owners = {}) => ({ path: "/mnt/data", source, ...owners });

test("refuses paths that a pod needs for itself, or cannot have", () => {
  for (const path of [
    "/",
    "/home",
    "/input",
    "/tmp/data",
    "/etc",
    "/usr/local/lib",
    "/root/data",
    "/opt/conda",
    "/var/lib",
  ])
    assert.throws(() => checkPath(path), /would cover a folder/, path);
  for (const path of ["/mnt/my data", "/mnt/a:b", "/mnt/\u001b[2J"])
    assert.throws(() => checkPath(path), /^[^\p{Cc}]*cannot be a path in a pod/u);
  assert.throws(() => checkPath("/mnt/no-such-folder"), /There is no folder/);
});

test("refuses a folder above or inside Dekuper's keys, also through a symlink", () => {
  const top = scratchFolder({
    "lib/node/state/journal": "",
    "people/ada/.config/dekuper/key": "",
    "people/ada/data/rows.csv": "",
    "deep/er/bob/.local/state/dekuper/labs/lab": "",
  });
  symlinkSync(join(top, "lib/node"), join(top, "alias"));
  const known = { keyPaths: [join(top, "alias")], homes: [join(top, "deep/er/bob")] };
  const check = (name: string) => checkKeys(at(join(top, name)), [], known);
  for (const name of ["lib", "lib/node", "lib/node/state", "people", "people/ada", "deep"])
    assert.throws(() => check(name), /Dekuper keeps keys in/, name);
  check("people/ada/data");
});

test("refuses a folder that tasks could not enter, and private files on NFS", () => {
  const source = scratchFolder();
  chmodSync(source, 0o750);
  assert.throws(() => checkAccess(at(source), []), /its mode is 750/);
  chmodSync(source, 0o755);
  const mountinfo = `1 0 8:1 / / rw - ext4 /dev/sda1 rw
2 1 0:50 / ${source}/old\\040sets rw shared:7 - nfs4 files:/sets rw
3 1 0:51 / ${source}-other rw - xfs /dev/sdb rw`;
  const mounts = mountsOf(source, mountinfo);
  assert.deepEqual(mounts, [
    { path: "/", type: "ext4" },
    { path: `${source}/old sets`, type: "nfs4" },
  ]);
  checkAccess(at(source), mounts);
  assert.throws(() => checkAccess(at(source, { gid: 4242 }), mounts), /does not have on nfs4/);
});

test("refuses nested folders, and more than an offer holds", () => {
  const check = (...paths: string[]) => checkList(paths.map((path) => ({ path, source: path })));
  check("/mnt/data", "/mnt/database");
  assert.throws(() => check("/mnt/data/set", "/mnt/data"), /set lies in \/mnt\/data/);
  assert.throws(() => check(..."abcdefghi".split("").map((name) => `/mnt/${name}`)), /at most 8 folders/);
});

import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { checkDisk } from "../../../src/monitoring/doctor/node-checks.ts";
import { diskLimitsOf, measureDisk } from "../../../src/storage/disk/disk-limits.ts";

const GIB = 2 ** 30;
const usual = { volumes: {}, diskOvercommit: 1 };
const shared = { sizeBytes: 2_000 * GIB, freeBytes: 1_000 * GIB, isShared: true };

it("limits follow the disk, and leave more free than a kubelet's 15 % only where one uses it", () => {
  const shares = { volumeBytes: 500 * GIB, downloadBytes: 1_000 * GIB };
  assert.partialDeepStrictEqual(diskLimitsOf(usual, shared), {
    ...shares,
    reserveBytes: 400 * GIB,
    copies: 3,
  });
  assert.partialDeepStrictEqual(diskLimitsOf(usual, { ...shared, isShared: false }), {
    ...shares,
    reserveBytes: GIB,
    copies: 2,
  });
  const set = { volumes: { maxBytes: 0 }, maxDownloadedBytes: 7, diskReserve: { share: 0.1 } };
  assert.partialDeepStrictEqual(diskLimitsOf(set, shared), {
    volumeBytes: 0,
    downloadBytes: 7,
    reserveBytes: 200 * GIB,
  });
});

it("a disk counts as the kubelet's if one of its folders lies on it, also before the state folder exists", () => {
  const folder = scratchFolder();
  const stateDir = join(folder, "not/yet");
  assert.equal(measureDisk(stateDir, ["/proc", folder]).isShared, true);
  assert.equal(measureDisk(stateDir, ["/proc", join(folder, "missing")]).isShared, false);
});

it("the doctor says how much `storage` a node's disk can sell beside its reserve", () => {
  assert.deepEqual(checkDisk(usual, shared), {
    check: "disk",
    ok: true,
    detail:
      "1000.0 GiB are free on the kubelet's disk, and 400.0 GiB stay so: running orders can have 200.0 GiB of `storage` together",
  });
  const full = checkDisk(usual, { ...shared, freeBytes: 399 * GIB });
  assert.deepEqual([full.ok, /diskReserve/.test(full.hint ?? "")], [false, true]);
});

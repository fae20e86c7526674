import assert from "node:assert/strict";
import { it } from "node:test";
import { DekuperError } from "@dekuper/protocol";
import { copySnapshot } from "../../src/leases/snapshot-copy.ts";

it("no file is copied before the disk has admitted what all workers must save", async () => {
  const lease = { envelope: { outputBytes: 500 } };
  const moments = [{ bytes: 1, output: { bytes: 20 } }, undefined, { bytes: 2, output: { bytes: 9_000 } }];
  const allocator = {
    admitSnapshot: (_: unknown, bytes: number) =>
      Promise.reject(new DekuperError("DISK_FULL", `${bytes} bytes`)),
  };
  const [bundles, deps] = [{ copy: () => assert.fail() }, { allocator, journal: { find: () => lease } }];
  await assert.rejects(
    copySnapshot(lease as never, { frozen: { moments } } as never, bundles as never, deps as never),
    { message: "523 bytes" },
  );
});

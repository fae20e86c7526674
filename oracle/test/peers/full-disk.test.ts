import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { describe, it } from "node:test";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { unless } from "../../../test/lib/needs.ts";
import type { BlobStore } from "../../src/storage/chunks/blob-store.ts";
import { createLogStore } from "../../src/storage/logs/log-store.ts";
import { closeAfter, type Ends } from "../close-after.ts";
import { aStore } from "../stores.ts";
import { aPart, type TestPart, taskIdOf } from "./network.ts";

// A small disk is a mount: that takes root, as the embedded cluster does.
describe("a full disk", { skip: unless("root") }, () => {
  /** Mounts an empty disk of 2 MiB until the test ends, and starts a store on it. */
  async function aDisk(t: Ends, minFreeBytes = 0) {
    const disk = scratchFolder();
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=2m,nr_inodes=1000", "tmpfs", disk]);
    t.after(() => execFileSync("umount", ["--lazy", disk])); // the stores close after this
    return { disk, store: await aStore(t, { dir: join(disk, "parts"), minFreeBytes }) };
  }
  const put = (store: BlobStore, { name, bytes }: TestPart) => store.put("given/all", name, bytes);

  it("is DISK_FULL for parts and logs, and everything continues when there is room again", async (t) => {
    const { disk, store } = await aDisk(t);
    const logs = closeAfter(t, createLogStore({ dir: join(disk, "logs"), secret: Buffer.alloc(32) }));
    const log = { taskId: taskIdOf(1), index: 1, rank: 0 };
    const small = aPart("small");
    await put(store, small);
    await logs.append(log, Buffer.from("one\n"), 0);
    await writeFile(join(disk, "ballast"), Buffer.alloc(1_300_000));

    const large = aPart(Buffer.alloc(1_500_000, "l"));
    await assert.rejects(put(store, large), { code: "DISK_FULL" });
    await assert.rejects(logs.append(log, large.bytes, 4), { code: "DISK_FULL" });
    assert.deepEqual(Buffer.from(await store.read(small.name)), small.bytes);

    await rm(join(disk, "ballast"));
    await logs.append(log, large.bytes, 4);
    assert.equal((await logs.size(log))?.bytes, 1_500_004);
    assert.deepEqual(await buffer(logs.whole(log)), Buffer.concat([Buffer.from("one\n"), large.bytes]));
    logs.close();
    await rm(join(disk, "logs"), { recursive: true });
    await put(store, aPart(Buffer.alloc(500_000, "m")));
  });

  it("is DISK_FULL before the last bytes are taken that the node needs for itself", async (t) => {
    const { store } = await aDisk(t, 1_900_000);
    await assert.rejects(put(store, aPart("a".repeat(200_000))), {
      code: "DISK_FULL",
      message: /nearly full/,
    });
  });

  it("is DISK_FULL for the smallest part when no byte is left", async (t) => {
    const { disk, store } = await aDisk(t);
    await writeFile(join(disk, "ballast"), Buffer.alloc(4_000_000)).catch(() => undefined);
    let refused: unknown;
    for (let index = 0; index < 500 && refused === undefined; index++)
      await put(store, aPart(`${index}`)).catch((error: unknown) => {
        refused = error;
      });
    assert.equal((refused as { code?: string } | undefined)?.code, "DISK_FULL");
    await rm(join(disk, "ballast"));
    await put(store, aPart("room again"));
  });
});

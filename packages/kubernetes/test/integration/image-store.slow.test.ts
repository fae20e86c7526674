import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, globSync, mkdirSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, describe, it } from "node:test";
import { ctrOf } from "../../src/images/ctr.ts";
import { adoptImageStore, ensureImageStore, withContainerd } from "../../src/images/image-store.ts";
import { defaultCacheDir, ensureBinaries, ensureImage } from "../../src/index.ts";
import { eventually, processesNaming, runElsewhere } from "../processes.ts";
import { binDir } from "./cluster-fixture.ts";
import { makeTestFolder } from "./test-folder.ts";

const folder = makeTestFolder();
const cacheDir = join(folder, "cache");

/** Makes the images and their store in a process of its own, which may be killed. */
function makeElsewhere() {
  return runElsewhere(`import { ensureImage } from "./images/ensure-image.ts";
    import { ensureImageStore } from "./images/image-store.ts";
    const [cacheDir, binDir] = ${JSON.stringify([cacheDir, binDir])};
    const images = [await ensureImage("busybox", { cacheDir })];
    process.stdout.write(await ensureImageStore({ cacheDir, binDir, images }));`);
}

describe("the store of images", () => {
  const stores = join(cacheDir, "kubernetes", "image-stores");
  const isImporting = async (): Promise<boolean> =>
    existsSync(stores) && readdirSync(stores).some((name) => name.endsWith(".run"));
  after(() => rmSync(folder, { recursive: true, force: true }));

  it("survives a killed import, which leaves no process behind", async () => {
    const child = makeElsewhere();
    await eventually("the import's start", isImporting, 2);
    child.kill("SIGKILL");
    await once(child, "exit");
    await eventually("the end of the importing containerd", async () => processesNaming(stores).length === 0);
  });

  it("keeps only the unpacked files of a large image, and still takes an image on top of it", async () => {
    const images = [await ensureImage("node", { cacheDir }), await ensureImage("dekuper", { cacheDir })];
    const store = await ensureImageStore({ cacheDir, binDir, images });
    const sizesOf = (pattern: string): number[] =>
      globSync(join(store, pattern)).map((path) => statSync(path).size);
    const { size } = statSync(process.execPath);
    assert.deepEqual(sizesOf("*/snapshots/*/fs/bin/node"), [size]);
    assert.equal(sizesOf("*/snapshots/*/fs/opt/dekuper/package.json").length, 1);
    const blobs = sizesOf("*/blobs/sha256/*");
    assert.ok(blobs.length > 0 && Math.max(...blobs) < size / 2, `blobs of ${blobs} bytes`);
  });

  it("is made once if two processes want it at the same time", async () => {
    const [left, right] = await Promise.all([1, 2].map(() => text(makeElsewhere().stdout)));
    assert.ok(left?.startsWith(stores) && left === right, `${left} and ${right}`);
    const images = [await ensureImage("busybox", { cacheDir })];
    assert.equal(await ensureImageStore({ cacheDir, binDir, images }), left);
    assert.deepEqual(
      readdirSync(stores).filter((name) => name.includes(".")),
      [],
    );
    assert.deepEqual(processesNaming(stores), []);
  });

  // A workstation and a local market on one machine share the cache, and each can be the first.
  it("opens in the packaged containerd if the newest one has made it", async () => {
    const programsOf = (distribution: "conda" | "source") =>
      ensureBinaries({ cacheDir: defaultCacheDir(), distribution });
    const image = await ensureImage("pause", { cacheDir: defaultCacheDir() });
    const store = await ensureImageStore({ cacheDir, binDir: await programsOf("source"), images: [image] });
    const [root, run, packaged] = [join(folder, "root"), join(folder, "run"), await programsOf("conda")];
    mkdirSync(run);
    await adoptImageStore(store, root);
    await withContainerd(packaged, root, run, async (socket) => {
      const checked = await ctrOf(packaged, socket)(["images", "check", "--snapshotter", "overlayfs"]);
      assert.match(checked, new RegExp(`^${image.reference} .* complete .* true\\s*$`, "m"));
    });
  });
});

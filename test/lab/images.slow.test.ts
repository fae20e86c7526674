import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { it } from "node:test";
import { defaultCacheDir, ensureImage, prepareCluster } from "@dekuper/kubernetes";
import { installImages } from "../../lab/src/images/install.ts";
import { registryHandler } from "../../lab/src/images/registry.ts";
import { importImage, withContainerd } from "../../packages/kubernetes/src/images/image-store.ts";
import { pullImages } from "../../packages/kubernetes/src/images/pull.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { serveSelfSigned } from "../../packages/protocol/test/tls-server.ts";

it("containerd pulls a lab's images", async (t) => {
  const cache = { cacheDir: defaultCacheDir() };
  const { binDir } = await prepareCluster({ ...cache, images: ["busybox"] });
  const [folder, root, configDir] = [scratchFolder(), scratchFolder(), scratchFolder()];
  const images = await installImages(folder, { ...cache, names: ["busybox", "agent", "dekuper"] });
  const { server, lab } = await serveSelfSigned(t, registryHandler(folder));
  const asked = new Set<string | undefined>();
  server.on("request", ({ url = "" }) => asked.add(url.split("/")[2]));

  await withContainerd(binDir, root, configDir, async (containerdSocket) => {
    const pull = (url = lab.url) =>
      pullImages({ ...lab, url, images }, binDir, { containerdSocket, configDir });

    await t.test("from no server with another certificate", async (t) => {
      const other = await serveSelfSigned(t, registryHandler(folder));
      await assert.rejects(pull(other.lab.url), {
        message: /^cannot pull the image busybox from \S+ tls: .*certificate/,
      });
    });

    await t.test("over TLS, except one that it has by digest", async () => {
      await importImage(binDir, containerdSocket, await ensureImage("busybox", cache));
      await pull();
      assert.deepEqual([...asked], ["agent", "dekuper"]);
      for (const file of ["bin/node", "opt/dekuper"])
        assert.equal(globSync(`*.overlayfs/snapshots/*/fs/${file}`, { cwd: root }).length, 1, file);
    });

    await t.test("only once, so that the founder's machine may be off", async () => {
      server.close().closeAllConnections();
      await assert.doesNotReject(pull());
    });
  });
});

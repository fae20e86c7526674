import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it, type TestContext } from "node:test";
import { labFetch, parseImage } from "@dekuper/protocol";
import { writeOciArchive } from "../../../packages/kubernetes/src/images/oci-archive.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { serveSelfSigned } from "../../../packages/protocol/test/tls-server.ts";
import { addImage } from "../../src/images/install.ts";
import { registryHandler } from "../../src/images/registry.ts";

const LAYER = "the layer's bytes";
const BLOB = `tiny/blobs/sha256:${hash("sha256", LAYER)}`;

async function aRegistry(t: TestContext, archive = "tiny.tar") {
  const [cache, folder] = [scratchFolder({ layer: LAYER }), scratchFolder({ secret: "key" })];
  const [tar, tag] = [join(cache, archive), "localhost/tiny:1"];
  const digest = await writeOciArchive({ layerFile: join(cache, "layer"), config: {}, tag, output: tar });
  const { lab } = await serveSelfSigned(t, registryHandler(folder));
  return {
    tar,
    digest,
    add: () => addImage(folder, { name: "tiny", tar, tag, reference: `localhost/tiny@${digest}` }),
    get: (path: string, init?: RequestInit) => labFetch(lab)(`${lab.url}/v2/${path}`, init),
  };
}

it("serves an image by digest after the cache is gone, and resumes a download", async (t) => {
  const { tar, digest, add, get } = await aRegistry(t, "tiny.tar.zst");
  await add();
  rmSync(tar);
  assert.equal(parseImage(await add()).digest, digest);
  assert.equal(
    `sha256:${hash("sha256", await (await get(`tiny/manifests/${digest}?ns=lab`)).text())}`,
    digest,
  );
  assert.equal(await (await get(BLOB)).text(), LAYER);
  const rest = await get(BLOB, { headers: { range: "bytes=12-" } });
  assert.deepEqual(
    [rest.status, rest.headers.get("content-range"), await rest.text()],
    [206, "bytes 12-16/17", "bytes"],
  );
  assert.equal((await get(BLOB, { headers: { range: "bytes=17-" } })).status, 416);
});

it("refuses writes, tags and other files", async (t) => {
  const { add, get } = await aRegistry(t);
  await add();
  for (const method of ["PUT", "POST", "DELETE"]) assert.equal((await get(BLOB, { method })).status, 405);
  for (const path of [
    "tiny/manifests/1",
    "tiny/blobs/..%2Fsecret",
    "tiny/blobs/",
    "_catalog",
    BLOB.replace("blobs", "manifests"),
  ])
    assert.equal((await get(path)).status, 404, path);
});

it("publishes no image from a damaged or truncated archive, and continues with a whole one", async (t) => {
  const { tar, digest, add, get } = await aRegistry(t);
  const whole = readFileSync(tar, "latin1");
  for (const damaged of [
    whole.replace(LAYER, LAYER.toUpperCase()),
    whole.slice(0, whole.indexOf(LAYER) + 3),
  ]) {
    writeFileSync(tar, damaged, "latin1");
    await assert.rejects(add(), { code: "IMAGE_FAILED" });
    assert.equal((await get(`tiny/manifests/${digest}`)).status, 404);
  }
  writeFileSync(tar, whole, "latin1");
  await add();
  assert.equal(await (await get(BLOB)).text(), LAYER);
});

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { planComponents } from "../src/control-plane/components.ts";
import { findRealGpus, gpuDevices } from "../src/devices/gpus.ts";
import { field, valuesOf } from "../src/devices/grpc.ts";
import { clusterLayout } from "../src/layout.ts";
import { clusterAddresses } from "../src/network/addresses.ts";
import type { ClusterSettings } from "../src/settings.ts";

it("a machine's own GPUs count if NVIDIA's CDI file is there, and pods get them from that file", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "cdi-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const program = join(folder, "nvidia-smi");
  const list = "0, NVIDIA GeForce RTX 4090, 24564\n1, Tesla T4, 15360\n2, NVIDIA GeForce RTX 4090, 24564";
  const script = `#!/bin/sh\nif [ $# = 0 ]; then echo '| Driver Version: 550.54   CUDA Version: 12.4 |'; else echo '${list}'; fi`;
  writeFileSync(program, script, { mode: 0o755 });
  assert.equal(await findRealGpus([folder], program), undefined);
  writeFileSync(join(folder, "nvidia.yaml"), "---\ncdiVersion: 0.5.0\nkind: nvidia.com/gpu\n");
  assert.equal(await findRealGpus([folder], join(folder, "missing")), undefined);
  const gpus = (await findRealGpus([join(folder, "none"), folder], program)) ?? assert.fail();
  const real = { cdiDir: folder, ids: ["0", "2"] };
  assert.deepEqual(gpus, {
    count: 2,
    product: "NVIDIA-GeForce-RTX-4090",
    memoryMiB: 24_564,
    cuda: "12.4",
    real,
  });
  assert.deepEqual(gpuDevices(gpus).ids, real.ids);
  const settings = {
    name: "a",
    gpus,
    addresses: clusterAddresses(0),
    binDir: "",
  } as unknown as ClusterSettings;
  const containerd = planComponents(clusterLayout("/state"), settings).find(
    ({ name }) => name === "containerd",
  );
  assert.equal(containerd?.env.CDI_DIR, folder);
});

it("fields of any length are encoded as protocol buffers", () => {
  assert.equal(field(2, "testing").toString("hex"), "120774657374696e67");
  const long = "x".repeat(300);
  assert.equal(field(1, long).subarray(0, 3).toString("hex"), "0aac02");
  assert.deepEqual(valuesOf(Buffer.concat([field(1, long), field(2, "no"), field(1, "b")]), 1).map(String), [
    long,
    "b",
  ]);
});

import assert from "node:assert/strict";
import { mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { describeRealGpus, findCdiDir } from "../../src/devices/cdi.ts";
import { findRealGpus } from "../../src/devices/gpus.ts";
import { field, valuesOf } from "../../src/devices/grpc.ts";
import { offerRealGpus } from "../../src/devices/real-gpus.ts";

const folders = new DisposableStack();
after(() => folders.dispose());

function folderWith(name: string, text: string): string {
  const { path } = folders.use(mkdtempDisposableSync(join(tmpdir(), "gpus-")));
  writeFileSync(join(path, name), text, { mode: 0o755 });
  return path;
}

const ROWS = `WARNING: infoROM is corrupted at gpu 0000:01:00.0
0, NVIDIA T400, 2048, GPU-a, 7.5, [N/A], 575.57.08
1, NVIDIA GeForce RTX 3060, 12288, GPU-b, 8.6, [N/A], 575.57.08
2, NVIDIA GeForce RTX 3060, 8192, GPU-c, 8.6, [N/A], 575.57.08
3, NVIDIA GeForce RTX 3060, 12280, GPU-d, 8.6, [N/A], 575.57.08
4, NVIDIA A100-PCIE-40GB, 40960, GPU-e, 8.0, Enabled, 575.57.08`;

function find(details: string, wanted = "all"): ReturnType<typeof findRealGpus> {
  const script = `#!/bin/sh\nif [ "$1" = --query ]; then echo '${details}'; else echo '${ROWS}'; fi; exit 14`;
  return findRealGpus([], join(folderWith("nvidia-smi", script), "nvidia-smi"), { wanted });
}

it("of mixed cards, the largest whole ones are offered, and the others are named", async () => {
  const { cards, leftOut } = await find("");
  assert.deepEqual(
    cards.map(({ uuid }) => uuid),
    ["GPU-d", "GPU-b"],
  );
  assert.deepEqual(leftOut, [
    "not offering GPU 0 (NVIDIA T400): one model at a time, see DEKUPER_REAL_GPUS",
    "not offering GPU 2 (NVIDIA GeForce RTX 3060): one model at a time, see DEKUPER_REAL_GPUS",
    "not offering GPU 4 (NVIDIA A100-PCIE-40GB): MIG is on",
  ]);
});

it("the user selects cards by index or UUID, and a card that is named twice counts once", async () => {
  const { cards, leftOut } = await find("", "0, GPU-a");
  assert.deepEqual([cards.map(({ name }) => name), leftOut], [["NVIDIA T400"], []]);
  await assert.rejects(find("", "7"), /DEKUPER_REAL_GPUS names "7"/);
  await assert.rejects(find("", "4"), /MIG is on/);
});

it("the CUDA version is read under either name, or else follows from the driver's", async () => {
  assert.equal((await find("CUDA Version      : 12.9")).cuda, "12.9");
  assert.equal((await find("KMD Version : 610.43.02\nCUDA UMD Version  : 13.3")).cuda, "13.3");
  assert.equal((await find("")).cuda, "12.8");
});

async function notesOf(script: string, setting = "", signal?: AbortSignal): Promise<string> {
  const env = { PATH: folderWith("nvidia-smi", `#!/bin/sh\n${script}`), DEKUPER_REAL_GPUS: setting };
  const notes: string[] = [];
  assert.equal(await offerRealGpus({ env, signal, onNote: (line) => notes.push(line) }), undefined);
  return notes.join("\n");
}

for (const [fault, script, cause] of [
  [
    "fails",
    "echo 'Failed to initialize NVML: Driver/library version mismatch'; echo more; exit 18",
    "version mismatch",
  ],
  ["is killed", "kill -KILL $$", "it ends with SIGKILL"],
  ["prints nothing", "", "it prints nothing"],
  ["prints something else", "echo No devices were found", "No devices were found"],
  ["knows no UUID", "echo '0, Orin, [N/A], [N/A], 8.7, [N/A], 540.4'", "names no UUID"],
] as const)
  it(`if nvidia-smi ${fault}, one line says why there is no real GPU`, async () => {
    assert.match(await notesOf(script), new RegExp(`^no real GPU: .*${cause}\\. Install .*$`));
  });

it("an nvidia-smi that hangs is given up", async () => {
  assert.match(
    await notesOf("trap '' TERM; exec sleep 600", "", AbortSignal.timeout(100)),
    /does not answer/,
  );
});

it("with DEKUPER_REAL_GPUS=none, nvidia-smi is not asked", async () => {
  assert.equal(await notesOf("exit 1", "none"), "");
});

it("our own CDI file tells Triton the folder into which it mounts the driver", () => {
  const folder = folderWith("libcuda.so.580", "");
  const libraries = { "libcuda.so.1": join(folder, "libcuda.so.580") };
  describeRealGpus(folder, [], { nvidiaSmi: "/bin/true", libraries, sharedDevices: [], cardDevices: {} });
  const { env, mounts } = JSON.parse(readFileSync(join(folder, "nvidia.json"), "utf8")).containerEdits;
  const driver = join(env[0].replace("TRITON_LIBCUDA_PATH=", ""), "libcuda.so.1");
  assert.ok(mounts.some(({ containerPath }: { containerPath: string }) => containerPath === driver));
});

it("NVIDIA's CDI file is used only if it names the cards, and its files exist", () => {
  const spec = (name: string, file: string): string =>
    folderWith(
      "nvidia.yaml",
      `kind: nvidia.com/gpu\ndevices:\n- name: ${name}\nmounts:\n- hostPath: ${file}\n`,
    );
  const unfit = [spec("0", "/bin/sh"), spec("GPU-a", "/usr/lib/libcuda.so.1.2.3"), "/missing"];
  const current = spec("GPU-a", "/bin/sh");
  assert.equal(findCdiDir(unfit, ["GPU-a"]), undefined);
  assert.equal(findCdiDir([...unfit, current], ["GPU-a"]), current);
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

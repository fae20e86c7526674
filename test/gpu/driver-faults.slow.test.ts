import assert from "node:assert/strict";
import { globSync, rmSync, writeFileSync } from "node:fs";
import { beforeEach, it } from "node:test";
import { offerRealGpus } from "@dekuper/kubernetes";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { useStandInDriver } from "./driver/stand-in.ts";
import { LIST_CARDS, up } from "./own-cards.ts";

await useStandInDriver();
beforeEach(() => useStandInDriver());

for (const [files, line] of [
  ["/dev/nvidia-uvm", /nvidia-uvm is missing\. Install nvidia-modprobe/],
  ["/usr/lib/*/libcuda.so*", /no libcuda\.so\.1\. Install libcuda1/],
  ["/usr/lib/*/libnvidia-ml.so*", /couldn't find libnvidia-ml\.so.* Install NVIDIA's driver/],
] as const)
  it(`without ${files}, one line says what to install`, async () => {
    for (const path of globSync(files)) rmSync(path);
    const notes: string[] = [];
    assert.equal(await offerRealGpus({ onNote: (note) => notes.push(note) }), undefined);
    assert.equal(notes.length, 1);
    assert.match(notes.join(), line);
  });

it("after a boot, nvidia-modprobe is asked for the device that CUDA needs", async () => {
  rmSync("/dev/nvidia-uvm");
  const script = '#!/bin/sh\n[ "$*" = "-u -c=0" ] && mknod /dev/nvidia-uvm c 1 3';
  writeFileSync("/usr/bin/nvidia-modprobe", script, { mode: 0o755 });
  const gpus = await offerRealGpus({ onNote: assert.fail });
  assert.ok(gpus?.real.files.sharedDevices.includes("/dev/nvidia-uvm"));
});

for (const [kind, isolation] of [
  ["namespaces", ""],
  ["plain processes", "none"],
] as const)
  it(`a driver that only LD_LIBRARY_PATH names reaches pods in ${kind}`, async () => {
    const [stubs, folder] = [scratchFolder({ "libcuda.so": "" }), scratchFolder()];
    for (const path of globSync("/usr/lib/*/{libcuda.so*,libnvidia-*}"))
      await runCommand("mv", [path, folder]);
    await runCommand("/sbin/ldconfig", []);
    const env = { LD_LIBRARY_PATH: `${stubs}:${folder}`, DEKUPER_LIGHT_ISOLATION: isolation };
    await using market = await up({ providers: 1, env });
    const { user } = market;
    const script = `${LIST_CARDS}; python3 -c 'import ctypes; print("init", ctypes.CDLL("libcuda.so.1").cuInit(0))'`;
    assert.match(await user.run("run", user.task("job", script, { gpu: 1 })), /RTX 4090.*init 0/s);
  });

it("if the driver is not loaded, the market starts with simulated GPUs", async () => {
  rmSync("/dev/nvidiactl");
  await using market = await up({ providers: 1 });
  assert.match(
    market.said,
    /no real GPU: .*couldn't communicate with the NVIDIA driver.*H100\S* \(simulated\)/,
  );
  const { user } = market;
  assert.match(await user.run("run", user.task("job", "nvidia-smi -L", { gpu: 1 })), /H100/);
});

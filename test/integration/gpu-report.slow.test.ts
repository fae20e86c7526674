/** `npm run test:gpu`, as far as simulated GPUs allow. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { clusterLayout, startCluster, stopCluster } from "@dekuper/kubernetes";
import { freePort } from "../../devnet/market/src/ports.ts";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { binDir, cacheDir } from "../../packages/kubernetes/test/integration/cluster-fixture.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { pullImage, testOnGpus } from "../gpu/steps.ts";
import { until } from "../kit/until.ts";
import { installRegistry } from "../provider/programs.ts";

process.env.TMPDIR = tmpdir();
process.env.DEKUPER_REAL_GPUS = "none";

it("the test for real GPUs passes on the CPU, and its report has the logs", async (t) => {
  const reportFile = join(scratchFolder({}), "report.txt");
  const hasPassed = await testOnGpus({ gpus: 2, device: "cpu", reportFile, signal: t.signal });
  const report = readFileSync(reportFile, "utf8");
  assert.ok(hasPassed, report);
  assert.deepEqual(report.match(/^(tools|extension|kernel|compile)(?= +skipped$)/gm), ["tools", "extension"]);
  assert.match(report, /^tune +passed\nexample +passed\nas-user-1000 +passed$/m);
  assert.match(report, /the providers' weights: (\w{64}) \1/);
  assert.match(report, /the end of .*daemon\.log\n./);
  assert.match(report, /the end of .*containerd\.log/);
});

it("it fails with the cause in its report if the market does not start", async (t) => {
  const reportFile = join(scratchFolder({}), "report.txt");
  assert.equal(
    await testOnGpus({ gpus: 1, device: "cuda", image: "torch:latest", reportFile, signal: t.signal }),
    false,
  );
  assert.match(readFileSync(reportFile, "utf8"), /^market +failed$.*^run +did not run$.*"torch:latest"/ms);
});

it("it pulls its image from a registry, or says why it cannot", async (t) => {
  const host = `127.0.0.1:${await freePort()}`;
  const folder = scratchFolder();
  const [stateDir, config] = [join(folder, "cluster"), join(folder, "registry.yaml")];
  const storage = { filesystem: { rootdirectory: join(folder, "registry") } };
  writeFileSync(config, JSON.stringify({ version: "0.1", storage, http: { addr: host } }));
  const registry = spawn(await installRegistry(), ["serve", config], { stdio: "ignore" });
  t.after(() => registry.kill());
  t.after(() => stopCluster(stateDir, { remove: true }));
  const { images } = await startCluster({ name: "pulling", stateDir, cacheDir, images: ["busybox"] });
  const own = images.find(({ name }) => name === "busybox")?.reference ?? assert.fail();
  const image = own.replace(/.*@/, `${host}/torch@`);
  const address = ["--address", clusterLayout(stateDir).containerdSocket, "--namespace", "k8s.io"];
  const ctr = (...args: string[]) => runCommand(join(binDir, "ctr"), [...address, "images", ...args]);
  await until("the registry", () => fetch(`http://${host}/v2/`).catch(() => undefined));
  await assert.rejects(pullImage(stateDir, image, t.signal), /cannot be pulled: .*not found/s);
  await ctr("push", "--local", "--plain-http", `${host}/torch:1`, own);
  await pullImage(stateDir, image, t.signal);
  assert.ok((await ctr("list", "--quiet")).includes(image));
});

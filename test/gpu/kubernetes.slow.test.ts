import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { clusterLayout } from "@dekuper/kubernetes";
import { freePort } from "../../devnet/market/src/ports.ts";
import { ctrOf } from "../../packages/kubernetes/src/images/ctr.ts";
import { type ClusterSettings, readJson } from "../../packages/kubernetes/src/settings.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { until } from "../kit/until.ts";
import { installRegistry } from "../provider/programs.ts";
import { INDEX_HOSTS, testPrograms } from "./cards/on-card.ts";
import { RTX_4090 } from "./driver/cards.ts";
import { useStandInDriver } from "./driver/stand-in.ts";
import { LIST_CARDS, TORCH_TASK, testCudaImage, testOwnCards, up, WORKSTATION } from "./own-cards.ts";
import { addRuntime } from "./runtime/build.ts";
import { passSelfTest, pullImage } from "./steps.ts";

await useStandInDriver({ cards: WORKSTATION });

it("the embedded Kubernetes without NVIDIA's toolkit", async ({ signal }) => {
  await using market = await up({ isRoot: true, providers: 1, hosts: INDEX_HOSTS });
  const { user, record } = market;
  assert.equal(record.network.light, undefined);
  await testOwnCards(market, LIST_CARDS);

  await it("shows the first task with torch and a GPU what it waits for", async () => {
    const run = user.startOnTerminal(
      "run",
      user.task("first", "true", { ...TORCH_TASK, gpu: 1 }),
      "--yes",
      "--wait",
    );
    await run.until(/(preparing|installing) PyTorch \S+ for CUDA/);
    assert.equal(await run.ended, 0, run.tail());
  });
  await testCudaImage(market);

  // These depend on the image's compilers and headers, and on where the driver is mounted.
  await addRuntime(user.project, RTX_4090);
  await testPrograms(user, { only: /^(compile-|llama-(older|no-compiler))/ });

  await it("passes the self-test of `npm run test:gpu`, and gives user 1000 a card and a CUDA torch", async () => {
    await passSelfTest(market.state, market.provider(0), signal, { DEKUPER_ORACLE_USER_NAMESPACES: "false" });
    const command = `${LIST_CARDS}; python3 -c 'import os, torch; print(os.getuid(), "has CUDA", torch.version.cuda)'`;
    const log = await user.run("run", user.task("plain", command, { ...TORCH_TASK, gpu: 1 }), "--wait");
    assert.match(log, /RTX 4090.*1000 has CUDA 13/s);
  });

  await it("pulls the image of `npm run test:gpu` from a registry, or says why it cannot", async (t) => {
    const [host, folder] = [`127.0.0.1:${await freePort()}`, scratchFolder()];
    const [clusterDir = "", config] = [record.clusterDirs[0], join(folder, "registry.yaml")];
    const storage = { filesystem: { rootdirectory: join(folder, "registry") } };
    writeFileSync(config, JSON.stringify({ version: "0.1", storage, http: { addr: host } }));
    const registry = spawn(await installRegistry(), ["serve", config], { stdio: "ignore" });
    t.after(() => registry.kill());
    const own = record.network.images.busybox ?? assert.fail();
    const image = own.replace(/.*@/, `${host}/torch@`);
    const { clusterFile, containerdSocket } = clusterLayout(clusterDir);
    const ctr = ctrOf(readJson<ClusterSettings>(clusterFile)?.binDir ?? assert.fail(), containerdSocket);
    await until("the registry", () => fetch(`http://${host}/v2/`).catch(() => undefined));
    await assert.rejects(pullImage(clusterDir, image, signal), /cannot be pulled: .*not found/s);
    await ctr(["images", "push", "--local", "--plain-http", `${host}/torch:1`, own]);
    await pullImage(clusterDir, image, signal);
    assert.ok((await ctr(["images", "list", "--quiet"])).includes(image));
  });
});

import assert from "node:assert/strict";
import { once } from "node:events";
import { globSync, mkdirSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { it } from "node:test";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { RTX_4090 } from "./driver/cards.ts";
import { useStandInDriver } from "./driver/stand-in.ts";
import { up } from "./own-cards.ts";

await useStandInDriver({ cards: [RTX_4090] });

it("an install of torch that fails names its cause, costs nothing, and is tried again", async () => {
  await using cleanUp = new AsyncDisposableStack();
  // The tasks meet an empty cache, and a package index that has nothing.
  const cache = join(defaultCacheDir(), "cuda-torch");
  mkdirSync(cache, { recursive: true });
  await runCommand("mount", ["-t", "tmpfs", "-o", "size=20g", "tmpfs", cache]);
  cleanUp.defer(async () => void (await runCommand("umount", [cache])));

  let mayAnswer = Promise.withResolvers<void>();
  const index = createServer((_, response) => mayAnswer.promise.then(() => response.writeHead(404).end()));
  await once(cleanUp.use(index).listen(0, "127.0.0.1"), "listening");
  const env = { UV_DEFAULT_INDEX: `http://127.0.0.1:${(index.address() as AddressInfo).port}` };
  const { user } = cleanUp.use(await up({ env, providers: 1 }));

  const balance = await user.json("account");
  for (const name of ["first", "second"]) {
    mayAnswer = Promise.withResolvers();
    const run = user.startOnTerminal(
      "run",
      user.task(name, "true", { template: "pytorch", gpu: 1 }),
      "--yes",
    );
    await run.until(/installing PyTorch \S+ for CUDA \S+ 0\.00 of \S+ GB/);
    mayAnswer.resolve();
    assert.notEqual(await run.ended, 0);
    assert.match(run.stdout().replace(/\s+/g, " "), /installing PyTorch failed: Because \S+ was not found/);
  }
  assert.deepEqual(await user.json("account"), balance);
  assert.deepEqual(globSync("*/wheels-*", { cwd: cache }), []);
});

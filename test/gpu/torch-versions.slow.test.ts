/** `dekuper.torch` runs with the torch of the task's image. The local image has 2.6; these are the oldest and the newest. */
import { join } from "node:path";
import { it } from "node:test";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { ensureTool } from "../../packages/kubernetes/src/tools/install.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { Program } from "../kit/program.ts";
import { root } from "../lib/run-suite.ts";
import { lightImageFor } from "./downloads.ts";
import { H100 } from "./driver/cards.ts";

const OLDEST = { name: "oldest-torch", specs: ["pytorch=1.13.1=cpu*", "python=3.8"], locked: {} };

async function testWith(prefix: string): Promise<void> {
  const library = join(root, "packages/python");
  await new Program(join(prefix, "bin/python3"), ["-B", "-m", "unittest"], {
    cwd: join(library, "test"),
    env: { PYTHONPATH: library, OMP_NUM_THREADS: "1", CUDA_VISIBLE_DEVICES: "", TMPDIR: scratchFolder() },
  }).output();
}

it("dekuper.torch passes its tests with torch 1.13 and Python 3.8", async () => {
  await testWith(await ensureTool(OLDEST, { cacheDir: defaultCacheDir() }));
});

it("dekuper.torch passes its tests with the newest CUDA build of torch, on the CPU", async () => {
  await testWith(await lightImageFor(H100));
});

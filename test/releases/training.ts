import { join } from "node:path";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { ensureLightImage } from "../../devnet/light/src/images/images.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { type Env, Program } from "../kit/program.ts";
import type { Version } from "./version.ts";

/** The end of a training: the steps since its last start, and the model. */
export interface Trained {
  readonly steps: number;
  readonly weights: readonly number[];
}

/** Runs `training.py` with a version's `dekuper.torch`, and returns the trainings that have finished. */
export async function train(
  version: Version,
  checkpointDirs: readonly string[],
  env: Env = {},
): Promise<Trained[]> {
  const { folder = "" } = await ensureLightImage("torch", { cacheDir: defaultCacheDir() });
  const script = join(import.meta.dirname, "training.py");
  const training = new Program(join(folder, "bin/python3"), ["-B", script, ...checkpointDirs], {
    cwd: scratchFolder(),
    env: {
      PYTHONPATH: join(version.folder, "packages/python"),
      OMP_NUM_THREADS: "1",
      DEKUPER_PROVIDERS: "1",
      ...env,
    },
  });
  const output = await training.output();
  if (/^Traceback/m.test(training.stderr())) throw new Error(training.stderr());
  return (output.match(/^\{.*/gm) ?? []).map((line) => JSON.parse(line));
}

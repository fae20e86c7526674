/**
 * The stand-in runtime lets a CUDA build of torch use a card of the stand-in driver. It is a folder that a task uploads and
 * activates, so the task's image, packages and programs stay as they are. docs/internals/testing.md says what it shows.
 */
import { globSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../../../packages/kubernetes/src/machine/command.ts";
import { writeFiles } from "../../../packages/protocol/test/scratch.ts";
import { lightImageFor } from "../downloads.ts";
import type { StandInCard } from "../driver/cards.ts";

const FOLDER = "stand-in";

/** The flags that give a run of `dekuper` the runtime, in a project that has it. */
export const RUNTIME_FLAGS: readonly string[] = ["--input", FOLDER, "--setup", `. ${FOLDER}/activate`];

/** Adds the runtime to a project. The stand-in driver must be installed. */
export async function addRuntime(project: string, card: StandInCard): Promise<void> {
  const folder = join(project, FOLDER);
  const [wheels = ""] = globSync(join(await lightImageFor(card), "lib/python3.??/site-packages"));
  mkdirSync(folder);
  writeFiles(folder, {
    activate: `export LD_PRELOAD="$PWD/${FOLDER}/runtime.so" PYTHONPATH="$PWD/${FOLDER}:$PYTHONPATH"\n`,
    "cpu_values.py": readFileSync(join(import.meta.dirname, "cpu_values.py")),
    "cpu_values-1.dist-info/METADATA": "Metadata-Version: 2.1\nName: cpu-values\nVersion: 1\n",
    "cpu_values-1.dist-info/entry_points.txt": "[torch.backends]\ncpu_values = cpu_values:enable\n",
  });
  // The structures differ between versions of CUDA. Only Triton's copy of the headers has those of the compiler.
  await runCommand("gcc", [
    ...globSync(join(wheels, "nvidia/{cu13,cuda_runtime}/include")).flatMap((path) => ["-I", path]),
    ...["-idirafter", join(wheels, "triton/backends/nvidia/include"), "-std=gnu23", "-shared", "-fPIC"],
    ...["-o", join(folder, "runtime.so"), ...globSync(join(import.meta.dirname, "*.c")), "-l:libcuda.so.1"],
  ]);
}

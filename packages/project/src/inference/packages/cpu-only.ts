/**
 * Finds a framework that will be installed without CUDA, so that a task's GPUs would stay idle. Projects often pair a CPU
 * build of one framework with a GPU build of another, so there is no finding if another one may use the GPUs.
 */

import type { TaskWarning } from "@dekuper/protocol";
import type { InstallRecipe } from "./recipe.ts";
import type { Requirement } from "./versions.ts";

const GPU_FRAMEWORK = /^(?:py)?(torch|jax|tensorflow|cupy|onnxruntime|paddle|xgboost)(?:$|-(?:cpu|gpu|cuda))/;
/** Libraries that train with JAX. Beside them, torch and TensorFlow only load the data. */
const JAX_TRAINERS = ["flax", "optax", "haiku", "equinox"];

/** An extra such as `jax[cuda12]`, its plugin in a lock file, or a build for CUDA. */
const bringsCuda = ({ name, extras = "", versions }: Requirement): boolean =>
  /cuda|gpu/.test(extras) || (name.startsWith("jax") && /cuda/.test(name + versions));

/** `script` is the text of the main script. If that trains with torch, JAX belongs to another part of the project. */
export function cpuOnlyFindings(
  { requirements, options, torch, cuda }: InstallRecipe,
  imports: ReadonlySet<string>,
  script = "",
): TaskWarning[] {
  const frameworksIn = (names: readonly string[]): string[] =>
    names.flatMap((name) => GPU_FRAMEWORK.exec(name)?.[1] ?? []);
  const imported = frameworksIn([...imports]);
  const listed = frameworksIn([...requirements.map(({ name }) => name), ...(torch ? ["torch"] : [])]);
  const used = imported.length > 0 ? imported : listed;
  const usesOnly = (framework: string): boolean => used.length > 0 && used.every((one) => one === framework);
  if (torch !== undefined && cuda === "cpu" && usesOnly("torch")) {
    const message = `${torch.pin.file} asks for ${torch.pin.name} without CUDA, which cannot use the GPUs. List a CUDA build.`;
    return [{ kind: "cpu-only-packages", message }];
  }
  const trainsWithJax =
    usesOnly("jax") || (JAX_TRAINERS.some((name) => imports.has(name)) && !script.includes(".backward("));
  // conda-forge picks a build for the machine by itself.
  if (!trainsWithJax || requirements.some(bringsCuda) || options.some((one) => one.startsWith("--conda ")))
    return [];
  const file = requirements.find(({ name }) => name === "jax")?.file ?? "The project";
  const message = `${file} gets jax without CUDA, which trains on the CPU. To use the GPUs, list jax[cuda12].`;
  return [{ kind: "cpu-only-packages", message }];
}

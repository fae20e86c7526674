import type { InstallRecipe } from "./recipe.ts";
import type { Requirement } from "./versions.ts";

/** An extra such as `jax[cuda12]`, its plugin in a lock file, or a build for CUDA. */
const bringsCuda = ({ name, extras = "", versions }: Requirement): boolean =>
  /cuda|gpu/.test(extras) || (name.startsWith("jax") && /cuda/.test(name + versions));

/** Warns if a task with GPUs gets a JAX that can only use the CPU. conda-forge picks a build for the machine by itself. */
export function jaxWarnings(
  { requirements, options }: InstallRecipe,
  imports: ReadonlySet<string>,
): InstallRecipe["warnings"] {
  const listed = requirements.find(({ name }) => name === "jax");
  const isUsed = imports.has("jax") || (listed !== undefined && !imports.has("torch"));
  if (!isUsed || requirements.some(bringsCuda) || options.some((option) => option.startsWith("--conda ")))
    return [];
  const message = `${listed?.file ?? "The project"} gets jax without CUDA, which trains on the CPU. To use the GPUs, list jax[cuda12].`;
  return [{ kind: "jax-without-cuda", message }];
}

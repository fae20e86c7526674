import { mkdir, readdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { DekuperError } from "@dekuper/protocol";
import { renderRecipeTask } from "@dekuper/tune/recipes";
import type { CommandContext } from "../../../context/context.ts";
import type { CommandResult } from "../../../context/handler.ts";
import { withTaskFlags } from "../../../task/task-flags.ts";
import { formatRunCommand } from "../../../task/typed-task.ts";
import type { TuneFlags } from "./flags.ts";
import { prepareRecipe } from "./prepare.ts";

/** Writes the task into a new or empty folder. Flags for the machine and the limits go into its file, and the others into the suggested command. */
export async function eject(
  context: CommandContext,
  path: string,
  flags: TuneFlags,
  folder: string,
): Promise<CommandResult> {
  const refuse = (why: string): Error =>
    new DekuperError("USAGE", `--eject: ${folder} ${why}.`, { hint: "Give the name of a new folder." });
  const created = await mkdir(folder, { recursive: true }).catch(({ code }) =>
    Promise.reject(refuse(`cannot be created: ${code}`)),
  );
  if ((await readdir(folder)).length > 0) throw refuse("is not empty");
  const taskPath = join(folder, "task.yaml");
  const {
    gpu: _,
    start: __,
    cpu,
    memory,
    storage,
    workers,
    duration,
    budget,
    image,
    name,
    ...others
  } = flags;
  try {
    const { task, data } = await prepareRecipe(context, path, flags, folder);
    const options = {
      cpu,
      memory,
      storage,
      workers,
      duration,
      budget,
      image,
      name,
    } as CommandContext["options"];
    await writeFile(
      taskPath,
      renderRecipeTask((await withTaskFlags({ env: {}, options }, taskPath, task)) ?? task),
    );
    return {
      json: { taskPath, data },
      print: (out) => {
        out.paragraph(`${folder} has the task, its script train.py, and the checked rows.`);
        out.next(formatRunCommand([taskPath], others, false, context.env));
      },
    };
  } catch (error) {
    const written = created ? [folder] : (await readdir(folder)).map((entry) => join(folder, entry));
    for (const own of written) await rm(own, { recursive: true, force: true });
    throw error;
  }
}

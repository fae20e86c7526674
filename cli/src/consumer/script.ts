import { readdir, readFile, writeFile } from "node:fs/promises";
import { basename, dirname, join, parse as parsePath } from "node:path";
import { DekuperError, parseGpu, parseTaskFile, type TaskFile } from "@dekuper/protocol";
import { Document, parseDocument } from "yaml";
import { quoted } from "../invocation.ts";

/** Programs that run scripts, by file extension. */
const KINDS: Readonly<Record<string, { readonly template: string; readonly program: string }>> = {
  ".py": { template: "pytorch", program: "python3" },
  ".sh": { template: "batch", program: "sh" },
};

/** If one of these is beside a script, its folder is a project, and the whole folder is sent. Otherwise the script and its modules are. */
const PROJECT = [".git", "pyproject.toml", "requirements.txt", "setup.py", "environment.yml"];

/** Command-line options for a script. */
export interface ScriptOptions {
  /** Such as `H100` or `8x H100`. */
  readonly gpu?: string | undefined;
}

/** A task from the command line. */
export interface NamedTask {
  /** Of its task file. */
  readonly path: string;
  /** New text for the task file, or undefined if it need not change. */
  readonly text?: string;
  /** The parsed `text`. */
  readonly file?: TaskFile;
}

/**
 * Finds the task file for the arguments, which may name a script. For `train.py` it is `train.task.yaml`
 * beside it. The first run creates it, and later runs change only what the command line sets. Throws `USAGE`
 * if options for a script follow a task file.
 */
export async function findTask(
  [named = "", ...args]: readonly string[],
  { gpu }: ScriptOptions,
): Promise<NamedTask> {
  const { name, ext } = parsePath(named);
  const kind = KINDS[ext];
  if (kind === undefined) {
    const given = gpu === undefined ? args[0] : "--gpu";
    if (given === undefined) return { path: named };
    throw new DekuperError("USAGE", `${given} goes with a script, such as train.py.`, {
      hint: `Write it into ${named}: \`gpu\` below \`resources\`, and all arguments into \`command\`.`,
    });
  }
  if (gpu !== undefined) parseGpu(gpu); // the error must name the option, not the file that does not exist yet
  const script = basename(named);
  const beside: readonly string[] = await readdir(dirname(named)).catch(() => []);
  if (!beside.includes(script))
    throw new DekuperError("INPUT_MISSING", `There is no script ${named}.`, {
      details: { path: named },
      hint: "Correct the path; it is relative to the folder in which you are.",
    });
  const path = join(dirname(named), `${name}.task.yaml`);
  const before = await readFile(path, "utf8").catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT") throw error;
  });
  const inputs = PROJECT.some((mark) => beside.includes(mark)) ? ["."] : await withModules(named, beside);
  const document = before === undefined ? newTask({ name, script, inputs, ...kind }) : parseDocument(before);
  if (args.length > 0) document.set("command", [kind.program, script, ...args].map(quoted).join(" "));
  if (gpu !== undefined) document.setIn(["resources", "gpu"], gpu);
  const text = document.toString({ lineWidth: 0 });
  return text === before ? { path } : { path, text, file: parseTaskFile(text, basename(path)) };
}

/** Returns the `dekuper run` command line for these arguments. */
export function runCommand(args: readonly string[], { gpu }: ScriptOptions): string {
  const [named = "", ...more] = args.map(quoted);
  const options = gpu === undefined ? [] : ["--gpu", quoted(gpu)];
  return ["dekuper run", named, ...options, ...(more.length === 0 ? [] : ["--", ...more])].join(" ");
}

/** Writes the task file if it is new or has changed. Call it after the hire, to save only settings that a provider accepted. */
export async function saveTask({ path, text }: NamedTask, note: (line: string) => void): Promise<void> {
  if (text === undefined) return;
  await writeFile(path, text);
  note(`Saved ${path}. Edit it to change how the script runs.`);
}

/** Returns a script's name, and those of the modules and packages beside it that it imports. */
async function withModules(script: string, beside: readonly string[]): Promise<string[]> {
  const names = new Set([basename(script)]);
  for (const name of names) {
    const text = name.endsWith(".py") ? await readFile(join(dirname(script), name), "utf8") : "";
    for (const [, module] of text.matchAll(/^\s*(?:from|import) +(\w+)/gm))
      for (const other of beside) if (other === module || other === `${module}.py`) names.add(other);
  }
  return [...names];
}

function newTask(
  task: Record<"name" | "script" | "template" | "program", string> & { inputs: string[] },
): Document {
  const { name, script, inputs, template, program } = task;
  const document = new Document({
    name,
    template,
    command: [program, script].map(quoted).join(" "),
    inputs,
    resources: { cpu: 2, memory: "8Gi", storage: "10Gi", duration: "1h" },
  });
  document.commentBefore = ` Settings for \`dekuper run ${script}\`. Add other files that the script needs to inputs.`;
  return document;
}

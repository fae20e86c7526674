import { createReadStream } from "node:fs";
import { readdir, readFile, writeFile } from "node:fs/promises";
import { basename, dirname, join, parse as parsePath } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { type Market, pythonStarter, resourcesFor, scriptStarter } from "@dekuper/client";
import { readSettingsFile } from "@dekuper/client/node";
import { DekuperError, type Machine, parseGpu, parseTaskFile, type TaskFile } from "@dekuper/protocol";
import { Document, parseDocument, visit } from "yaml";
import { quoted } from "../invocation.ts";
import { type ProviderFlags, providerWords } from "../running/provider-flags.ts";
import { type NamedTask, type TaskFlags, taskFlagWords } from "../running/task-flags.ts";
import { type Installation, installationOf, withPackages } from "./script-packages.ts";
import { sweptArgument } from "./sweep-words.ts";

/** Templates for scripts, by file extension. */
const TEMPLATES: Readonly<Record<string, string>> = { ".py": "pytorch", ".ipynb": "pytorch", ".sh": "batch" };

/** What `scriptStarter` returns, at the beginning of a saved command. */
const STARTER = /^(sh|"\$\(command -v [^)]*\)"( -\S+( pipefail)?)*) $/;
/** Bytes of a script that decide which program starts it. */
const SEARCHED_BYTES = 256 * 1024;

/** If one of these is beside a script, its folder is a project, and the whole folder is sent. Otherwise the script and its modules are. */
export const PROJECT = [".git", "pyproject.toml", "requirements.txt", "setup.py", "environment.yml"];

/** Command-line options for a script. */
export interface ScriptOptions {
  /** Such as `H100` or `8x H100`. */
  readonly gpu?: string | undefined;
  /** Such as `lr=1e-3,1e-4`. */
  readonly sweep?: readonly string[] | undefined;
}

/**
 * Finds the task file for the arguments, which may name a script. For `train.py` it is `train.task.yaml`
 * beside it. The first run creates it, and later runs change only what the command line sets. Throws `USAGE`
 * if options for a script follow a task file.
 */
export async function findTask(
  [named = "", ...args]: readonly string[],
  { gpu, sweep = [] }: ScriptOptions,
  market?: Pick<Market, "nodes">,
): Promise<NamedTask> {
  const { name, ext } = parsePath(named);
  const template = TEMPLATES[ext];
  if (template === undefined) {
    const given = gpu === undefined ? args[0] : "--gpu";
    if (given === undefined) return { path: named };
    throw new DekuperError("USAGE", `${given} goes with a script, such as train.py.`, {
      hint: `Write it into ${named}: \`gpu\` below \`resources\`, and all arguments into \`command\`.`,
    });
  }
  const wish = parseGpu(gpu ?? 0); // the error must name the option, not the file that does not exist yet
  const script = basename(named);
  const beside: readonly string[] = await readdir(dirname(named)).catch(() => []);
  if (!beside.includes(script))
    throw new DekuperError("INPUT_MISSING", `There is no script ${named}.`, {
      details: { path: named },
      hint: "Correct the path; it is relative to the folder in which you are.",
    });
  const path = join(dirname(named), `${name}.task.yaml`);
  const before = await readSettingsFile(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT") throw error;
  });
  const source = await beginningOf(named);
  // papermill saves the notebook with its outputs after each cell, and takes parameters such as `-p lr 0.1`.
  const words =
    ext === ".ipynb"
      ? [script, `/output/${script}`, "--log-output", "--no-progress-bar", "-k", "python3"]
      : [script];
  const commandOf = (program: string) =>
    [
      ext === ".ipynb" ? "papermill" : program,
      ...words.map(quoted),
      ...args.map((argument) => sweptArgument(argument, sweep)),
    ].join(" ");
  if (before === undefined) {
    const command = commandOf(ext === ".py" ? pythonStarter(source, wish.count) : scriptStarter(source));
    const nodes = wish.count > 0 ? await market?.nodes() : undefined;
    const machines: Machine[] = nodes?.flatMap(({ offer }) => offer?.machines ?? []) ?? [];
    const own = ext === ".sh" ? undefined : await installationOf(dirname(named), beside);
    const installation = ext === ".ipynb" ? withPackages(own, "papermill ipykernel") : own;
    const inputs = PROJECT.some((mark) => beside.includes(mark)) ? ["."] : await withModules(named, beside);
    const text = textOf(
      newTask({ name, script, inputs, template, command }, resourcesFor(wish, machines), installation),
      { gpu },
    );
    return { path, text, file: parseTaskFile(text, basename(path)) };
  }
  const saved = parseTaskFile(before, basename(path));
  const isByTorchrun = `${saved.command} `.startsWith(`torchrun ${quoted(script)} `);
  const program = ext === ".sh" ? scriptStarter(source) : isByTorchrun ? "torchrun" : "python3";
  const wanted =
    args.length > 0
      ? commandOf(program)
      : withStarter(saved.command, script, ext === ".sh" ? program : undefined);
  const changes = {
    ...(wanted !== undefined && wanted !== saved.command && { command: wanted }),
    ...(gpu !== undefined && gpu !== String(saved.resources.gpu) && { gpu }),
  };
  return Object.keys(changes).length === 0 ? { path } : changed(path, before, saved, changes);
}

/** Fields of a task file that the command line sets. */
interface Changes {
  readonly command?: string | undefined;
  readonly gpu?: string | undefined;
}

async function beginningOf(script: string): Promise<string> {
  const chunks: Buffer[] = await createReadStream(script, { end: SEARCHED_BYTES }).toArray();
  return Buffer.concat(chunks)
    .toString("utf8")
    .replace(/^\ufeff/, "");
}

/** Lets a saved command follow the script's `#!` line. Returns undefined if people have chosen another way to start it. */
function withStarter(
  command: TaskFile["command"],
  script: string,
  starter: string | undefined,
): string | undefined {
  if (typeof command !== "string" || starter === undefined) return undefined;
  const at = `${command} `.indexOf(` ${quoted(script)} `) + 1;
  return STARTER.test(command.slice(0, at)) ? `${starter} ${command.slice(at)}` : undefined;
}

export function textOf(document: Document, { command, gpu }: Changes): string {
  if (command !== undefined) document.set("command", command);
  if (gpu !== undefined) document.setIn(["resources", "gpu"], gpu);
  return document.toString({ lineWidth: 0 });
}

/** Writes changes into a task file's text. Throws `USAGE` if that would change another value too. */
export function changed(path: string, before: string, saved: TaskFile, changes: Changes): NamedTask {
  const { command = saved.command, gpu } = changes;
  const wanted = { ...saved, command, resources: { ...saved.resources, ...(gpu !== undefined && { gpu }) } };
  try {
    const document = parseDocument(before, { uniqueKeys: false, prettyErrors: false });
    visit(document, {
      // YAML would write 007 as 7.
      Scalar: (_, scalar) => {
        if (typeof scalar.value === "number" && String(scalar.value) !== scalar.source)
          scalar.value = scalar.source;
      },
    });
    const text = textOf(document, changes);
    const file = parseTaskFile(text, basename(path));
    if (isDeepStrictEqual(withoutTypes(file), withoutTypes(wanted))) return { path, text, file };
  } catch {
    // Task files may be looser than the YAML that the library writes.
  }
  const lines = Object.entries(changes).map(([field, value]) => `${field}: ${JSON.stringify(value)}`);
  throw new DekuperError("USAGE", `Dekuper cannot edit ${path} without changing its other values.`, {
    details: { path },
    hint: `Write this into it yourself: ${lines.join(" and ")}`,
  });
}

/** Makes `4` and `"4"` equal. */
const withoutTypes = (file: object): unknown =>
  JSON.parse(JSON.stringify(file, (_, value) => (typeof value === "number" ? String(value) : value)));

/** Returns the `dekuper run` command line for these arguments. */
export function runCommand(
  args: readonly string[],
  flags: ScriptOptions & ProviderFlags & TaskFlags,
): string {
  const [named = "", ...more] = args.map(quoted);
  const options = [
    ...(flags.gpu === undefined ? [] : ["--gpu", quoted(flags.gpu)]),
    ...(flags.sweep ?? []).flatMap((values) => ["--sweep", quoted(values)]),
    ...taskFlagWords(flags),
    ...providerWords(flags),
  ];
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
    const text = /\.(py|ipynb)$/.test(name) ? await readFile(join(dirname(script), name), "utf8") : "";
    for (const [, module] of text.matchAll(/^\s*"?(?:from|import) +(\w+)/gm))
      for (const other of beside) if (other === module || other === `${module}.py`) names.add(other);
  }
  return [...names];
}

export function newTask(
  task: Record<"name" | "script" | "template" | "command", string> & { inputs: string[] },
  resources: object,
  installation: Installation | undefined,
): Document {
  const { name, script, inputs, template, command } = task;
  const document = new Document({
    name,
    template,
    setup: installation?.setup,
    command,
    inputs,
    network: installation?.network.length ? installation.network : undefined,
    resources,
  });
  document.commentBefore = ` Settings for \`dekuper run ${script}\`. Add other files that the script needs to inputs.`;
  return document;
}

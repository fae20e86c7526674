import type { SourceFolder, TaskSpec } from "@dekuper/protocol";
import { argumentsOf, parseShell, type SimpleCommand } from "../../base/shell-syntax.ts";
import type { TaskWarning } from "../../model/task-problems.ts";
import { shebangOf } from "./interpreter.ts";
import { readReferencedScripts } from "./missing-network.ts";
import { slurmHint } from "./slurm-detection.ts";
import { importsDekuperTorch, readCommandSources } from "./sources.ts";
import type { TaskCommand } from "./task-command.ts";

/** Returns warnings about behaviour of a command that its author probably does not expect. */
export async function commandWarnings(
  command: TaskCommand,
  spec: Pick<TaskSpec, "workers" | "providers" | "minProviders">,
  inputs: SourceFolder | undefined,
): Promise<TaskWarning[]> {
  const warnings = [
    missingErrexitWarning(command),
    ambiguousListWarning(command),
    await slurmHint(command.text, inputs),
    await separateModelsWarning(command, spec, inputs),
  ];
  return warnings.filter((warning) => warning !== undefined);
}

const isErrexit = (option: string): boolean =>
  /^-[a-zA-Z]+$/.test(option) ? option.includes("e") : option === "errexit";

/** Returns the shell script that a command runs and the shell's options. Also recognizes `[bash, -c, SCRIPT]`. */
function shellScriptOf({
  script,
  words,
}: TaskCommand): { script: string; options: readonly string[] } | undefined {
  if (script !== undefined) {
    const { isShell = true, options = [] } = shebangOf(script) ?? {};
    return isShell ? { script, options } : undefined;
  }
  const at = words.findIndex((word) => /^-[a-z]+$/.test(word) && word.includes("c"));
  if (at < 0 || !/(^|\/)(ba|da)?sh$/.test(words[0] ?? "")) return undefined;
  return { script: words[at + 1] ?? "", options: words.slice(1, at + 1) };
}

const BLOCK_END = /^(fi|done|esac|\})$/;

/** Returns true if a command only prints, sets variables or tests a condition. */
function isTrivialCommand(command: SimpleCommand): boolean {
  const [program] = argumentsOf(command);
  const isCondition = /^(if|elif|while|until|for)$/.test(command.words[0]?.bare ?? "");
  return isCondition || program === undefined || /^(export|unset|echo|printf|true|:)$/.test(program.text);
}

function missingErrexitWarning(command: TaskCommand): TaskWarning | undefined {
  const shell = shellScriptOf(command);
  if (shell === undefined || shell.options.some(isErrexit)) return undefined;
  const commands = parseShell(shell.script).commands.filter(({ isNested }) => !isNested);
  const setsErrexit = commands
    .map(argumentsOf)
    .some(([program, ...options]) => program?.text === "set" && options.some(({ text }) => isErrexit(text)));
  const isChecked = (line: readonly SimpleCommand[]) =>
    line.some(({ end }) => end === "||") && line.some((one) => argumentsOf(one)[0]?.text === "exit");
  const work = commands.filter((one) => argumentsOf(one)[0]?.text !== "set" || one.end !== "\n");
  const mayFail = (line: readonly SimpleCommand[]) => !isChecked(line) && !line.every(isTrivialCommand);
  const lines = linesOf(work).filter(
    (line) => !line.every(({ words }) => BLOCK_END.test(words[0]?.bare ?? "")),
  );
  if (setsErrexit || !lines.slice(0, -1).some(mayFail)) return undefined;
  return {
    kind: "no-set-e",
    message:
      "command: if a line fails, the next one still runs, and the run may count as a success. Make `set -e` the first line.",
  };
}

/** Groups commands into logical lines. A line continues after `&&`, `||` and `|`. */
function linesOf(commands: readonly SimpleCommand[]): SimpleCommand[][] {
  const lines: SimpleCommand[][] = [];
  let line: SimpleCommand[] = [];
  let goesOn = false;
  for (const command of commands) {
    if (command.words.length > 0) line.push(command);
    if (command.words.length > 0 || command.end !== "\n") goesOn = /^(&&|\|[|&]?)$/.test(command.end);
    if (command.end !== "\n" || goesOn || line.length === 0) continue;
    lines.push(line);
    line = [];
  }
  return line.length > 0 ? [...lines, line] : lines;
}

/** Warns about a list such as `[echo, sh train.sh]`, which runs as one command but may be meant as two. */
function ambiguousListWarning({ script, words }: TaskCommand): TaskWarning | undefined {
  if (script !== undefined || words.some((word) => word.startsWith("-"))) return undefined;
  if (!/\s/.test(words[1] ?? "") || /^(python[\d.]*|(ba)?sh|torchrun)$/.test(words[0] ?? ""))
    return undefined;
  return {
    kind: "list-is-one-command",
    message: `command: the list runs as one command, ${words[0]} with arguments. If its items are lines, make \`set -e\` the first one.`,
  };
}

/** Signs that a script itself synchronizes training across providers. */
const SYNCS_ACROSS_PROVIDERS = /\bDEKUPER_PROVIDERS?\b|\btorchft/;

async function separateModelsWarning(
  command: TaskCommand,
  { workers, providers, minProviders }: Pick<TaskSpec, "workers" | "providers" | "minProviders">,
  inputs: SourceFolder | undefined,
): Promise<TaskWarning | undefined> {
  const isAny = providers === undefined && minProviders !== undefined && workers > 1;
  if (providers === undefined && !isAny) return undefined;
  const scripts = await readReferencedScripts(command.text, inputs);
  const sources = await readCommandSources(command, inputs);
  if (sources.some((text) => SYNCS_ACROSS_PROVIDERS.test(text) || importsDekuperTorch(text)))
    return undefined;
  const texts = [
    shellScriptOf(command)?.script ?? command.text,
    ...scripts.filter(({ path }) => path.endsWith(".sh")).map(({ text }) => text),
  ];
  if (!texts.some((text) => parseShell(text).commands.some(isPlainTorchrun))) return undefined;
  const models = isAny
    ? "a separate model at each provider"
    : `${providers === 2 ? "two" : providers} separate models, one at each provider`;
  return {
    kind: "separate-models",
    message: `command: a plain \`torchrun\` trains ${models}, unless your script joins them. \`dekuper.torch\` does that in two lines. On a fast connection, you can instead write \`torchrun --nnodes $NNODES --node-rank $NODE_RANK --master-addr $MASTER_ADDR train.py\`.`,
  };
}

function isPlainTorchrun(command: SimpleCommand): boolean {
  const words = argumentsOf(command).map(({ text }) => text);
  if (/^(echo|printf|which|type|command|pip3?)$/.test(words[0] ?? "")) return false;
  const at = words.findIndex((word) => /(^|\/)torchrun$|^(-m)?torch\.distributed\.(run|launch)$/.test(word));
  if (at < 0) return false;
  const rest = words.slice(at + 1);
  const script = rest.findIndex((word) => word.endsWith(".py"));
  const options = rest.slice(0, script < 0 ? undefined : script).join(" ");
  // A shell variable in place of an option could expand to `--nnodes`.
  return !/--nnodes[= ](?!1( |$))|(?<!--[\w-]{1,32})(^| )\$/.test(options);
}

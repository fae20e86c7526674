import { baseNameOf } from "../../base/paths.ts";
import { argumentsOf, parseShell } from "../../base/shell-syntax.ts";
import { parseOptions, SRUN_OPTIONS } from "../slurm/options.ts";
import { isShellSource, type ProjectSource } from "./script-search.ts";

/** Words to skip when looking for the program's name: variable assignments, options and wrappers. */
export const COMMAND_PREFIX = /^(\w+=|-|(uv|poetry|conda|run|env|time|nohup)$)/;

/** Shell keywords and standard tools. They download nothing, or only what their arguments say. */
const STANDARD_COMMANDS: ReadonlySet<string> = new Set(
  `. alias awk basename break case cat cd chmod command continue cp curl cut date declare df dirname done du echo esac exit export
  false fi find for function git grep gzip head hostname kill ln local ls mkdir mktemp mv nproc nvidia-smi popd printf pushd pwd
  read realpath return rm sed seq set shift sleep sort source tail tar tee test touch tr trap true ulimit uname unset unzip wait wc
  wget which ml module sbatch scontrol`.split(/\s+/),
);
const MANAGES_PACKAGES = /^(\S+ -m )?(pip3?|venv|apt|apt-get|uv|poetry|conda) (?!(tool )?run )/;

/**
 * Returns the first program that a command or its shell scripts start whose code is not among `sources`, such as `trl` in
 * `trl sft`. The hosts that such a program needs cannot be inferred.
 */
export function unseenProgramIn(command: string, sources: readonly ProjectSource[]): string | undefined {
  const scripts = [command, ...sources.filter(isShellSource).map(({ text }) => text)];
  const functions = new Set(
    scripts.flatMap((script) => script.match(/\b\w+(?= ?\(\))|(?<=function )\w+/g) ?? []),
  );
  const isSource = (word: string): boolean =>
    sources.some(({ path }) => baseNameOf(path) === baseNameOf(word));
  const isOwnModule = (name: string): boolean =>
    sources.some(({ path }) => `.${path.replaceAll("/", ".")}`.includes(`.${name}.`));
  const programsIn = (script: string): string[] =>
    parseShell(script).commands.flatMap((simple) => {
      const all = argumentsOf(simple).map(({ text }) => text);
      const words = all[0] === "srun" ? parseOptions(all.slice(1), SRUN_OPTIONS).rest : all;
      const start = words.findIndex((word) => word !== "exec" && !COMMAND_PREFIX.test(word));
      const [path = "", option = "", inline = ""] = start < 0 ? [] : words.slice(start);
      const program = baseNameOf(path);
      const isCasePattern = simple.end === ")" && words.length === 1;
      if (!/^[\w.$][\w.{}-]*$/.test(program) || isCasePattern) return [];
      if (STANDARD_COMMANDS.has(program) || functions.has(program)) return [];
      if (/^(ba)?sh$/.test(program) && /^-\w*c$/.test(option)) return programsIn(inline);
      if (program.startsWith("python") && option === "-c") return [];
      if (words.some(isSource) || MANAGES_PACKAGES.test(words.join(" "))) return [];
      const module = words.find((_, at) => /^(-m|--module)$/.test(words[at - 1] ?? ""));
      if (module !== undefined && isOwnModule(module)) return [];
      return program.startsWith("python") ? (module ?? program) : program;
    });
  return scripts.flatMap(programsIn)[0];
}

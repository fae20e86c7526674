/**
 * Finds the shell commands and Python calls that will certainly need the Internet. To avoid false alarms, it ignores code
 * that runs conditionally or is configured to work offline. See possible-network.ts for code that only might need access.
 */
import { closedTo, destinationSets } from "@dekuper/protocol";
import { argumentsOf, parseShell } from "../../base/shell-syntax.ts";
import { statementsOf, withoutStrings } from "./python-statements.ts";

export interface Sign {
  /** The command or call that was found, such as `pip install`. */
  readonly sign: string;
  /** The allowlist entry it requires: a host, the name of a host set, or `PACKAGES`. */
  readonly needs: string;
}

/** What is known about the task apart from the script being searched. */
export interface Surroundings {
  /** The text of the task's variables, command, setup, scripts and requirements, any of which may disable a download. */
  readonly settings: string;
  /** The arguments of the commands that start the task's scripts. */
  readonly words: readonly string[];
  /** Returns true if this file or folder may already exist in the pod, without a download. */
  readonly has: (path: string) => boolean;
}

/** Installing packages needs the wildcard, because they come from many hosts or from a provider's own mirror. */
export const PACKAGES = "*";

const NO_INDEX =
  /(?:PIP_NO_INDEX|PIP_FIND_LINKS|UV_OFFLINE|UV_NO_INDEX|CONDA_OFFLINE)\b|^--no-index|no-index +true/m;
const NO_HUB = /\b(?:HF_(?:HUB|DATASETS)_OFFLINE|TRANSFORMERS_OFFLINE|HF_ENDPOINT)\b/;
const NO_WANDB =
  /\bWANDB_(?:MODE\b(?!=online)|DISABLED|BASE_URL)|\bwandb (?:offline|disabled)|\bwandb\.setup\b/;

const INSTALLS =
  /^(?:python[\d.]* -m )?((?:uv )?pip3? (?:install|download)|uv (?:sync|add)|(?:conda|(?:micro)?mamba) (?:install|create|env create)|apt(?:-get)? (?:install|update)|npm (?:install|ci))\b(.*)/;
const OFFLINE = /(?:^| )(?:--no-index|--offline|--find-links|-f|--no-build-isolation|--help|--use-local)\b/;
const FETCHES = /^(?:curl|wget|git clone)\b.*?https?:\/\/(?:[^\s/]*@)?([a-z0-9.-]+\.[a-z]{2,})(?![\w$.-])/i;
const PYTHON_FETCHES =
  /\b(?:urlopen|urlretrieve|requests\.(?:get|post)|load_state_dict_from_url|download_url_to_file)\(/;
const LOADS = /\b(from_pretrained|load_dataset|hf_hub_download|snapshot_download)\(/;
/** Dataset builders with which `load_dataset` reads local files. */
const BUILDERS = /^(csv|json|text|parquet|arrow|pandas|sql|webdataset|\w+folder)$/;

/** Returns the name of the predefined host set that contains a host, or else the host itself. */
export function setOf(host: string): string {
  return Object.keys(destinationSets).find((set) => closedTo([host], [set]) === undefined) ?? host;
}

/** Returns true for host names that do not resolve on the public Internet. */
export const isInternal = (host: string): boolean => /\.(local|localhost|internal|svc)$/.test(host);

/** Returns the argument list of each command that runs unconditionally and has no `||` fallback. */
export function certainCommands(script: string): string[][] {
  const certain: string[][] = [];
  let [depth, before] = [0, ""];
  for (const command of parseShell(script).commands) {
    const bare = command.words.map((word) => word.bare);
    const [first = "", second = ""] = bare;
    const opener = /^(then|else|do)$/.test(first) ? second : first;
    if (/^(if|case|for|while|until|\{|function)$/.test(opener)) depth++;
    const words = argumentsOf(command).map(({ text }) => text);
    const isGuarded = before === "||" || command.end === "||" || before === "test";
    if (depth === 0 && !isGuarded) certain.push(words[0] === "sudo" ? words.slice(1) : words);
    if (/^(fi|esac|done|\})$/.test(first)) depth = Math.max(0, depth - 1);
    const isTest = before === "test" || /^(\[\[?|test|command|which)$/.test(words[0] ?? "");
    if (bare.length > 0) before = isTest && command.end === "&&" ? "test" : command.end;
  }
  return certain;
}

export function shellSigns(script: string, { settings }: Surroundings): Sign[] {
  return certainCommands(script).flatMap((words): Sign[] => {
    const line = words.join(" ").replace(/^\S*\//, "");
    const [, install, rest = ""] = INSTALLS.exec(line) ?? [];
    if (install !== undefined) {
      const names = rest.split(" ").filter((word) => word !== "" && !word.startsWith("-"));
      const areFiles = names.length > 0 && names.every((word) => /\.(whl|deb|conda)$/.test(word));
      const sign = install.replace(/^uv pip/, "pip");
      return areFiles || OFFLINE.test(rest) || NO_INDEX.test(settings) ? [] : [{ sign, needs: PACKAGES }];
    }
    const [hub] = /^(?:hf|huggingface-cli) (?:download|upload)\b/.exec(line) ?? [];
    if (hub !== undefined) return NO_HUB.test(settings) ? [] : [{ sign: hub, needs: "huggingface" }];
    return hostSigns(FETCHES.exec(line)?.[1]);
  });
}

function hostSigns(written: string | undefined): Sign[] {
  const host = written?.toLowerCase();
  return host === undefined || isInternal(host) ? [] : [{ sign: host, needs: setOf(host) }];
}

export function pythonSigns(source: string, around: Surroundings): Sign[] {
  const statements = statementsOf(source);
  const code = statements.map(({ text }) => text).join("\n");
  return statements.flatMap(({ text, isCertain }): Sign[] => {
    if (!isCertain) return [];
    const bare = withoutStrings(text);
    const argumentOf = (call: RegExpExecArray | null): string =>
      (call && valueAt(text.slice(call.index + call[0].length), code, around.words)) ?? "";
    const load = LOADS.exec(bare);
    const name = argumentOf(load);
    const isOnHub = /^\w[\w.-]*(\/[\w.-]+)?$/.test(name) && !BUILDERS.test(name) && !around.has(name);
    const isCached =
      /local_files_only|cache_dir/.test(bare) || /\bHF_(HOME|HUB_CACHE)\b/.test(around.settings);
    // The name may refer to a local model that the script saved earlier.
    if (isOnHub && !isCached && !NO_HUB.test(around.settings) && !isSaved(name, code))
      return [{ sign: `${load?.[1]}("${name}")`, needs: "huggingface" }];
    if (/\bwandb\.init\((?!.*(\bmode\b|\*\*|\bsettings\b))/.test(bare) && !NO_WANDB.test(around.settings))
      return [{ sign: "wandb.init", needs: "wandb" }];
    if (/\btorch\.hub\.load\((?!.*\bsource\b)/.test(bare) && !/TORCH_HOME|hub\.set_dir/.test(around.settings))
      return [{ sign: "torch.hub.load", needs: "github" }];
    return hostSigns(
      /^https?:\/\/([a-z0-9.-]+\.[a-z]{2,})(?![\w.-])/i.exec(argumentOf(PYTHON_FETCHES.exec(bare)))?.[1],
    );
  });
}

function isSaved(name: string, code: string): boolean {
  const [top = ""] = name.split("/");
  return code
    .split("\n")
    .some((line) => /save|output_dir/.test(line) && (line.includes(top) || !name.includes("/")));
}

/** Resolves a call's first argument if it is a string literal, a constant, or a command-line option (given or default). */
function valueAt(rest: string, code: string, words: readonly string[]): string | undefined {
  const [, literal, owner, name] =
    /^\s*(?:\w+\s*=\s*)?(?:["']([^"']*)["']|(\w+\.)?(\w+))\s*[,)]/.exec(rest) ?? [];
  if (name === undefined) return literal;
  const values = [...code.matchAll(new RegExp(`^${owner ?? ""}${name} *= *(?:["']([^"']*)["']$)?`, "gm"))];
  if (owner === undefined) return values.length === 1 ? values[0]?.[1] : undefined;
  const flag = `--${name.replaceAll("_", "[-_]")}`;
  const given = new RegExp(` ${flag}[ =](\\S+)`).exec(` ${words.join(" ")}`)?.[1];
  const usual = new RegExp(`add_argument\\(.*["']${flag}["'].*\\bdefault *= *["']([^"']*)["']`).exec(
    code,
  )?.[1];
  // A shell variable in the command could expand to this option, so the default may not apply.
  return values.length > 0
    ? undefined
    : (given ?? (words.some((word) => word.startsWith("$")) ? undefined : usual));
}

/**
 * Finds the shell commands and Python calls that will certainly need the Internet. To avoid false alarms, it ignores code
 * that runs conditionally or is configured to work offline. See possible-network.ts for code that only might need access.
 */
import { closedTo, destinationSets } from "@dekuper/protocol";
import { argumentsOf, parseShell } from "../../base/shell-syntax.ts";
import { statementsOf, withoutStrings } from "./python-statements.ts";

export interface NetworkUse {
  /** The command or call that was found, such as `pip install`. */
  readonly sign: string;
  /** The allowlist entry it requires: a host, the name of a host set, or `ANY_PACKAGE_HOST`. */
  readonly needs: string;
}

/** What is known about the task apart from the script being searched. */
export interface ScanContext {
  /** The text of the task's variables, command, setup, scripts and requirements, any of which may disable a download. */
  readonly settings: string;
  /** The arguments of the commands that start the task's scripts. */
  readonly words: readonly string[];
  /** Returns true if this file or folder may already exist in the pod, without a download. */
  readonly has: (path: string) => boolean;
}

/** Installing packages needs the wildcard, because they come from many hosts or from a provider's own mirror. */
export const ANY_PACKAGE_HOST = "*";

const OFFLINE_INSTALL_SETTINGS =
  /(?:PIP_NO_INDEX|PIP_FIND_LINKS|UV_OFFLINE|UV_NO_INDEX|CONDA_OFFLINE)\b|^--no-index|no-index +true/m;
const HUB_OFFLINE_SETTINGS = /\b(?:HF_(?:HUB|DATASETS)_OFFLINE|TRANSFORMERS_OFFLINE|HF_ENDPOINT)\b/;
const WANDB_OFFLINE_SETTINGS =
  /\bWANDB_(?:MODE\b(?!=online)|DISABLED|BASE_URL)|\bwandb (?:offline|disabled)|\bwandb\.setup\b/;

const INSTALL_COMMAND =
  /^(?:python[\d.]* -m )?((?:uv )?pip3? (?:install|download)|dekuper-install|uv (?:sync|add)|(?:conda|(?:micro)?mamba) (?:install|create|env create)|apt(?:-get)? (?:install|update)|npm (?:install|ci))\b(.*)/;
const OFFLINE_FLAGS =
  /(?:^| )(?:--no-index|--offline|--find-links|-f|--no-build-isolation|--help|--use-local)\b/;
const DOWNLOAD_COMMAND =
  /^(?:curl|wget|git clone)\b.*?https?:\/\/(?:[^\s/]*@)?([a-z0-9.-]+\.[a-z]{2,})(?![\w$.-])/i;
const PYTHON_DOWNLOAD_CALL =
  /\b(?:urlopen|urlretrieve|requests\.(?:get|post)|load_state_dict_from_url|download_url_to_file)\(/;
const HUB_LOAD_CALL = /\b(from_pretrained|load_dataset|hf_hub_download|snapshot_download)\(/;
/** Dataset builders with which `load_dataset` reads local files. */
const LOCAL_DATASET_BUILDERS = /^(csv|json|text|parquet|arrow|pandas|sql|webdataset|\w+folder)$/;

/** Returns the name of the predefined host set that contains a host, or else the host itself. */
export function allowlistEntryFor(host: string): string {
  return Object.keys(destinationSets).find((set) => closedTo([host], [set]) === undefined) ?? host;
}

/** Returns true for host names that do not resolve on the public Internet. */
export const isInternalHost = (host: string): boolean => /\.(local|localhost|internal|svc)$/.test(host);

/** Returns the argument list of each command that runs unconditionally and has no `||` fallback. */
export function unconditionalCommands(script: string): string[][] {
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

export function networkUsesInShell(script: string, { settings }: ScanContext): NetworkUse[] {
  return unconditionalCommands(script).flatMap((words): NetworkUse[] => {
    const line = words.join(" ").replace(/^\S*\//, "");
    const [, install, rest = ""] = INSTALL_COMMAND.exec(line) ?? [];
    if (install !== undefined) {
      const names = rest.split(" ").filter((word) => word !== "" && !word.startsWith("-"));
      const areFiles = names.length > 0 && names.every((word) => /\.(whl|deb|conda)$/.test(word));
      const sign = install.replace(/^uv pip/, "pip");
      return areFiles || OFFLINE_FLAGS.test(rest) || OFFLINE_INSTALL_SETTINGS.test(settings)
        ? []
        : [{ sign, needs: ANY_PACKAGE_HOST }];
    }
    const [hub] = /^(?:hf|huggingface-cli) (?:download|upload)\b/.exec(line) ?? [];
    if (hub !== undefined)
      return HUB_OFFLINE_SETTINGS.test(settings) ? [] : [{ sign: hub, needs: "huggingface" }];
    return networkUsesOfHost(DOWNLOAD_COMMAND.exec(line)?.[1]);
  });
}

function networkUsesOfHost(written: string | undefined): NetworkUse[] {
  const host = written?.toLowerCase();
  return host === undefined || isInternalHost(host) ? [] : [{ sign: host, needs: allowlistEntryFor(host) }];
}

export function networkUsesInPython(source: string, around: ScanContext): NetworkUse[] {
  const statements = statementsOf(source);
  const code = statements.map(({ text }) => text).join("\n");
  return statements.flatMap(({ text, isCertain }): NetworkUse[] => {
    if (!isCertain) return [];
    const bare = withoutStrings(text);
    const argumentOf = (call: RegExpExecArray | null): string =>
      (call && resolveFirstArgument(text.slice(call.index + call[0].length), code, around.words)) ?? "";
    const load = HUB_LOAD_CALL.exec(bare);
    const name = argumentOf(load);
    const isOnHub =
      /^\w[\w.-]*(\/[\w.-]+)?$/.test(name) && !LOCAL_DATASET_BUILDERS.test(name) && !around.has(name);
    const isCached =
      /local_files_only|cache_dir/.test(bare) || /\bHF_(HOME|HUB_CACHE)\b/.test(around.settings);
    // The name may refer to a local model that the script saved earlier.
    if (isOnHub && !isCached && !HUB_OFFLINE_SETTINGS.test(around.settings) && !isSavedByScript(name, code))
      return [{ sign: `${load?.[1]}("${name}")`, needs: "huggingface" }];
    if (
      /\bwandb\.init\((?!.*(\bmode\b|\*\*|\bsettings\b))/.test(bare) &&
      !WANDB_OFFLINE_SETTINGS.test(around.settings)
    )
      return [{ sign: "wandb.init", needs: "wandb" }];
    if (/\btorch\.hub\.load\((?!.*\bsource\b)/.test(bare) && !/TORCH_HOME|hub\.set_dir/.test(around.settings))
      return [{ sign: "torch.hub.load", needs: "github" }];
    return networkUsesOfHost(
      /^https?:\/\/([a-z0-9.-]+\.[a-z]{2,})(?![\w.-])/i.exec(
        argumentOf(PYTHON_DOWNLOAD_CALL.exec(bare)),
      )?.[1],
    );
  });
}

function isSavedByScript(name: string, code: string): boolean {
  const [top = ""] = name.split("/");
  return code
    .split("\n")
    .some((line) => /save|output_dir/.test(line) && (line.includes(top) || !name.includes("/")));
}

/** Resolves a call's first argument if it is a string literal, a constant, or a command-line option (given or default). */
function resolveFirstArgument(rest: string, code: string, words: readonly string[]): string | undefined {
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

import { closedTo, destinationSets, type SourceFolder, type TaskSpec } from "@dekuper/protocol";
import { type Message, msg, plainText, setting } from "@dekuper/protocol/internal";
import {
  ANY_PACKAGE_HOST,
  networkUsesInPython,
  networkUsesInShell,
  type ScanContext,
  unconditionalCommands,
} from "./network-signs.ts";

/** Evidence that a task needs Internet access that its task file does not allow. */
export interface MissingNetwork {
  /** Where the evidence was found: `command`, `setup`, or the path of an input. */
  readonly place: string;
  /** The command or call that needs the Internet, such as `pip install`. */
  readonly sign: string;
  /** What to add to `network` in the task file. */
  readonly add: readonly string[];
}

/** Tells the user which line to add to the task file. */
export const describeMissingNetwork = (missing: MissingNetwork): string => plainText(networkMessage(missing));

export function networkMessage({ place, sign, add }: MissingNetwork): Message {
  const names = add.map((name) => (name.startsWith("*") ? JSON.stringify(name) : name));
  const hosts = setting("network", `to the task file: network: [${names.join(", ")}]`, add);
  return msg`${place}: \`${sign}\` needs the Internet. Add ${hosts}`;
}

/** Maximum size of a script to search, in bytes. */
const MAX_SCRIPT_BYTES = 256 * 1024;

export interface ScannedTask extends Pick<TaskSpec, "command" | "env"> {
  readonly setup?: string | undefined;
  readonly network?: readonly string[] | undefined;
  /** @internal */
  readonly remoteInputs?: readonly { readonly to: string }[] | undefined;
  /** @internal */
  readonly runInputs?: readonly { readonly to: string }[] | undefined;
  /** @internal */
  readonly mounts?: readonly string[] | undefined;
}

/**
 * Searches a task's command, its setup and the scripts they run for downloads that will certainly be attempted. Returns
 * undefined if the task's `network` allowlist covers them all.
 */
export async function missingNetworkOf(
  task: ScannedTask,
  inputs: SourceFolder | undefined,
): Promise<MissingNetwork | undefined> {
  const { command, setup = "", env, network = [] } = task;
  if (network.includes("*")) return undefined;
  const isScript = /^(\S*\/)?(ba)?sh$/.test(command[0] ?? "") && /^-\w*c$/.test(command[1] ?? "");
  const { texts, words } = await readUnconditionalCode(
    setup,
    command.slice(isScript ? 2 : 0).join(" "),
    inputs,
  );
  const around = await scanContextOf(task, inputs, [
    ...Object.entries(env).map((pair) => pair.join("=")),
    ...texts.values(),
  ]);
  const missing = [...texts]
    .flatMap(([place, text]) =>
      (place.endsWith(".py") ? networkUsesInPython : networkUsesInShell)(text, { ...around, words }).map(
        (sign) => ({
          place,
          ...sign,
        }),
      ),
    )
    .filter(({ needs }) => isMissingFromAllowlist(needs, network));
  const [first] = missing;
  if (first === undefined) return undefined;
  const needed = new Set(missing.map(({ needs }) => needs));
  const place = first.place === INLINE_SCRIPT_NAME ? "command" : first.place;
  return { place, sign: first.sign, add: needed.has("*") ? ["*"] : [...needed] };
}

/** Returns the setup, the command and the scripts that they always start, by name, and the arguments of those scripts. */
export async function readUnconditionalCode(
  setup: string,
  command: string,
  inputs: SourceFolder | undefined,
): Promise<{ readonly texts: ReadonlyMap<string, string>; readonly words: readonly string[] }> {
  const texts = new Map([
    ["setup", setup],
    ["command", command],
  ]);
  const words: string[] = [];
  for (const [place, text] of texts) {
    const own = place.endsWith(".py")
      ? []
      : unconditionalCommands(text).filter(([first]) => SCRIPT_RUNNERS.test(first ?? ""));
    words.push(...own.flat());
    for (const script of await startedScripts(own.flat(), inputs)) texts.set(script.path, script.text);
    if (/^python[\d.]*$/.test(own[0]?.[0] ?? "") && own[0]?.[1] === "-c")
      texts.set(INLINE_SCRIPT_NAME, own[0][2] ?? "");
  }
  return { texts, words };
}

/** Programs that run a script passed as an argument. */
const SCRIPT_RUNNERS =
  /(^|\/)(python[\d.]*|(ba)?sh|source|\.|exec|torchrun|accelerate|deepspeed|uv|mpirun|srun|dekuper-sbatch)$|\.(py|sh)$|^\$/;
/** A placeholder file name for code passed to `python -c`. */
const INLINE_SCRIPT_NAME = "-c.py";

/** Reads the scripts named in a command's arguments. If several files match a name, only an exact path match counts. */
async function startedScripts(words: readonly string[], inputs: SourceFolder | undefined) {
  const named = words
    .filter((word) => /\.(py|sh|sbatch|slurm)$/.test(word))
    .map((word) => word.replace(/^(\.|\/input)\//, ""));
  if (named.length === 0) return [];
  const scripts = await readReferencedScripts(named.join(" "), inputs);
  return named.flatMap((word) => {
    const like = scripts.filter(({ path }) => `/${path}`.endsWith(`/${word}`));
    return like.length === 1 ? like : like.filter(({ path }) => path === word);
  });
}

async function scanContextOf(
  { remoteInputs = [], runInputs = [], mounts = [] }: ScannedTask,
  inputs: SourceFolder | undefined,
  texts: readonly string[],
): Promise<Omit<ScanContext, "words">> {
  const { files = [], links = [] } = inputs ?? {};
  const all = texts.join("\n");
  const isRead = ({ path, size }: SourceFolder["files"][number]): boolean =>
    path.endsWith(".txt") && size <= MAX_SCRIPT_BYTES && all.includes(` ${path}`);
  const fetched = [...[...remoteInputs, ...runInputs].map(({ to }) => to), ...mounts];
  return {
    settings: [all, ...(await Promise.all(files.filter(isRead).map(textOf)))].join("\n"),
    has: (name) => {
      const top = `/${name.split("/")[0]}/`;
      const holds = (path: string): boolean => `/${path}/`.includes(top);
      return fetched.some(holds) || [files, links].some((some) => some.some(({ path }) => holds(path)));
    },
  };
}

/** Reads the Python and shell scripts among the inputs whose names occur in a command. */
export async function readReferencedScripts(
  command: string,
  inputs: SourceFolder | undefined,
): Promise<{ readonly path: string; readonly text: string }[]> {
  const scripts = [];
  for (const file of inputs?.files ?? []) {
    const name = file.path.split("/").at(-1) ?? "";
    if (/\.(py|sh|sbatch|slurm)$/.test(name) && file.size <= MAX_SCRIPT_BYTES && command.includes(name))
      scripts.push({ path: file.path, text: await textOf(file) });
  }
  return scripts;
}

/** Returns true if the allowlist does not cover `needs`. For packages, any custom entry is assumed to be a mirror. */
export function isMissingFromAllowlist(needs: string, network: readonly string[]): boolean {
  if (needs === ANY_PACKAGE_HOST) return network.every((word) => Object.hasOwn(destinationSets, word));
  return closedTo([needs], network) !== undefined;
}

async function textOf(file: SourceFolder["files"][number]): Promise<string> {
  return new TextDecoder().decode(await file.read(0, file.size));
}

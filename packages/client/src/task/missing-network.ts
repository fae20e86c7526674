import { closedTo, destinationSets, type SourceFolder, type TaskSpec } from "@dekuper/protocol";

/** A sign that a task needs the Internet although its file does not allow it. */
export interface MissingNetwork {
  /** Where the sign was found: `command`, `setup`, or the path of an input. */
  readonly place: string;
  /** The sign itself, such as `pip install`. */
  readonly sign: string;
  /** What to add to `network` in the task file. */
  readonly add: readonly string[];
}

/** Tells the user which line to add to the task file. */
export function networkWords({ place, sign, add }: MissingNetwork): string {
  const names = add.map((name) => (name.startsWith("*") ? JSON.stringify(name) : name));
  return `${place}: \`${sign}\` needs the Internet. Add to the task file: network: [${names.join(", ")}]`;
}

/** Packages come from many hosts, or from a provider's own mirror. */
const PACKAGES = "*";

/** Commands and calls that need the Internet, with the set of hosts that they need. Paths of local files do not count. */
const SIGNS: readonly (readonly [RegExp, keyof typeof destinationSets | typeof PACKAGES])[] = [
  // A line that installs only what the image lacks may need nothing.
  [/(?<!\|\| (?:python3? -m )?)\b(?:pip3?|uv) (?:install|download|sync|add)\b(?!.*--no-index)/, PACKAGES],
  [/\b(?:conda|mamba) (?:install|create|env)\b/, PACKAGES],
  [/\bapt(?:-get)? (?:install|update)\b/, PACKAGES],
  [/\bnpm (?:install|ci)\b/, PACKAGES],
  [/\b(?:from_pretrained|load_dataset)\((?!\s*["'][./])/, "huggingface"],
  [/\b(?:hf_hub_download|snapshot_download|push_to_hub|huggingface-cli|hf download)\b/, "huggingface"],
  [/\b(?:import wandb|wandb login|wandb\.init)\b/, "wandb"],
  [/\btorch\.hub\.load\b/, "github"],
  [/\bpretrained=True\b/, "pytorch"],
];
const URL =
  /\b(?:curl|wget|git clone|urlopen|urlretrieve|requests\.\w+)\b.*?https?:\/\/([a-z0-9.-]+\.[a-z]{2,})/i;
/** Variables that make a library work offline. */
const OFFLINE = { HF_HUB_OFFLINE: "huggingface", WANDB_MODE: "wandb" } as const;
/** Maximum size of a script to search, in bytes. */
const MAX_SCRIPT_BYTES = 256 * 1024;
/** Characters to search in each line. The time for a line grows with the square of its length. */
const MAX_LINE_LENGTH = 4096;

interface Searched extends Pick<TaskSpec, "command" | "env"> {
  readonly setup?: string | undefined;
  readonly network?: readonly string[] | undefined;
}

/**
 * Searches a task's command, its setup, and the scripts that they run. Returns undefined if the task seems to
 * have all the network access that it needs.
 */
export async function missingNetworkOf(
  { command, setup = "", env, network = [] }: Searched,
  inputs: SourceFolder | undefined,
): Promise<MissingNetwork | undefined> {
  const words = command.join(" ");
  const texts: [string, string][] = [
    ["setup", setup],
    ["command", words],
  ];
  for (const { path, text } of await namedScripts(`${setup} ${words}`, inputs)) texts.push([path, text]);
  const offline = Object.entries(OFFLINE).flatMap(([name, set]) => (name in env ? [set] : []));
  const found = texts.flatMap(([place, text]) => signsIn(text).map((sign) => ({ place, ...sign })));
  const missing = found.filter(
    ({ needs }) => !offline.some((set) => set === needs) && isMissing(needs, network),
  );
  const [first] = missing;
  if (first === undefined) return undefined;
  const needed = new Set(missing.map(({ needs }) => needs));
  return { place: first.place, sign: first.sign, add: needed.has("*") ? ["*"] : [...needed] };
}

/** Reads the Python and shell scripts among the inputs whose names occur in a command. */
export async function namedScripts(
  command: string,
  inputs: SourceFolder | undefined,
): Promise<{ readonly path: string; readonly text: string }[]> {
  const scripts = [];
  for (const file of inputs?.files ?? []) {
    const name = file.path.split("/").at(-1) ?? "";
    if (/\.(py|sh)$/.test(name) && file.size <= MAX_SCRIPT_BYTES && command.includes(name))
      scripts.push({ path: file.path, text: await textOf(file) });
  }
  return scripts;
}

/** Any host or set of the task's own may be the one that has the packages. */
function isMissing(needs: string, network: readonly string[]): boolean {
  if (needs === PACKAGES) return network.every((word) => Object.hasOwn(destinationSets, word));
  return closedTo([needs], network) !== undefined;
}

function signsIn(text: string): { readonly sign: string; readonly needs: string }[] {
  return text.split("\n").flatMap((whole) => {
    const line = whole.slice(0, MAX_LINE_LENGTH);
    if (/^\s*#/.test(line)) return [];
    const known = SIGNS.flatMap(([sign, needs]) => {
      const found = sign.exec(line)?.[0];
      return found === undefined ? [] : [{ sign: found, needs }];
    });
    const host = URL.exec(line)?.[1]?.toLowerCase();
    return host === undefined ? known : [...known, { sign: host, needs: setOf(host) }];
  });
}

/** Returns the set that contains a host, or the host itself. */
function setOf(host: string): string {
  return Object.keys(destinationSets).find((set) => closedTo([host], [set]) === undefined) ?? host;
}

async function textOf(file: SourceFolder["files"][number]): Promise<string> {
  return new TextDecoder().decode(await file.read(0, file.size));
}

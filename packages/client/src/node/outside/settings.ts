/** Finds the settings that a task's tools have saved on this machine, in the places where tools conventionally keep them. */

import { readdir, readFile, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { shellQuoted } from "../../base/shell-syntax.ts";
import { tokensIn } from "../../task/env/is-secret.ts";
import { isKeyPath } from "../../task/inputs/key-files.ts";
import { isShell, SETTINGS_EXTENSION, type Usage } from "../../task/project/usage.ts";
import { type Machine, resolveHere, routeToPod, typedPath } from "./machine.ts";

/** A local path, and where a tool looks for it below the pod's home folder. */
interface Place {
  readonly path: string;
  readonly inHome: string;
}

const MAX_SETTINGS_BYTES = 256 * 1024;
const MAX_FILES_PER_TOOL = 3;
const SETTINGS_NAME = /config|settings|credentials|defaults|rc$/i;
const LOGIN_FIELD = /(token|secret|password|key)\w*["']?[ \t]*[=:][ \t]*["']?[^\s"',]{6}/i;

const namesIn = (folder: string): Promise<string[]> => readdir(folder).catch(() => []);
const below = ({ path, inHome }: Place, name: string): Place => ({
  path: join(path, name),
  inHome: join(inHome, name),
});

export async function describeSavedSettings(machine: Machine, usage: Usage): Promise<string[]> {
  const messages: string[] = [];
  for (const [tool, places] of await findToolPlaces(machine, usage.tools)) {
    // An option before the script belongs to the tool, and replaces its saved settings.
    const ownOption = new RegExp(String.raw`\b${tool}\b(?:(?!\.py\b)(?:\\\n|[^\n;&|]))* --config`);
    if (usage.sources.some((source) => isShell(source) && ownOption.test(source.text))) continue;
    const files = (await Promise.all(places.map((place) => settingsAt(place, tool)))).flat();
    for (const { path, inHome } of files
      .filter((file) => !machine.setup.includes(file.inHome))
      .slice(0, MAX_FILES_PER_TOOL)) {
      const text = await readFile(path, "utf8").catch(() => "");
      if (!/^\s*[^\s#;[{}]|^\{./m.test(text)) continue;
      const isLogin = isKeyPath(path, false) || LOGIN_FIELD.test(text) || tokensIn(text).length > 0;
      const consent = isLogin ? " The file may hold a login, which the provider could then read." : "";
      messages.push(
        `Your settings for ${tool} in ${typedPath(machine, path)} do not apply in the pod. To use them, ${remedyFor(machine, { path, inHome })}.${consent}`,
      );
    }
  }
  return messages;
}

function remedyFor(machine: Machine, { path, inHome }: Place): string {
  const { inPod, flags } = routeToPod(machine, path);
  const installing = (from: string) =>
    `--setup ${shellQuoted(`install -D ${shellQuoted(from)} ~/${shellQuoted(inHome)}`)}`;
  const isTaken =
    flags.length > 0 && machine.inputs.files.some((file) => `/input/${file.path}/`.startsWith(`${inPod}/`));
  if (!isTaken) return `add \`${[...flags, installing(inPod)].join(" ")}\``;
  const name = `${basename(dirname(path))}-${basename(path)}`.replace(/^\./, "");
  return `copy the file to ${name} in the project, and add \`${installing(`/input/${name}`)}\``;
}

/** Returns the files and folders that are named after each tool, such as `~/.keras`, `~/.theanorc` or `~/.config/Ultralytics`. */
async function findToolPlaces(machine: Machine, tools: ReadonlySet<string>): Promise<Map<string, Place[]>> {
  const { env, home } = machine;
  const cache = env.XDG_CACHE_HOME || join(home, ".cache");
  const folders = [
    { path: home, inHome: "" },
    { path: env.XDG_CONFIG_HOME || join(home, ".config"), inHome: ".config" },
    { path: join(home, "Library/Application Support"), inHome: ".config" },
    { path: cache, inHome: ".cache" },
    { path: resolveHere(machine, env.HF_HOME || join(cache, "huggingface")), inHome: ".cache/huggingface" },
  ];
  const found = new Map<string, Place[]>();
  for (const folder of folders)
    for (const name of await namesIn(folder.path)) {
      // `~/accelerate` is a checkout.
      if (folder.inHome === "" && !name.includes(".")) continue;
      const stem = name.toLowerCase().replace(/^\./, "").replace(SETTINGS_EXTENSION, "");
      const tool = [stem, stem.replace(/[-_]?(rc|cfg|config|env)$/, "")].find((one) => tools.has(one));
      if (tool !== undefined) found.set(tool, [...(found.get(tool) ?? []), below(folder, name)]);
    }
  return found;
}

/** Returns a settings file, or those in a folder. Tools keep downloads and their state there too. */
export async function settingsAt(place: Place, tool: string): Promise<Place[]> {
  const isSettings = (name: string) =>
    (SETTINGS_EXTENSION.test(name) || !/.\./.test(name)) &&
    (SETTINGS_NAME.test(name) ||
      name.toLowerCase().startsWith(`${tool}.`) ||
      /\.(ya?ml|toml|cfg|conf|ini)$/.test(name));
  const found: Place[] = [];
  for (const one of [
    place,
    ...(await namesIn(place.path)).filter(isSettings).map((name) => below(place, name)),
  ]) {
    const facts = await stat(one.path).catch(() => undefined);
    if (facts?.isFile() && facts.size <= MAX_SETTINGS_BYTES) found.push(one);
  }
  return found;
}

/** Finds the variables that are set on this machine and read by a task's code or tools. The only values that it shows are paths. */

import { existsSync } from "node:fs";
import { delimiter, join, posix } from "node:path";
import { isVariableName, RESERVED_ENV } from "@dekuper/protocol";
import { shellQuoted } from "../../base/shell-syntax.ts";
import type { TaskWarning, WarningFix } from "../../model/task-problems.ts";
import { hasSecretName, isSecret } from "../../task/env/is-secret.ts";
import { isShell, type Usage } from "../../task/project/usage.ts";
import { isWithin } from "../inputs/disk.ts";
import { projectPathOf } from "./layout.ts";
import { type Machine, mayHoldLogin, outsideWarning, resolveHere, routeToPod } from "./machine.ts";
import { settingsAt } from "./settings.ts";

/** Variables that describe a machine, a session or a process's place in a job. The pod has its own. */
const MACHINE_VARIABLE =
  /^(_|PATH|HOME|(OLD)?PWD|USER(NAME)?|LOGNAME|HOST(NAME)?|SHELL|SHLVL|TERM|DISPLAY|LANG|COLUMNS|LINES|(NO|FORCE)_COLOR|TE?MP(DIR)?|PYTHONPATH|VIRTUAL_ENV|(LC|LD|DYLD|XDG|SSH|SSL|CONDA|SLURM|NVIDIA)_.*|CUDA_(VISIBLE_DEVICES|DEVICE_ORDER|HOME|PATH|ROOT)|(CUDA|CUBLAS|PYTORCH)_.*VERSION|(LOCAL_)?(RANK|WORLD_SIZE)|.*_(PROXY|proxy|CA_BUNDLE))$/;
const PYTHON_VARIABLE = /^PYTHON(HASHSEED|OPTIMIZE|WARNINGS|UTF8)$/;
/** A tool's settings for this machine's connection or terminal. */
const CONNECTION_SETTING = /_(TIMEOUT|RETRIES|XET|TRANSFER|TELEMETRY|PROGRESS|VERBOSITY)(_|$)/;
/** A folder that a tool fills by itself. */
const TOOL_FOLDER = /_(HOME|CACHE|DIR)$/;

/** Tells whether a variable's value on this machine could make sense in a pod. */
export const isPassable = (name: string): boolean =>
  isVariableName(name) && !MACHINE_VARIABLE.test(name) && !RESERVED_ENV.test(name);

/** `covered` lists the variables that other warnings name, and `carried` the folders that the pod's PYTHONPATH has. */
export async function describeVariables(
  machine: Machine,
  usage: Usage,
  covered: readonly string[],
  carried: readonly string[] = [],
): Promise<TaskWarning[]> {
  const isRead = readerOf(usage);
  const flags = { plain: new Map<string, string>(), secret: new Map<string, string>() };
  const harmless = new Map<string, WarningFix["settings"]>();
  for (const [name, value] of Object.entries(machine.env).sort()) {
    if (!value || !isPassable(name) || covered.includes(name)) continue;
    const tool = [...usage.tools].find((one) =>
      name.startsWith(`${one.toUpperCase().replaceAll("-", "_")}_`),
    );
    const isOfPython = PYTHON_VARIABLE.test(name) && usage.sources.some(({ path }) => path.endsWith(".py"));
    if (
      !(isRead(name) || (tool && !CONNECTION_SETTING.test(name)) || isOfPython) ||
      isSetByTask(machine, usage, name)
    )
      continue;
    const path = /^(~|\.\.)?\/./.test(value) ? resolveHere(machine, value) : undefined;
    if (
      path &&
      tool &&
      !isRead(name) &&
      TOOL_FOLDER.test(name) &&
      (await settingsAt({ path, inHome: "" }, tool)).length === 0
    )
      continue;
    const route = path && existsSync(path) && routeToPod(machine, path);
    const passing = route
      ? [...route.flags, `--env ${shellQuoted(`${name}=${route.inPod}`)}`].join(" ")
      : `--env ${name}`;
    flags[hasSecretName(name) || isSecret(name, value) ? "secret" : "plain"].set(name, passing);
    if (flags.secret.has(name) || (path && (tool || mayHoldLogin(machine, path)))) continue;
    harmless.set(name, [
      ...(path && route && route.flags.length > 0 ? [{ name: "inputs", value: path } as const] : []),
      { name: "env", value: route ? `${name}=${route.inPod}` : name },
    ]);
  }
  const fix = { missing: [...harmless.keys()].join(", "), settings: [...harmless.values()].flat() };
  const describe = (found: ReadonlyMap<string, string>, more: string, offered?: WarningFix) => {
    const [verb, pronoun] = found.size === 1 ? ["is", "it"] : ["are", "them"];
    return found.size === 0
      ? []
      : outsideWarning(
          `${[...found.keys()].join(", ")} ${verb} set here but not in the pod, and the code or its tools may read ${pronoun}. To pass ${pronoun}, add \`${[...found.values()].join(" ")}\`.${more}`,
          offered,
        );
  };
  return [
    describe(flags.plain, "", harmless.size > 0 ? fix : undefined),
    describe(flags.secret, " The provider can read such secrets."),
    describePythonPath(machine, usage, carried).map((message) => outsideWarning(message)),
  ].flat();
}

function readerOf({ sources }: Usage): (name: string) => boolean {
  const matches = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map(([, name = ""]) => name);
  const names = new Set(
    sources.flatMap(({ text }) => [
      ...matches(text, /(?:\$\{?(?:(?:oc\.)?env:)?|(?:environ(?:\.\w+)?|getenv)[[(]\s*["'])(\w+)/g),
      // The name may be in a list, or be passed to a helper.
      ...(/environ|getenv|envvar|env_var/.test(text) ? matches(text, /["']([A-Z][A-Z0-9_]+)["']/g) : []),
      ...(text.includes("BaseSettings")
        ? matches(text, /^ +(\w+): /gm).map((name) => name.toUpperCase())
        : []),
    ]),
  );
  const prefixes = sources.flatMap(({ text }) =>
    matches(text, /(?:env(?:var)?_prefix *= *|(?:environ(?:\.get)?|getenv)[[(]f)["'](\w+)/g),
  );
  return (name) => names.has(name) || prefixes.some((prefix) => name.startsWith(prefix.toUpperCase()));
}

/** A default, as in `LR=${LR:-0.1}`, does not count. */
function isSetByTask({ spec, setup }: Machine, { sources }: Usage, name: string): boolean {
  const inShell = new RegExp(String.raw`(?:^|[\s;&(])${name}=(?!\S*\$\{?${name}\b)`, "m");
  const inPython = new RegExp(String.raw`environ\[["']${name}["']\] *=(?!=|.*\b${name}\b)`);
  return (
    Object.hasOwn(spec.env, name) ||
    inShell.test(setup) ||
    sources.some((source) => (isShell(source) ? inShell : inPython).test(source.text))
  );
}

/** Only the folders that hold an imported module matter. */
function describePythonPath(machine: Machine, usage: Usage, carried: readonly string[]): string[] {
  const { env, root } = machine;
  if (!env.PYTHONPATH || isSetByTask(machine, usage, "PYTHONPATH")) return [];
  const main = usage.sources.find(({ path }) => path.endsWith(".py"));
  const searched =
    main && !/ -m /.test(usage.sources[0]?.text ?? "") ? join(root, main.path, "..") : machine.start;
  const holds = (folder: string, module: string) =>
    ["", ".py"].some((end) => existsSync(join(folder, module + end)));
  const folders = [
    ...new Set(env.PYTHONPATH.split(delimiter).map((entry) => resolveHere(machine, entry))),
  ].filter((folder) => !/(site|dist)-packages$/.test(folder));
  const found = [...usage.modules].flatMap((module) => {
    const folder =
      module === "dekuper" || holds(searched, module) ? undefined : folders.find((one) => holds(one, module));
    return folder === undefined ? [] : { module, folder };
  });
  const missing = found.filter(({ folder }) => !carried.includes(projectPathOf(root, folder) ?? ".."));
  if (missing.length === 0) return [];
  const routes = missing.map(({ module, folder }) => {
    if (folder === root || !isWithin(root, folder)) return routeToPod(machine, folder);
    // A folder above the project holds far more than this module.
    const path = join(folder, module);
    return { inPod: "/input", flags: routeToPod(machine, existsSync(path) ? path : `${path}.py`).flags };
  });
  // The flag replaces the folders that would carry over.
  const value = [
    ...new Set([
      ...carried.map((folder) => posix.join("/input", folder)),
      ...routes.map(({ inPod }) => inPod),
    ]),
  ].join(":");
  const flags = [
    ...new Set(routes.flatMap((route) => route.flags)),
    `--env ${shellQuoted(`PYTHONPATH=${value}`)}`,
  ];
  return [
    `Python finds ${missing.map(({ module }) => module).join(", ")} through a folder of your PYTHONPATH that the pod does not get. Add \`${flags.join(" ")}\`.`,
  ];
}

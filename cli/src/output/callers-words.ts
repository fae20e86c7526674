/** Names a task's settings as the caller can change them: by a flag, by a field, or by an argument in Python. */
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import { quoted } from "../invocation.ts";

/** The Python package sets this variable to `python`. */
const CALLER = "DEKUPER_CALLER";

/** By the last name of the field. A list is added to. */
export const SETTINGS = {
  gpu: { field: "resources.gpu", flag: "--gpu", argument: "gpu" },
  cpu: { field: "resources.cpu", flag: "--cpu", argument: "cpu" },
  memory: { field: "resources.memory", flag: "--memory", argument: "memory" },
  storage: { field: "resources.storage", flag: "--storage", argument: "storage" },
  duration: { field: "resources.duration", flag: "--duration", argument: "duration" },
  workers: { field: "workers", flag: "--workers", argument: "workers" },
  budget: { field: "budget", flag: "--budget", argument: "budget" },
  image: { field: "image", flag: "--image", argument: "image" },
  network: { field: "network", flag: "--allow-host", argument: "allow_host", isList: true },
  inputs: { field: "inputs", flag: "--input", argument: "input", isList: true },
} as const;

export type Setting = keyof typeof SETTINGS;

export interface Caller {
  readonly isPython: boolean;
  /** The flags that were given. They override the task file. */
  readonly flags: readonly string[];
  /** False if the task has no file to edit. */
  readonly hasFile: boolean;
}

export const callerOf = (env: NodeJS.Dict<string>, options: object): Caller => ({
  isPython: env[CALLER] === "python",
  flags: Object.keys(options).map(
    (name) => `--${name.replace(/[A-Z]/g, (first) => `-${first.toLowerCase()}`)}`,
  ),
  hasFile: true,
});

/** Tells whether a setting's value comes from a task file. */
export const isInFile = ({ flags, hasFile }: Caller, setting: Setting): boolean =>
  hasFile && !flags.includes(SETTINGS[setting].flag);

/** Returns the flag or the argument for a setting, with values if there are any. */
export function settingWords(
  { isPython }: Pick<Caller, "isPython">,
  setting: Setting,
  ...values: string[]
): string {
  const { flag, argument } = SETTINGS[setting];
  if (!isPython) return values.map((value) => `${flag} ${quoted(value)}`).join(" ") || flag;
  const texts = values.map((value) => (/^\d+$/.test(value) ? value : JSON.stringify(value)));
  return `${argument}=${texts.length > 1 ? `[${texts.join(", ")}]` : texts.join("")}`;
}

/** Puts a setting into a `dekuper run` line, before the arguments of its script or command. */
export function withSetting(command: string, setting: Setting, value: string): string {
  const words: string[] = command.match(/(?:'[^']*'|\\.|[^\s'\\])+/g) ?? [];
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  const at = "isList" in SETTINGS[setting] ? -1 : words.slice(0, end).indexOf(SETTINGS[setting].flag);
  const given = settingWords({ isPython: false }, setting, value);
  return (at < 0 ? words.toSpliced(end, 0, given) : words.toSpliced(at, 2, given)).join(" ");
}

const NAMES = `(?:resources\\.)?(${Object.keys(SETTINGS).join("|")})`;
/** The field that a message is about. */
const SUBJECT = new RegExp(`^${NAMES}(?=: )`);
const MENTION = new RegExp(
  `\`${NAMES}(?:: ([^\`{}]+))?\`(?: below \`resources\`)?(?: in the task file)?`,
  "g",
);
const HOSTS = /Add to the task file: network: \[(.*)\]/;
const ONLY_IN_FILE = /\b(?:in|into|to) the task file|`(?:setup|project|rate|output\.maxSize|onRestart)\b/;
/** Python's arguments for the flags that hints name. */
const ARGUMENTS: readonly (readonly [RegExp, string])[] = [
  [/`dekuper run --wait FILE`/, "`wait=True`"],
  [/(?<= )--to\b/, "`to=`"],
  [/(?<= )--resume\b(?![^`]*`\.?$)/, "`resume=True`"],
  [/(?<= )--(replace|new)\b/g, '`if_running="$1"`'],
];

/** Rewrites a message of the SDK, which names fields. */
export function inCallersWords(caller: Caller, text: string): string {
  const isField = (setting: Setting): boolean => isInFile(caller, setting) && !caller.isPython;
  const valuesOf = (list = ""): string[] =>
    list.split(",").flatMap((one) => one.replace(/^[\s"[]+|[\s"\]]+$/g, "") || []);
  const named = text
    .replace(SUBJECT, (whole, setting: Setting) =>
      isInFile(caller, setting) ||
      (caller.hasFile && "isList" in SETTINGS[setting]) ||
      (setting === "inputs" && !caller.flags.includes("--input"))
        ? whole
        : settingWords(caller, setting).replace(/=$/, ""),
    )
    .replace(MENTION, (whole, setting: Setting, value?: string) =>
      isField(setting) ? whole : `\`${settingWords(caller, setting, ...valuesOf(value))}\``,
    )
    .replace(HOSTS, (whole, hosts: string) =>
      isField("network") ? whole : `Add \`${settingWords(caller, "network", ...valuesOf(hosts))}\`.`,
    );
  if (caller.isPython)
    return ARGUMENTS.reduce((rest, [flag, argument]) => rest.replace(flag, argument), named);
  const needsFile = !caller.hasFile && ONLY_IN_FILE.test(named) && !named.includes("--save");
  return needsFile ? `${named} \`--save FILE\` writes a task file.` : named;
}

/** The same for an error. Any other value stays as it is. */
export function forCaller<Thrown>(caller: Caller, error: Thrown): Thrown | DekuperError {
  if (!isDekuperError(error)) return error;
  const [message, hint] = [inCallersWords(caller, error.message), inCallersWords(caller, error.hint)];
  if (message === error.message && hint === error.hint) return error;
  const { code, details, retryable } = error;
  return new DekuperError(code, message, { details, hint, retryable, cause: error });
}

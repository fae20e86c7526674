/**
 * Adapts the SDK's messages to the way the user called Dekuper. The same setting can be a command-line flag, a task file
 * field or a Python argument, and each message names the form that this user has to change.
 */
import {
  DekuperError,
  isDekuperError,
  type Message,
  type OptionName,
  plainText,
  type SettingName,
  shellQuote,
} from "@dekuper/protocol";

/** The Python package sets this variable to `python`. */
const CALLER_ENV_VAR = "DEKUPER_CALLER";

/**
 * The field, flag and Python argument of each setting, keyed by the field's last segment. `isList` settings accumulate
 * values.
 */
export const SETTINGS = {
  gpu: { field: "resources.gpu", flag: "--gpu", argument: "gpu" },
  cpu: { field: "resources.cpu", flag: "--cpu", argument: "cpu" },
  memory: { field: "resources.memory", flag: "--memory", argument: "memory" },
  storage: { field: "resources.storage", flag: "--storage", argument: "storage" },
  duration: { field: "resources.duration", flag: "--duration", argument: "duration" },
  workers: { field: "workers", flag: "--workers", argument: "workers" },
  budget: { field: "budget", flag: "--budget", argument: "budget" },
  image: { field: "image", flag: "--image", argument: "image" },
  after: { field: "after", flag: "--after", argument: "after" },
  network: { field: "network", flag: "--allow-host", argument: "allow_host", isList: true },
  inputs: { field: "inputs", flag: "--input", argument: "input", isList: true },
} as const satisfies Record<SettingName, object>;
export type Setting = SettingName;

export interface Caller {
  readonly isPython: boolean;
  /** The flags that were given. They override the task file. */
  readonly flags: readonly string[];
  /** False if the task has no file to edit. */
  readonly hasFile: boolean;
  /** The settings that the user gave for this run, as they were typed. */
  readonly typed?: { readonly [Name in Setting]?: unknown };
  /** True if the task was inferred, so that every setting that was not typed is a default. */
  readonly isInferred?: boolean;
}

export const callerOf = (env: NodeJS.Dict<string>, options: object): Caller => ({
  isPython: env[CALLER_ENV_VAR] === "python",
  flags: Object.keys(options).map(
    (name) => `--${name.replace(/[A-Z]/g, (first) => `-${first.toLowerCase()}`)}`,
  ),
  hasFile: true,
});

/** Tells whether a setting's value comes from a task file. */
export const comesFromTaskFile = ({ flags, hasFile }: Caller, setting: Setting): boolean =>
  hasFile && !flags.includes(SETTINGS[setting].flag);

/** Returns the flag or the argument for a setting, with values if there are any. */
export function describeSetting(
  { isPython }: Pick<Caller, "isPython">,
  setting: Setting,
  ...values: string[]
): string {
  const { flag, argument } = SETTINGS[setting];
  if (!isPython) return values.map((value) => `${flag} ${shellQuote(value)}`).join(" ") || flag;
  const texts = values.map((value) => (/^\d+$/.test(value) ? value : JSON.stringify(value)));
  return `${argument}=${texts.length > 1 ? `[${texts.join(", ")}]` : texts.join("")}`;
}

const PYTHON_OPTIONS: Readonly<Record<OptionName, string>> = {
  wait: "`wait=True`",
  to: "`to=`",
  name: "`name=`",
  interruptible: "`interruptible=True`",
  trust: '`trust="anyone"`',
  resume: "`resume=True`",
  rerun: "`rerun=True`",
  "only-failed": "`only_failed=True`",
  "trust-saved": "`trust_saved=True`",
  replace: '`if_running="replace"`',
  new: '`if_running="new"`',
};

/** Turns a message of the SDK into text, and names each setting and option as this caller would type it. */
export function renderForCaller(caller: Caller, message: Message): string {
  if (typeof message === "string") return message;
  const mentions = message.filter((part) => typeof part !== "string");
  const text = plainText(message, (mention) => {
    switch (mention.kind) {
      case "subject":
        // If the message starts with a file name and line number, keep the field's name instead of the flag.
        return (mention === mentions[0] && flagPrefixForField(caller, mention.field)) || mention.text;
      case "setting": {
        if (comesFromTaskFile(caller, mention.name) && !caller.isPython) return mention.text;
        // A line of YAML at the end of a message has no full stop, but a flag needs one.
        const isLast = mention === message.findLast((part) => part !== "") && mention.values.length > 0;
        return `\`${describeSetting(caller, mention.name, ...mention.values)}\`${isLast ? "." : ""}`;
      }
      case "value":
        return String(caller.typed?.[mention.name] ?? mention.text);
      case "option":
        return caller.isPython ? PYTHON_OPTIONS[mention.name] : mention.text;
      case "allow":
        return caller.isPython ? `\`allow=${JSON.stringify(mention.kinds)}\`` : mention.text;
      case "package":
        return caller.isPython ? '`with_packages=["PACKAGE"]`' : "`--with PACKAGE`";
      case "task-file":
      case "secrets":
      case "command-line":
        return mention.text;
    }
  });
  const needsFile = !caller.hasFile && !caller.isPython && mentions.some(({ kind }) => kind === "task-file");
  return needsFile ? `${text} \`--save FILE\` writes a task file.` : text;
}

/** Blames the flag for a problem with a field, but only if the value must have come from that flag. */
function flagPrefixForField(caller: Caller, field: string | undefined): string | undefined {
  const name = (Object.keys(SETTINGS) as Setting[]).find(
    (one) => field === one || field === SETTINGS[one].field,
  );
  if (name === undefined || comesFromTaskFile(caller, name)) return undefined;
  if (caller.hasFile && "isList" in SETTINGS[name]) return undefined;
  if (name === "inputs" && !caller.flags.includes("--input")) return undefined;
  return `${SETTINGS[name][caller.isPython ? "argument" : "flag"]}: `;
}

/** Applies `renderForCaller` to an error's message and hint. Anything but a `DekuperError` is returned unchanged. */
export function renderErrorForCaller<Thrown>(caller: Caller, error: Thrown): Thrown | DekuperError {
  if (!isDekuperError(error)) return error;
  const { parts } = error;
  const message = renderForCaller(caller, parts.message);
  const hint = renderForCaller(caller, parts.hint);
  if (message === error.message && hint === error.hint) return error;
  const { code, details, retryable } = error;
  return new DekuperError(code, message, { details, hint, retryable, cause: error });
}

/** Renders the SDK's remedy for a failure in the caller's terms: a flag, a task file field or a Python argument. */
import { relative, resolve } from "node:path";
import type { NewSetting, Remedy } from "@dekuper/client/internal/remedies";
import { plainText, shellQuote } from "@dekuper/protocol";
import { hasFlag } from "../../base/command-line.ts";
import { describeSetting, renderForCaller, SETTINGS, type Setting } from "../../output/caller-messages.ts";

/** These are always advised as flags or arguments, because their values do not go into the field as they are. */
const FLAG_SETTINGS = {
  env: { field: "env", flag: "--env", argument: "env", isList: true },
  with: { field: "setup", flag: "--with", argument: "with_packages", isList: true },
  extra: { field: "setup", flag: "--extra", argument: "extras", isList: true },
  apt: { field: "setup", flag: "--apt", argument: "apt", isList: true },
} as const;
export const REMEDY_SETTINGS = { ...SETTINGS, ...FLAG_SETTINGS } as const;

/** How a run is repeated. */
export interface Rerun {
  /** The `dekuper run` command. */
  readonly again: string;
  /** The folder in which `again` works. The paths of a remedy are relative to it. */
  readonly folder: string;
  /** The task file, if there is one. */
  readonly file: string | undefined;
  readonly isPython: boolean;
  /** The folder to which the task file's paths are relative. */
  readonly project: string | undefined;
}

/** Advice as the command reports it. The JSON keys are documented in docs/reference/json.md. */
export interface RenderedAdvice {
  readonly cause: string;
  /** What to change, in the caller's terms. */
  readonly change: string;
  /** The setting that fixes the failure, with a value to try. */
  readonly setting: ((typeof REMEDY_SETTINGS)[NewSetting["name"]] & NewSetting) | null;
}

const isField = (name: string): name is Setting => !Object.hasOwn(FLAG_SETTINGS, name);

/** Words what the user must do by hand. It names each setting as a flag or an argument, which the next command can take. */
export function describeStep({ step, field }: Remedy, rerun: Rerun): string | undefined {
  if (field !== undefined)
    return `set \`${field.path}\` to ${field.value} in ${rerun.file ?? "the task file"}`;
  return (
    step &&
    plainText(step, (mention) =>
      mention.kind === "setting"
        ? `\`${describeSetting(rerun, mention.name, ...mention.values)}\``
        : renderForCaller({ isPython: rerun.isPython, flags: [], hasFile: true }, [mention]),
    )
  );
}

export function renderAdvice(remedy: Remedy, rerun: Rerun): RenderedAdvice {
  const { cause, command, setting, more = [], script } = remedy;
  const changes = [
    describeStep(remedy, rerun),
    command && `run \`${command}\``,
    script && `use the command \`${script}\``,
    ...(setting ? [setting, ...more] : []).map(
      (one) => describeFileEdit(one, rerun) ?? `give \`${describeArgument(one, rerun)}\``,
    ),
  ];
  return {
    cause,
    change: changes.filter(Boolean).join(", and "),
    setting: setting ? { ...REMEDY_SETTINGS[setting.name], ...setting } : null,
  };
}

/** Says how to make the change in the task file, if that is where the setting comes from. */
export function describeFileEdit(
  { name, value }: NewSetting,
  { again, folder, file, isPython, project }: Rerun,
): string | undefined {
  if (isPython || file === undefined || !isField(name) || hasFlag(again, SETTINGS[name].flag))
    return undefined;
  const { field } = SETTINGS[name];
  if (!("isList" in SETTINGS[name])) return `set \`${field}\` to ${value} in ${file}`;
  const item = name === "inputs" ? relative(project ?? ".", resolve(folder, value)) : value;
  return `add ${item.startsWith("*") ? JSON.stringify(item) : item} to \`${field}\` in ${file}`;
}

function describeArgument({ name, value }: NewSetting, rerun: Rerun): string {
  if (isField(name)) return describeSetting(rerun, name, value);
  const { flag, argument } = FLAG_SETTINGS[name];
  if (!rerun.isPython) return `${flag} ${shellQuote(value)}`;
  if (name !== "env") return `${argument}=${JSON.stringify([value])}`;
  const [variable, given] = value.split(/=(.*)/s).map((part) => JSON.stringify(part));
  return `env={${variable}: ${given ?? `os.environ[${variable}]`}}`;
}

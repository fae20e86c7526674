/**
 * Keeps the secrets of a command line out of what is printed or saved. Suggested commands and generated task files refer to
 * a variable instead, so they still work, and fail with its name if it is not set.
 */

import {
  holdsWrittenSecret,
  maskTrialValues,
  nameOfSecretIn,
  replaceValues,
  secretsIn,
  trialsOf,
} from "@dekuper/client/internal/tasks";
import { isVariableName, RESERVED_ENV, singleQuoted, type TaskFile } from "@dekuper/protocol";

export type Shell = Readonly<Record<string, string | undefined>>;

/** Returns the quote that is open at the end of some shell text, or an empty string. */
function openQuoteAfter(text: string): string {
  return /["']/.exec(text.replace(/\\.|'[^']*'|"(?:[^"\\]|\\.)*"|(["']).*/gs, "$1"))?.[0] ?? "";
}

/** Prefers a variable that has this value already. Otherwise it picks one that is unset, so that no other secret is sent by mistake. */
function variableFor(value: string, written: string, shell: Shell): string {
  const isUsable = (name: string): boolean => isVariableName(name) && !RESERVED_ENV.test(name);
  const known = [written, ...Object.keys(shell)].find((name) => shell[name] === value && isUsable(name));
  if (known !== undefined) return known;
  const words = written.replace(/^\W+/, "").replace(/\W/g, "_").toUpperCase();
  const base = words === written && isUsable(words) ? words : `TASK_${words}`;
  for (let count = 1; ; count++) {
    const name = count === 1 ? base : `${base}_${count}`;
    if (shell[name] === undefined) return name;
  }
}

/** Replaces values in shell text by references to variables, and returns their names too. */
export function referToSecrets(
  text: string,
  values: readonly string[],
  shell: Shell,
): { readonly text: string; readonly names: readonly string[] } {
  const chosen: Record<string, string> = {};
  const forms = new Map(values.map((value) => [singleQuoted(value).slice(1, -1), value]));
  const replaced = replaceValues(text, [...forms.keys()], (form, at) => {
    const value = forms.get(form) ?? form;
    const name = variableFor(value, nameOfSecretIn(text, form) ?? "secret", { ...shell, ...chosen });
    chosen[name] = value;
    const reference = `\${${name}:?}`;
    const quote = openQuoteAfter(text.slice(0, at));
    return quote === '"' ? reference : `${quote}"${reference}"${quote}`;
  });
  return { text: replaced, names: Object.keys(chosen) };
}

/** Returns the secret in a flag such as `--env HF_TOKEN=hf_…`, if it has one. */
export function secretOfEnvFlag(flag: string): string | undefined {
  const [, name = "", value = ""] = /^([^=]*)=(.*)$/s.exec(flag) ?? [];
  return holdsWrittenSecret(name, value) ? value : undefined;
}

/** Returns the secrets among the values of a `--sweep` flag. Throws `USAGE`. */
export const secretsOfSweep = (flag: string): string[] =>
  trialsOf([flag]).flatMap((trial) =>
    Object.entries(trial).flatMap(([name, value]) => (maskTrialValues(trial)[name] === value ? [] : value)),
  );

/** Returns a task to save, which takes the secrets of its command from the variables `names`. */
export function withSecretsFromShell(
  file: TaskFile,
  shell: Shell,
): { readonly file: TaskFile; readonly names: readonly string[] } {
  if (typeof file.command !== "string") return { file, names: [] };
  const { text, names } = referToSecrets(file.command, secretsIn(file.command), shell);
  return { file: withShellVariables({ ...file, command: text }, names), names };
}

/** Adds variables that a task requires from the user's environment. */
function withShellVariables(file: TaskFile, names: readonly string[]): TaskFile {
  if (names.length === 0) return file;
  const { env = [] } = file;
  const own = Array.isArray(env)
    ? env
    : Object.entries(env).map(([name, value]) => (value === null ? name : `${name}=${value}`));
  return { ...file, env: [...own.filter((item) => !names.includes(item.replace(/=.*/s, ""))), ...names] };
}

import { hasSecretName, isSecret } from "@dekuper/project/secrets";
import type { TaskWarning } from "@dekuper/protocol";
import { environmentOf, MAX_SECRETS, type TaskFile } from "@dekuper/protocol";
import { holdsWrittenSecret } from "./inline-secrets.ts";

type ShellEnvironment = Readonly<Record<string, string | undefined>>;

/** The parsed contents of the files listed in `envFile`. */
export interface EnvFiles {
  readonly values: Readonly<Record<string, string>>;
  /** Variables whose values contain a secret as a result of `${NAME}` expansion. */
  readonly derivedSecrets: ReadonlySet<string>;
  /** @internal Each of the shell's variables that was expanded, with the variable that it went into. */
  readonly fromShell?: readonly (readonly [source: string, name: string])[];
  readonly warnings: readonly TaskWarning[];
}

export const NO_ENV_FILES: EnvFiles = { values: {}, derivedSecrets: new Set(), warnings: [] };

/** Maximum number of names in one warning. */
const MAX_NAMES_PER_WARNING = 3;

/** Returns all environment variables of a task. Those in `env` override those from `envFile`. */
export function variablesOf(
  file: Pick<TaskFile, "env">,
  shell: ShellEnvironment = {},
  { values }: EnvFiles = NO_ENV_FILES,
): Record<string, string> {
  return { ...values, ...environmentOf(file, { ...shell, ...values }) };
}

/** Returns the shell's variables that a task takes, each with the names of the task's variables that get its value. */
export function shellVariablesOf(
  file: Pick<TaskFile, "env">,
  shell: ShellEnvironment,
  { values, fromShell = [] }: EnvFiles,
): Map<string, string[]> {
  const taken = new Map<string, Set<string>>();
  const take = (source: string, name: string) =>
    taken.set(source, (taken.get(source) ?? new Set()).add(name));
  for (const [source, name] of fromShell) take(source, name);
  const watched = new Proxy(
    { ...shell, ...values },
    {
      get(all, name: string) {
        if (!Object.hasOwn(values, name) && all[name] !== undefined) take(name, name);
        return all[name];
      },
    },
  );
  environmentOf(file, watched);
  return new Map([...taken].map(([source, names]) => [source, [...names]]));
}

/**
 * Finds the variables to mask in the log, and values that are probably not what their author means. `masking` comes from
 * `maskingVariables`.
 */
export function reviewVariables(
  file: Pick<TaskFile, "env" | "translated">,
  shell: ShellEnvironment = {},
  files: EnvFiles = NO_ENV_FILES,
  masking: Readonly<Record<string, string>> = {},
): { readonly secrets: readonly string[]; readonly warnings: readonly TaskWarning[] } {
  const written = writtenValues(file);
  const isMasked = ([name, value]: readonly [string, string]): boolean =>
    holdsWrittenSecret(name, value) ||
    (file.translated?.secrets?.includes(name) === true && isSecret("SECRET", value)) ||
    (written.get(name) === undefined && (files.derivedSecrets.has(name) || isSecret(name, value)));
  const found = [
    ...Object.entries(variablesOf(file, shell, files)).filter(isMasked),
    ...Object.entries(masking),
  ];
  const names = (found.length > MAX_SECRETS ? mostSecretFirst(found) : found).map(([name]) => name);
  const isSet = (name: string) =>
    Object.hasOwn(files.values, name) || (Object.hasOwn(shell, name) && shell[name] !== undefined);
  const unset = [...written].filter(([name, value]) => value === undefined && !isSet(name));
  const warnings = [
    ...files.warnings,
    ...[...written]
      .flatMap(([name, value]) =>
        unexpandedWarnings(name, value ?? "", (one) => written.has(one) || isSet(one)),
      )
      .slice(0, MAX_NAMES_PER_WARNING),
    ...(unset.length === 0 ? [] : [unsetVariablesWarning(unset.map(([name]) => name))]),
    ...(names.length > MAX_SECRETS ? [unmaskedWarning(names.slice(MAX_SECRETS))] : []),
  ];
  return { secrets: names.slice(0, MAX_SECRETS), warnings };
}

/** Returns the values as written in `env`. A name listed without a value maps to undefined. */
function writtenValues({ env = {} }: Pick<TaskFile, "env">): Map<string, string | undefined> {
  if (!Array.isArray(env))
    return new Map(Object.entries(env).map(([name, value]) => [name, value?.toString()]));
  return new Map(
    env.map((item) => {
      const at = item.indexOf("=");
      return at < 0 ? [item, undefined] : [item.slice(0, at), item.slice(at + 1)];
    }),
  );
}

/** Puts variables with secret-looking names first, and drops duplicate values, because the agent masks by value. */
function mostSecretFirst(variables: readonly (readonly [string, string])[]): (readonly [string, string])[] {
  const seen = new Set<string>();
  return [
    ...variables.filter(([name]) => hasSecretName(name)),
    ...variables.filter(([name]) => !hasSecretName(name)),
  ].filter(([, value]) => !seen.has(value) && seen.add(value));
}

/** Matches `${name}` anywhere, and `$name` unless it continues a word, as in the password `pa$sword`. */
const VARIABLE_REFERENCE = /\$\{([A-Za-z_]\w{0,127})(?:\}|:?[-?])|(?<![A-Za-z0-9$])\$([A-Za-z_]\w{0,127})/g;
/** Lower-case names count only if the task has such a variable, because Hydra and templates expand their own. */
const SHELL_STYLE_NAME = /^[A-Z][A-Z_][A-Z0-9_]*$/;

function unexpandedWarnings(
  name: string,
  value: string,
  isVariable: (name: string) => boolean,
): TaskWarning[] {
  const [, braced, other = braced] =
    [...value.matchAll(VARIABLE_REFERENCE)].find(
      ([, braced = "", word = braced]) => SHELL_STYLE_NAME.test(word) || isVariable(word),
    ) ?? [];
  if (other === undefined) return [];
  const reference = braced === undefined ? `$${other}` : `\${${other}}`;
  const passing = `To pass the value from your shell, name it without a value: \`env: [${other}]\`.`;
  const building = `To build ${name} from it, write \`export ${name}=...\` in the command.`;
  const isPlain = name === other && value === reference;
  const advice = /^(LD_LIBRARY_|PYTHON)?PATH$/.test(other)
    ? [building, passing]
    : [passing, ...(isPlain ? [] : [building])];
  return [
    {
      kind: "env-not-expanded",
      message: [`env.${name}: ${reference} stays as written.`, ...advice].join(" "),
    },
  ];
}

function unsetVariablesWarning(names: readonly string[]): TaskWarning {
  return {
    kind: "env-not-set",
    message: `env: your shell does not set ${formatNames(names)}, so the task would get an empty value. Export it, or write "" if you mean that.`,
  };
}

function unmaskedWarning(names: readonly string[]): TaskWarning {
  return {
    kind: "secrets-not-masked",
    message: `env: logs mask at most ${MAX_SECRETS} secrets, so they can show ${formatNames(names)}. Pass only the variables that the task needs.`,
  };
}

function formatNames(names: readonly string[]): string {
  const more = names.length > MAX_NAMES_PER_WARNING ? [`${names.length - MAX_NAMES_PER_WARNING} more`] : [];
  return new Intl.ListFormat("en").format([...names.slice(0, MAX_NAMES_PER_WARNING), ...more]);
}

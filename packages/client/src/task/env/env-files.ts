import { isSecret } from "@dekuper/project/secrets";
import type { TaskWarning } from "@dekuper/protocol";
import {
  DekuperError,
  invalidFieldError,
  isVariableName,
  MAX_TASK_FILE_BYTES,
  RESERVED_ENV,
  type TaskFile,
} from "@dekuper/protocol";
import { expandVariables, readDotenv } from "./dotenv.ts";
import type { EnvFiles } from "./task-variables.ts";

const MAX_ENV_FILES = 64;
/** Limits the characters added by all `${NAME}` expansions. Thirty lines that each double a value would exhaust memory. */
const MAX_EXPANDED_LENGTH = MAX_TASK_FILE_BYTES;
const MAX_WARNINGS = 5;

interface Variable {
  /** Undefined for a name without `=`, which sets nothing. */
  readonly value: string | undefined;
  readonly holdsSecret: boolean;
}

/**
 * Parses the files listed in `envFile` like python-dotenv's `dotenv_values`. Later files take precedence. `${NAME}` is
 * looked up in earlier lines, then in earlier files, then in `shell`.
 */
export async function parseEnvFiles(
  { envFile = [] }: Pick<TaskFile, "envFile">,
  textOf: (name: string) => Promise<string>,
  shell: Readonly<Record<string, string | undefined>> = {},
): Promise<EnvFiles> {
  if (envFile.length > MAX_ENV_FILES)
    throw invalidFieldError("envFile", `${envFile.length} files`, `at most ${MAX_ENV_FILES}`);
  const variables = new Map<string, Variable>();
  const unset: string[] = [];
  const fromShell: [string, string][] = [];
  let expanded = 0;
  for (const file of envFile) {
    const own = new Map<string, Variable>();
    for (const statement of readDotenv(await textOf(file))) {
      const place = `${file}:${statement.line}`;
      // Messages never quote the line, because it may contain a secret.
      if (statement.name === undefined) {
        unset.push(`${place}: this line cannot be read. Write NAME=value, and close its quotes.`);
        continue;
      }
      if (statement.value === undefined) {
        unset.push(
          `${place}: this line has no =, so it sets nothing. To pass a value from your shell, name it under \`env\`.`,
        );
        own.set(statement.name, { value: undefined, holdsSecret: false });
        continue;
      }
      requireVariableName(statement.name, file, statement.line);
      let holdsSecret = false;
      const value = expandVariables(statement.value, (name, fallback) => {
        const known = own.get(name) ?? variables.get(name);
        const found = known ? (known.value ?? "") : Object.hasOwn(shell, name) ? shell[name] : undefined;
        if (found === undefined && fallback === undefined) {
          const shown = isVariableName(name) ? name : "...";
          unset.push(
            `${place}: \${${shown}} would be empty, because neither a line above nor your shell sets it. If you mean that, write \${${shown}:-}.`,
          );
        }
        if (found === undefined) return fallback ?? "";
        if (known === undefined) fromShell.push([name, statement.name]);
        expanded += found.length;
        if (expanded > MAX_EXPANDED_LENGTH)
          throw envFileError(
            file,
            statement.line,
            "the values grow beyond 1 MB when their references are replaced",
          );
        holdsSecret ||= known?.holdsSecret === true || isSecret(name, found);
        return found;
      });
      own.set(statement.name, { value, holdsSecret });
    }
    for (const [name, variable] of own) if (variable.value !== undefined) variables.set(name, variable);
  }
  return {
    values: Object.fromEntries([...variables].map(([name, { value = "" }]) => [name, value])),
    derivedSecrets: new Set([...variables].flatMap(([name, { holdsSecret }]) => (holdsSecret ? [name] : []))),
    fromShell,
    warnings: truncateWarnings(unset),
  };
}

function truncateWarnings(messages: readonly string[]): TaskWarning[] {
  const more =
    messages.length > MAX_WARNINGS
      ? [`envFile: the same holds in ${messages.length - MAX_WARNINGS} more places.`]
      : [];
  return [...messages.slice(0, MAX_WARNINGS), ...more].map((message) => ({ kind: "env-not-set", message }));
}

function requireVariableName(name: string, file: string, line: number): void {
  if (!isVariableName(name))
    throw envFileError(file, line, "expected a variable name of letters, digits and _ before the =");
  if (RESERVED_ENV.test(name)) throw envFileError(file, line, `Dekuper sets ${name} itself`);
}

function envFileError(file: string, line: number, why: string): DekuperError {
  return new DekuperError("TASK_FILE_INVALID", `${file}:${line}: ${why}.`, {
    details: { field: "envFile", path: file, line },
  });
}

/**
 * Keeps secrets out of drafts that are shared or stored unencrypted. Secrets under `env` and `notify` move to
 * `Draft.secrets`, credential files are dropped, and anything else that looks like a token is replaced with a placeholder.
 * Detection is heuristic, based on names and patterns.
 */

import { holdsWrittenSecret, secretsIn } from "@dekuper/client/internal/tasks";
import { hasSecretName, isKeyPath, isSecret, tokensIn } from "@dekuper/project/secrets";
import type { TaskFile } from "@dekuper/protocol";
import type { Draft } from "./draft.ts";
import { fieldOf, isFormEditable, listFieldOf, parseEnvField, withFields } from "./edit.ts";

/** The placeholder for a secret that was removed from a text. A draft that contains it cannot be run. */
export const SECRET_PLACEHOLDER = "SECRET_LEFT_OUT";
/** Minimum length of a secret to mask. Shorter values occur too often in ordinary text. */
export const MIN_SECRET_LENGTH = 6;
/** Matches assignments that may hold a secret, such as `export API_KEY=1a2b…` or `environ["API_KEY"] = "1a2b…"`. */
const SECRET_ASSIGNMENT_PATTERN = /\b(\w{3,64})["'\]]{0,2} ?[:=] {0,4}(["']?)([\w+/=-]{8,})(?![\w+/=.([-])/g;

/** Returns the names of the variables whose values a task file takes from `Draft.secrets`. */
export function secretNamesOf({
  env,
  notify,
}: {
  readonly env?: unknown;
  readonly notify?: unknown;
}): string[] {
  const names = parseEnvField(env).flatMap(([name, value]) => (value === null ? name : []));
  return [...new Set([...names, ...(String(notify).match(/(?<=^\$)\w+$/) ?? [])])];
}

/** Returns the names of a draft's secrets, even if the draft is invalid. `file` is the translation of another tool's file. */
export const secretNamesOfDraft = (draft: Draft, file: TaskFile | undefined): string[] =>
  secretNamesOf(
    isFormEditable(draft) ? { env: fieldOf(draft, "env"), notify: fieldOf(draft, "notify") } : (file ?? {}),
  );

/** Lists variables in the task file by name only, so that the form asks for their values. */
export const withSecretNames = (draft: Draft, names: readonly string[]): Draft =>
  withFields(draft, {
    env: Object.fromEntries([...parseEnvField(fieldOf(draft, "env")), ...names.map((name) => [name, null])]),
  });

/** Moves secrets written inline under `env` and `notify` into `secrets`. The resulting task is unchanged. */
export function withSecretsExtracted(draft: Draft): Draft {
  const variables = parseEnvField(fieldOf(draft, "env"));
  const found = variables.flatMap(([name, value]) =>
    value !== null && (isSecret(name, value) || holdsWrittenSecret(name, value)) ? [[name, value]] : [],
  );
  const notify = String(fieldOf(draft, "notify"));
  const hasWebhook = /^https?:/.test(notify);
  if (found.length === 0 && !hasWebhook) return draft;
  const env = Object.fromEntries([...variables, ...found.map(([name]) => [name, null])]);
  return {
    ...withFields(draft, { env, ...(hasWebhook && { notify: "$WEBHOOK" }) }),
    secrets: { ...draft.secrets, ...Object.fromEntries(found), ...(hasWebhook && { WEBHOOK: notify }) },
  };
}

/** Returns a copy of the draft with its secrets removed, for storing or sharing. */
export function withoutSecrets(whole: Draft): Draft {
  const draft = withSecretsExtracted(whole);
  const known = Object.entries(draft.secrets).flatMap(([name, value]) =>
    isSecret(name, value) ? value : [],
  );
  const written = secretsIn(draft.yaml);
  const clean = (text: string): string => {
    const assigned = [...text.matchAll(SECRET_ASSIGNMENT_PATTERN)].flatMap(
      ([, name = "", quote, value = ""]) => {
        const isLiteral = name === name.toUpperCase() || (quote !== "" && value.length >= 20);
        return isLiteral && hasSecretName(name) && /\d/.test(value) && /[a-z]/i.test(value) ? value : [];
      },
    );
    return [...known, ...written, ...tokensIn(text), ...assigned].reduce(
      (rest, value) => rest.replaceAll(value, SECRET_PLACEHOLDER),
      text,
    );
  };
  const envFiles = listFieldOf(draft, "envFile").map((path) => String(path).replace(/^\.\//, ""));
  const isOpen = (path: string): boolean => !isKeyPath(path, false) && !envFiles.includes(path);
  const texts = Object.entries(draft.texts).filter(([path]) => isOpen(path));
  return {
    ...draft,
    yaml: clean(draft.yaml),
    texts: Object.fromEntries(texts.map(([path, text]) => [path, clean(text)])),
    files: draft.files.filter(({ path }) => isOpen(path)),
    sweep: draft.sweep && clean(draft.sweep),
    note: draft.note && clean(draft.note),
    inferred:
      draft.inferred &&
      JSON.parse(JSON.stringify(draft.inferred), (_, value) =>
        typeof value === "string" ? clean(value) : value,
      ),
    secrets: {},
  };
}

/**
 * Finds the secrets that are written into a command or a URL, as in `--token hf_…`.
 *
 * Agents of every release mask the values of variables, and nothing else. So each such secret is copied into a variable of
 * its own, and is from then on handled like any other secret. The command itself is never changed.
 */

import {
  hasSecretName,
  hasUnambiguousSecretName,
  isSecret,
  isWrittenSecret,
  tokensIn,
} from "@dekuper/project/secrets";

/** A literal without expansions or escapes, which therefore reaches the program as it is written. */
const LITERAL =
  /"([^"'$`\\\n]{6,4096})"|'([^'\n]{6,4096})'|(?!-)([^\s"'$`\\;&|<>(),]{6,4096})(?![^\s"'\\;&|<>),])/;
/** Matches `--name VALUE`, `NAME=VALUE` and `"name": VALUE`. The value is not consumed, because it may contain more of them. */
const NAMED_VALUE = new RegExp(
  String.raw`(?<![\w.-])(?:(--[\w.-]{1,64}|[a-z]+_\w{1,64})[ \t]+(?!=)|([\w.-]{1,64})["'\]]{0,2}(?:=| = |: ))(?=${LITERAL.source})`,
  "g",
);
/** Places whose syntax says that a credential follows. */
const CREDENTIAL_POSITIONS: readonly RegExp[] = [
  /\b(?:Bearer|Authorization: (?:Basic|token)) ((?=[a-z]*[\d._-]|\S{16})[\w.~+/=-]{8,})/gi,
  /\s(?:-u|--user)[ =]["']?[\w.@-]{1,64}:(?!\/)([^\s"'$`\\;&|<>()]{6,})/g,
  /\blogin(?: -[\w-]+)* ["']?((?=[a-z_-]*\d)[\w-]{20,})/gi,
  /\b(?:login\b[^\n;&|]{0,128}|sshpass) -p ["']?([^\s"'$`\\;&|<>()]{6,})/g,
  /https?:\/\/([\w.~%-]{16,})@/g,
  /[?&](?:sig|[\w-]{0,20}signature)=([\w%+/=~.-]{8,})/gi,
  /https:\/\/(?=[\w./-]{0,128}hooks?\b)[\w./-]{1,256}\/((?=[a-z_-]*[A-Z\d])[\w-]{20,})(?![\w./-])/g,
];
const FILE_NAME = /^[\w./-]+\.[a-z][a-z0-9]{1,4}$/;

function isSecretArgument(written: string, value: string): boolean {
  const name = written.replace(/^-+/, "").replace(/[-.]/g, "_");
  if (!hasSecretName(name) || !isWrittenSecret(name, value) || FILE_NAME.test(value)) return false;
  if (/^[A-Z0-9_]+$/.test(written)) return true;
  // Anything but a flag may be code, as in `api_key=args.api_key`.
  const isFlag = written.startsWith("--");
  if (/[[{]/.test(value) && !isFlag) return false;
  if (hasUnambiguousSecretName(name)) return isFlag || /\d/.test(value) || /^[A-Za-z-]{16,}$/.test(value);
  return isWrittenSecret("", value) || (/token$/i.test(name) && /^(?=.*[\d-])[\w-]{12,}$/.test(value));
}

/** Returns the secrets in a script or a URL. */
export function secretsIn(text: string): string[] {
  const named = [...text.matchAll(NAMED_VALUE)].flatMap(([, flag, key, double, single, bare]) => {
    const value = double ?? single ?? bare ?? "";
    return isSecretArgument(flag ?? key ?? "", value) ? value : [];
  });
  const placed = CREDENTIAL_POSITIONS.flatMap((pattern) =>
    [...text.matchAll(pattern)].flatMap(([, value = ""]) => (isSecret("PASSWORD", value) ? value : [])),
  );
  return [...new Set([...named, ...placed, ...tokensIn(text)])];
}

/** Returns the variable or flag to which a text assigns a value, such as `HF_TOKEN` or `--token`. */
export function nameOfSecretIn(text: string, value: string): string | undefined {
  const at = Math.max(0, text.indexOf(value));
  const before = text.slice(Math.max(0, at - 80), at);
  const [, flag, key] = /(?:(--[\w.-]+) +|([\w.-]+)=)["'\\]*$/.exec(before) ?? [];
  return flag ?? key;
}

/** Replaces values in one pass, the longest first, so that no replacement is replaced again. */
export function replaceValues(
  text: string,
  values: readonly string[],
  replacement: (value: string, at: number) => string,
): string {
  const present = values
    .filter((value) => value !== "" && text.includes(value))
    .sort((one, other) => other.length - one.length);
  if (present.length === 0) return text;
  let result = "";
  for (let at = 0; at < text.length;) {
    const value = present.find((one) => text.startsWith(one, at));
    result += value === undefined ? text[at] : replacement(value, at);
    at += value?.length ?? 1;
  }
  return result;
}

export type SecretPlace = "command" | "setup" | "inputs" | "files";

/** Returns where the value of a variable from `maskingVariables` is written, or undefined for any other variable. */
export const placeOfSecret = (name: string): SecretPlace | undefined =>
  /^MASKED_IN_(COMMAND|SETUP|INPUTS|FILES)_\d+$/.exec(name)?.[1]?.toLowerCase() as SecretPlace | undefined;

/** Returns a variable for each secret in these texts, and for each of the tokens in the uploaded files. */
export function maskingVariables(
  texts: Readonly<Record<Exclude<SecretPlace, "files">, string>>,
  fileTokens: readonly string[] = [],
): Record<string, string> {
  const written = Object.entries(texts).map(([place, text]) => [place, secretsIn(text)] as const);
  return Object.fromEntries(
    [...written, ["files", fileTokens] as const].flatMap(([place, values]) =>
      values.map((value, at) => [`MASKED_IN_${place.toUpperCase()}_${at + 1}`, value]),
    ),
  );
}

/** Returns only the variables that the task's author has set. */
export const withoutMaskingVariables = (env: Readonly<Record<string, string>>): Record<string, string> =>
  Object.fromEntries(Object.entries(env).filter(([name]) => placeOfSecret(name) === undefined));

/** Also leaves out those through which Dekuper instructs the pod. */
export const ownVariablesOf = (env: Readonly<Record<string, string>>): Record<string, string> =>
  Object.fromEntries(
    Object.entries(withoutMaskingVariables(env)).filter(
      ([name]) => !/^(_DEKUPER_|ALLOWED_FINDINGS$)/.test(name),
    ),
  );

/** Tells whether a variable that is written out is a secret, or contains one, like `ARGS=--api-key …`. */
export const holdsWrittenSecret = (name: string, value: string): boolean =>
  isWrittenSecret(name, value) || secretsIn(value).length > 0;

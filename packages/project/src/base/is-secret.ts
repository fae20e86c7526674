/**
 * Heuristics for deciding which environment variables to mask in logs. Both kinds of mistake matter: a missed secret is
 * exposed, while an ordinary value treated as a secret is hidden wherever it appears. The checks therefore look at both
 * the name and the value.
 */

/** Masking shorter values would hide too much unrelated text in the log. */
const MIN_PASSWORD_LENGTH = 6;
const MIN_SECRET_LENGTH = 8;

const SECRET_NAME =
  /(TOKEN|SECRETS?|PASSWORD|PASSWD|PASSPHRASE|CREDENTIALS?|APIKEY|MNEMONIC)\d*(_|$)|(^|_)(KEYS?|PASS|PW|AUTH|AUTHORIZATION|BEARER|COOKIE|DSN|WEBHOOK|PAT|JWT|CREDS)\d*(_|$)|_PWD$/;
/** Names of ordinary settings, including those that also match `SECRET_NAME`, such as `TOKEN_FILE` and `EOS_TOKEN`. */
const SETTING_NAME =
  /(^|_)(FILE|PATH|DIR|FOLDER|ROOT|HOME|NAME|MODEL|DATASET|PROJECT|ENTITY|REPO|BUCKET|REGION|HOST|PORT|ENDPOINT|USER|USERNAME|MODE|TYPE|METHOD|LIMIT|LENGTH|SIZE|COUNT|VERSION|REVISION|COMMIT|SHA|BRANCH|TAGS?|SEED|(RUN|JOB|MODEL|TOKEN)_ID|(EOS|BOS|PAD|UNK|SEP|CLS|MASK|STOP)_TOKEN|(SORT|TEXT|LABEL|METRIC|CACHE)_KEY)$/;

/** Patterns that only occur in credentials: well-known token prefixes, private keys, and `password=...`. */
const CREDENTIAL =
  /(?<![\w-])(hf_[A-Za-z0-9]{20}|sk-[\w-]{20}|[sr]k_(live|test)_\w{8}|gh[pousr]_\w{20}|github_pat_|glpat-|xox[a-z]-|A[KS]IA[A-Z0-9]{16}|AIza[\w-]{20}|eyJ[\w-]{10})|PRIVATE KEY-----|^(Bearer|Basic) \S{8,}$/;
const NAMED_CREDENTIAL =
  /(password|passwd|pwd|secret|(?<!(eos|bos|pad|unk)_)token|(api|access|account|private|secret)[-_]?key)["']? ?[=:] ?["']?[^\s"']{4}|[?&](key|sig|auth|code|[\w-]{0,20}signature)=/i;

const TOGGLE_VALUE = /^(true|false|yes|no|on|off|none|null|enabled|disabled|required|optional|default)$/i;
const NUMBERS = /^[-+]?[\d.][\d.,;:eE +-]*$/;
const PATH = /^(~|\.{1,2})?\/|^[A-Za-z]:\\/;
const URL = /^[a-z][a-z0-9+.:-]{0,30}:\/\/([^/]*)(.*)$/is;

/**
 * Guesses from its name and value whether a variable holds a password, a token or a URL with credentials. Short values and
 * ordinary settings, such as numbers, paths and model names, do not count as secrets.
 */
export function isSecret(name: string, value: string): boolean {
  const text = value.trim();
  if (text.length < MIN_PASSWORD_LENGTH || TOGGLE_VALUE.test(text)) return false;
  if (CREDENTIAL.test(text) || NAMED_CREDENTIAL.test(text) || hasUrlCredentials(text)) return true;
  const words = toUpperSnakeCase(name);
  const [, host, path = ""] = URL.exec(text) ?? [];
  if (host !== undefined)
    return hasSecretName(name) && !/_UR[LI]$/.test(words) ? true : isSecretUrl(words, text, path);
  if (SETTING_NAME.test(words)) return false;
  // A key in Base64 may begin with a slash.
  const isPath =
    PATH.test(text) &&
    !(
      /^[\w+/=]{16,}$/.test(text) &&
      alphanumericParts(text).some((part) => /[A-Z]/.test(part) && looksRandom(part))
    );
  if (SECRET_NAME.test(words)) return !(isPath && /^.+\/|\.\w{2,5}$/s.test(text) && !/[!#$%^&*]/.test(text));
  if (text.length < MIN_SECRET_LENGTH || isPath || NUMBERS.test(text)) return false;
  return (
    alphanumericParts(text).some(looksRandom) ||
    /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-/i.test(text) ||
    isLikePassword(text)
  );
}

/** Names that have no other meaning in ML code, unlike `IMAGE_TOKEN` and `INPUT_KEY`. */
const UNAMBIGUOUS_NAME =
  /PASSW|PASSPHRASE|SECRET|(API|ACCESS|PRIVATE|LICENSE|WANDB)_?KEY|(HF|HUB|AUTH|ACCESS|API)_TOKEN/;
/** A reference such as `$HF_TOKEN`, or a tokenizer's special token. */
const PLACEHOLDER = /^(\$[A-Z_][A-Z0-9_]*|\$\{.*\}|<.*>|\[\w*\])$/;
const DIGEST_NAME = /(^|_)(SHA\d+|MD5|HASH|DIGEST|CHECKSUM|ADDRESS)$/;
/** Short words joined by punctuation, such as `lr3e4bs32-v2`. */
const LABEL = /^[A-Za-z0-9]{1,15}([-_./][A-Za-z0-9]{1,11})*$/;

export const hasUnambiguousSecretName = (name: string): boolean =>
  hasSecretName(name) && UNAMBIGUOUS_NAME.test(toUpperSnakeCase(name));

/**
 * Like `isSecret`, for a value that is written out. Hyperparameters are passed that way, so the name of an experiment or of a
 * dataset's column must not count.
 */
export function isWrittenSecret(name: string, value: string): boolean {
  if (PLACEHOLDER.test(value) || !isSecret(name, value)) return false;
  if (CREDENTIAL.test(value) || isLikePassword(value) || hasUnambiguousSecretName(name)) return true;
  const words = toUpperSnakeCase(name);
  if (hasSecretName(name)) return !(/_KEYS?$/.test(words) && /^[a-z]{1,13}([_,/][a-z]+)*$/.test(value));
  return !LABEL.test(value) && !(DIGEST_NAME.test(words) && /^(0x|\w+:)?[0-9a-f]+$/i.test(value));
}

/** Tells whether the name alone says that a variable is secret. */
export function hasSecretName(name: string): boolean {
  const words = toUpperSnakeCase(name);
  return SECRET_NAME.test(words) && !SETTING_NAME.test(words);
}

/** Matches `user:password@host` and `https://TOKEN@host`, but not `ssh://git@host`. */
function hasUrlCredentials(text: string): boolean {
  return /:\/\/[^\s/:@]*:(?!\d+\/)[^\s@]{1,256}@|https?:\/\/[^\s/:@]{16,}@|^[\w.-]+:[^\s/@]+@[\w.-]/.test(
    text,
  );
}

/** Detects URLs with a secret in their path, such as webhooks. A commit hash does not count as a secret. */
function isSecretUrl(name: string, url: string, path: string): boolean {
  if (name.includes("WEBHOOK")) return true;
  const isToken = (part: string) => part.length >= 20 && looksRandom(part) && !/^[0-9a-f]{40}$/.test(part);
  return /^(http|ws)/i.test(url) && alphanumericParts(path).some(isToken);
}

/** Converts `apiKey` to `API_KEY`. */
const toUpperSnakeCase = (name: string): string => name.replace(/(?<=[a-z])(?=[A-Z])/g, "_").toUpperCase();

const alphanumericParts = (text: string): string[] => text.split(/[^A-Za-z0-9]+/);

/** Random tokens switch between letters, digits and cases far more often than names like `resnet50` or `TinyLlama`. */
function looksRandom(part: string): boolean {
  if (part.length < MIN_SECRET_LENGTH) return false;
  const digitChanges = part.match(/[A-Za-z](?=\d)|\d(?=[A-Za-z])/g)?.length ?? 0;
  const caseChanges = part.match(/[a-z](?=[A-Z])/g)?.length ?? 0;
  const isLong =
    part.length >= 32 || (part.length >= 16 && digitChanges > 0 && !/^[A-Za-z]+\d{1,4}$/.test(part));
  return (
    isLong || digitChanges >= 5 || (part.length >= 12 && (digitChanges + caseChanges) * 4 >= part.length + 2)
  );
}

/** Matches a single word that mixes letters, digits and special characters, or contains a term such as "secret". */
function isLikePassword(text: string): boolean {
  if (/[\s{[]/.test(text)) return false;
  const hasSigns = /[!#$%^&]/.test(text) && /\d/.test(text) && /[A-Za-z]/.test(text);
  return hasSigns || /secret|passw(or)?d|(^|[-_])token[-_]\w*\d/i.test(text);
}

/** Finds the tokens of well-known services, and the passwords of URLs, in any text, such as a script. */
export function tokensIn(text: string): string[] {
  const words = text.match(/[\w-]{20,}(\.[\w-]{20,})*/g) ?? [];
  const passwords = text.matchAll(/:\/\/[^\s/:@]{0,256}:([^\s/@${]{6,256})@/g);
  return [
    ...words.filter((word) => CREDENTIAL.test(word)),
    ...[...passwords].flatMap(([, word]) => word ?? []),
  ];
}

/** The complete forms of well-known services' tokens. The boundaries rule out a match within Base64. */
const SERVICE_TOKEN =
  /(?<![\w+-]|[^/]\/)(?:(?:hf|gh[pousr]|gsk|r8|[sr]k_live)_[A-Za-z0-9]{24,256}|(?:sk-|xai-|github_pat_|glpat-|xox[abprs]-|wandb_v1_|pypi-Ag)[\w-]{20,256}|(?<![?&]key=)AIza[\w-]{35})(?![\w+/-])/g;
/** Keys without a prefix, such as those of AWS and Weights & Biases, count only by their name or their place in a URL. */
const ASSIGNED_TOKEN =
  /(?:(?:api|access|secret|wandb)[-_]?key|(?:hf|hub|auth|access|api)[-_]?token|secret|password|login\(key)["'\]]{0,2} ?[=:] ?["']?([\w+/=-]{20,256})(?![\w+/=.(-])|:\/\/[^\s/:@]{0,256}:([\w%+=.-]{16,256})@|\bAKIA[A-Z0-9]{16},([\w+/]{40})(?!\w)/gi;
const EXAMPLE_TOKEN = /(.)\1{5}|example|your|dummy|fake|placeholder|abcdefg|1234567/i;

/**
 * Like `tokensIn`, but strict enough to decide whether a file is uploaded. Names such as `sk-toggleable__content`, the
 * placeholders of a manual, and weak passwords do not count.
 */
export function tokensInFile(text: string): string[] {
  const isRandom = (token: string): boolean =>
    alphanumericParts(token).some((part) => part.length >= 12 && looksRandom(part));
  const assigned = [...text.matchAll(ASSIGNED_TOKEN)].flatMap(([, ...values]) => values.find(Boolean) ?? []);
  const tokens = [...(text.match(SERVICE_TOKEN) ?? []), ...assigned.filter((value) => /\d/.test(value))];
  return [...new Set(tokens)].filter((token) => isRandom(token) && !EXAMPLE_TOKEN.test(token));
}

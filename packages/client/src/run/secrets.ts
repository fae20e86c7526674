/**
 * Keeps plaintext secrets out of stored run records.
 *
 * Each secret is replaced by a keyed fingerprint (an HMAC). The values are encrypted with the spending key, and deleted
 * when the run is closed. The fingerprints remain, so two tasks can still be compared after that.
 */

import { hasSecretName, isSecret, tokensIn } from "@dekuper/project/secrets";
import { specDigest, type TaskSpec } from "@dekuper/protocol";
import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, bytesToString, type Hex, hexToBytes, stringToBytes } from "viem";
import { getOrCreate } from "../base/cached.ts";
import { type SpendingKey, taskKeyOf } from "../model/keys.ts";
import type { Run } from "../model/run.ts";
import { replaceValues } from "../task/env/inline-secrets.ts";
import { secretValuesOf } from "../task/preview.ts";
import type { RunRecord, StoredTask } from "./record.ts";

/** A fingerprint has the format of a key, so it is valid anywhere that a spec holds a secret. */
const FINGERPRINT_PREFIX = "0x5ec2e7";
const FINGERPRINT_PATTERN = new RegExp(`${FINGERPRINT_PREFIX}[0-9a-f]{58}`, "g");

/** Maps fingerprints to secret values. */
type Secrets = Readonly<Record<string, string>>;
type TaskWithSecrets = Pick<StoredTask, "spec" | "secrets" | "notify" | "hubLogin">;

/** Tells whether a variable of a task is secret. */
export const isSecretVariable = (
  { secrets }: Pick<TaskWithSecrets, "secrets">,
  name: string,
  value: string,
): boolean => secrets?.includes(name) || hasSecretName(name) || isSecret(name, value);

/** Masks the access tokens and the fingerprints in a text. */
export const withTokensMasked = (text: string, mask: string): string =>
  tokensIn(text).reduce(
    (rest, token) => rest.replaceAll(token, mask),
    text.replace(FINGERPRINT_PATTERN, mask),
  );

const MASK = "***";
/** Masking shorter values would garble a message, and thereby reveal them. */
const MIN_MASKED_LENGTH = 4;

/** Makes a message one line without tokens. URLs keep only their host, because RPCs and webhooks have their keys in the rest. */
export const withoutCredentials = (text: string): string =>
  withTokensMasked(text, MASK)
    .replace(
      /\b((?:http|ws)s?:\/\/)(?:[^\s/]*@)?([^\s/?#]*)(\S*)/gi,
      (_, scheme, host, rest) => `${scheme}${host}${rest && `/${MASK}`}`,
    )
    .replace(/\p{C}+/gu, " ");

/** Returns a function like `withoutCredentials` that also masks the run's own secrets. */
export async function redactorOf(record: RunRecord, key: SpendingKey): Promise<(text: string) => string> {
  // A stop must work even if the secrets cannot be decrypted, in which case no message can contain them.
  const found: Record<string, string> = { ...(await secretsOf(record, key).catch(() => ({}))) };
  for (const holder of [record.task, record.run]) if (holder !== undefined) conceal(holder, key, found);
  const values = Object.values(found)
    .filter(({ length }) => length >= MIN_MASKED_LENGTH)
    .sort((one, other) => other.length - one.length);
  return (text) => withoutCredentials(values.reduce((rest, value) => rest.replaceAll(value, MASK), text));
}

/**
 * Replaces the secrets of a task or run with fingerprints, and adds their values to `found`. Calls that share `found` can
 * share `memos` too, and then search each text once.
 */
function conceal<Task extends TaskWithSecrets>(
  task: Task,
  key: SpendingKey,
  found: Record<string, string>,
  memos = new Map<string, Map<string, string>>(),
): Task {
  const hide = <Text extends string>(value: Text): Text => {
    if (value === "" || value.startsWith(FINGERPRINT_PREFIX)) return value;
    const digest = bytesToHex(hmac(sha256, key.reveal(), stringToBytes(`secret of a run: ${value}`)));
    const fingerprint = FINGERPRINT_PREFIX + digest.slice(FINGERPRINT_PREFIX.length);
    found[fingerprint] = value;
    return fingerprint as Text;
  };
  const values = secretValuesOf(task);
  // Existing fingerprints are listed too, so that a short secret is not found inside of one.
  const hideAll = (text: string, more: readonly string[] = []): string =>
    replaceValues(text, [...values, ...more, ...(text.match(FINGERPRINT_PATTERN) ?? [])], hide);
  const memo = getOrCreate(memos, JSON.stringify(values), () => new Map<string, string>());
  const hideTokens = (text: string): string => getOrCreate(memo, text, () => hideAll(text, tokensIn(text)));
  const { env, command, restartCommand, setup, login, runInputs, remoteInputs } = task.spec;
  const spec: TaskSpec = {
    ...task.spec,
    env: Object.fromEntries(
      Object.entries(env).map(([name, value]) => [
        name,
        isSecretVariable(task, name, value) ? hide(value) : hideTokens(value),
      ]),
    ),
    command: command.map(hideTokens),
    ...(restartCommand && { restartCommand: restartCommand.map((word) => hideAll(word)) }),
    ...(setup !== undefined && { setup: hideTokens(setup) }),
    ...(login && { login: { ...login, password: hide(login.password) } }),
    ...(runInputs && { runInputs: runInputs.map((input) => ({ ...input, seed: hide(input.seed) })) }),
    // The query string of a presigned URL is a credential.
    ...(remoteInputs && {
      remoteInputs: remoteInputs.map((input) => ({
        ...input,
        from: input.from.replace(/(?<=\?)[^#]+/, hide),
      })),
    }),
  };
  return {
    ...task,
    spec,
    ...(task.notify !== undefined && { notify: hide(task.notify) }),
    ...(task.hubLogin && { hubLogin: { ...task.hubLogin, token: hide(task.hubLogin.token) } }),
  };
}

/** Replaces the fingerprints in JSON data with their values. Unknown fingerprints are left as they are. */
function reveal<Value>(value: Value, secrets: Secrets): Value {
  return JSON.parse(JSON.stringify(value), (_, inner) =>
    typeof inner === "string"
      ? inner.replace(FINGERPRINT_PATTERN, (found) => secrets[found] ?? found)
      : inner,
  );
}

export const isConcealed = (value: object): boolean => JSON.stringify(value).includes(FINGERPRINT_PREFIX);

async function secretsOf({ id, secrets, secretsSalt = id }: RunRecord, key: SpendingKey): Promise<Secrets> {
  return secrets === undefined
    ? {}
    : JSON.parse(bytesToString(await taskKeyOf(key, secretsSalt).open(hexToBytes(secrets))));
}

/** Prepares a record for storage by encrypting its secrets, or by dropping them if the record is closed. */
export async function concealRecord(record: RunRecord, key: SpendingKey): Promise<RunRecord> {
  const found: Record<string, string> = {};
  const concealRun = (run: Run): Run => {
    const own = {};
    const concealed = conceal(run, key, own);
    Object.assign(found, own);
    return Object.keys(own).length === 0 ? run : { ...concealed, specDigest: specDigest(run.spec) };
  };
  const { task, run, pending } = record;
  const next = {
    ...record,
    task: task && conceal(task, key, found),
    run: run && concealRun(run),
    pending: pending && { ...pending, before: pending.before && concealRun(pending.before) },
  };
  if (record.isClosed) return { ...next, secrets: undefined };
  if (Object.keys(found).length === 0) return next;
  const all = { ...(await secretsOf(record, key)), ...found };
  return { ...next, secrets: await sealSecrets(all, key, record.secretsSalt ?? record.id) };
}

const sealSecrets = async (secrets: Secrets, key: SpendingKey, salt: Hex): Promise<Hex> =>
  bytesToHex((await taskKeyOf(key, salt).seal(stringToBytes(JSON.stringify(secrets)))).bytes);

/** Like `concealRecord`, for the new members of a group. Their secrets are encrypted once for all. */
export async function concealUnorderedRecords(
  records: readonly RunRecord[],
  key: SpendingKey,
): Promise<RunRecord[]> {
  const [found, memos] = [{}, new Map<string, Map<string, string>>()];
  const concealed = records.map(({ task, ...record }) => ({
    ...record,
    task: task && conceal(task, key, found, memos),
  }));
  const secretsSalt = records[0]?.id;
  if (secretsSalt === undefined || Object.keys(found).length === 0) return concealed;
  const secrets = await sealSecrets(found, key, secretsSalt);
  return concealed.map((record) => ({ ...record, secrets, secretsSalt }));
}

/** Returns a record with any remaining secrets decrypted. Never display the result. */
export async function revealRecord(record: RunRecord, key: SpendingKey): Promise<RunRecord> {
  if (record.secrets === undefined) return record;
  const secrets = await secretsOf(record, key);
  const { task, run } = record;
  return {
    ...record,
    task: task && reveal(task, secrets),
    run: run && { ...run, spec: reveal(run.spec, secrets) },
  };
}

/** Restores the secrets that a stored spec shares with `task`, so that the two can be compared. */
export function revealSharedSecrets<Stored extends { readonly spec: TaskSpec }>(
  stored: Stored,
  task: TaskWithSecrets,
  key: SpendingKey,
): Stored {
  const secrets = {};
  conceal(task, key, secrets);
  return { ...stored, spec: reveal(stored.spec, secrets) };
}

/** Tells whether a task has secrets that a provider could misuse. */
export const hasSecrets = ({ spec, secrets = [] }: TaskWithSecrets): boolean =>
  secrets.length > 0 || spec.login !== undefined;

/** A record has a keyed fingerprint in the place of each secret. So two tasks can be compared long after the values are deleted. */
import { specDigest, type TaskSpec } from "@dekuper/protocol";
import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, bytesToString, type Hex, hexToBytes, stringToBytes } from "viem";
import { type SpendingKey, taskKeyOf } from "../model/keys.ts";
import type { Run } from "../model/run.ts";
import { hasSecretName, isSecret, tokensIn } from "../task/env/is-secret.ts";
import type { RunRecord, StoredTask } from "./record.ts";

/** A fingerprint has the form of a key, which passes wherever a spec has a secret. */
const MARK = "0x5ec2e7";
const FINGERPRINTS = new RegExp(`${MARK}[0-9a-f]{58}`, "g");

/** Values by their fingerprints. */
type Secrets = Readonly<Record<string, string>>;
type Secretive = Pick<StoredTask, "spec" | "secrets" | "notify">;

/** Tells whether a variable of a task is secret. */
export const isSecretOf = ({ secrets }: Pick<Secretive, "secrets">, name: string, value: string): boolean =>
  secrets?.includes(name) || hasSecretName(name) || isSecret(name, value);

/** Puts a mask in the place of the tokens in a text, and of their fingerprints. */
export const withTokensMasked = (text: string, mask: string): string =>
  tokensIn(text).reduce((rest, token) => rest.replaceAll(token, mask), text.replace(FINGERPRINTS, mask));

/** Returns a task or a run without its secrets, and adds them to `found`. */
function conceal<Task extends Secretive>(task: Task, key: SpendingKey, found: Record<string, string>): Task {
  const hide = <Text extends string>(value: Text): Text => {
    if (value === "" || value.startsWith(MARK)) return value;
    const digest = bytesToHex(hmac(sha256, key.reveal(), stringToBytes(`secret of a run: ${value}`)));
    const fingerprint = MARK + digest.slice(MARK.length);
    found[fingerprint] = value;
    return fingerprint as Text;
  };
  const hideTokens = (text: string): string =>
    tokensIn(text).reduce((rest, token) => rest.replaceAll(token, hide(token)), text);
  const { env, command, setup, login, runInputs, remoteInputs } = task.spec;
  const spec: TaskSpec = {
    ...task.spec,
    env: Object.fromEntries(
      Object.entries(env).map(([name, value]) => [
        name,
        isSecretOf(task, name, value) ? hide(value) : hideTokens(value),
      ]),
    ),
    command: command.map(hideTokens),
    ...(setup !== undefined && { setup: hideTokens(setup) }),
    ...(login && { login: { ...login, password: hide(login.password) } }),
    ...(runInputs && { runInputs: runInputs.map((input) => ({ ...input, seed: hide(input.seed) })) }),
    // The query of a presigned URL is a login.
    ...(remoteInputs && {
      remoteInputs: remoteInputs.map((input) => ({
        ...input,
        from: input.from.replace(/(?<=\?)[^#]+/, hide),
      })),
    }),
  };
  return { ...task, spec, ...(task.notify !== undefined && { notify: hide(task.notify) }) };
}

/** Puts secrets back into JSON data. A fingerprint whose value is unknown stays. */
function reveal<Value>(value: Value, secrets: Secrets): Value {
  return JSON.parse(JSON.stringify(value), (_, inner) =>
    typeof inner === "string" ? inner.replace(FINGERPRINTS, (found) => secrets[found] ?? found) : inner,
  );
}

export const isConcealed = (value: object): boolean => JSON.stringify(value).includes(MARK);

async function secretsOf({ id, secrets }: RunRecord, key: SpendingKey): Promise<Secrets> {
  return secrets === undefined
    ? {}
    : JSON.parse(bytesToString(await taskKeyOf(key, id).open(hexToBytes(secrets))));
}

/** Returns a record as it may be stored: with its secrets encrypted, and without them once it is closed. */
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
  const all = stringToBytes(JSON.stringify({ ...(await secretsOf(record, key)), ...found }));
  return { ...next, secrets: bytesToHex((await taskKeyOf(key, record.id).seal(all)).bytes) as Hex };
}

/** Returns a record with the values of its secrets, as far as it still has them. It must not be shown. */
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

/** Puts those secrets back into a stored spec that another task has too, so that the two can be compared. */
export function revealLike<Stored extends { readonly spec: TaskSpec }>(
  stored: Stored,
  task: Secretive,
  key: SpendingKey,
): Stored {
  const secrets = {};
  conceal(task, key, secrets);
  return { ...stored, spec: reveal(stored.spec, secrets) };
}

/** Tells whether a task has secrets that a provider could misuse. */
export const hasSecrets = ({ spec, secrets = [] }: Secretive): boolean =>
  secrets.length > 0 || spec.login !== undefined;

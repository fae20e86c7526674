/**
 * Writes and reads a run's note: a summary of its settings and origin, with secrets masked. The provider stores the note
 * encrypted, so any machine that has the account's key can show it. See `runNoteSchema`.
 */

import { hasSecretName, isSecret } from "@dekuper/project/secrets";
import { MAX_NOTE_BYTES, type RunNote, specDigest } from "@dekuper/protocol";
import { base64 } from "@scure/base";
import { stringToBytes } from "viem";
import { fetchNote, noteKeyOf } from "../data/fetch-note.ts";
import { fetchSpec } from "../data/fetch-spec.ts";
import { mergeHolders } from "../model/exposure.ts";
import type { GroupSubmission } from "../model/group-submission.ts";
import { firstOrderOf, leaseAt, type Run } from "../model/run.ts";
import { ownVariablesOf } from "../task/env/inline-secrets.ts";
import { describeCommand, describeSetup } from "../task/preview.ts";
import type { Account } from "./account.ts";
import { ownHoldersOf } from "./consent/recorded.ts";
import type { InternalOverview } from "./overview.ts";
import { secretNamesOf } from "./provenance/written-task.ts";
import { ordersIn, type RunRecord, type StoredTask, type Trial } from "./record.ts";
import { withTokensMasked } from "./secrets.ts";

const MASK = "***";
/** Matches arguments such as `--api-key VALUE` and `API_KEY=VALUE` in a command. */
const NAMED_ARGUMENT_PATTERN = /(?<![\w-])(--[\w-]{1,64}[ =]|[\w.]{1,64}=)(["']?)([^\s"'$-][^\s"']{5,})/g;
/** Matches values that are not secrets under any variable name: very short strings and floating-point numbers. */
const NON_SECRET_PATTERN = /^(.{0,5}|-?\d*\.\d+|-?[\d.]+e[-+]?\d{1,3})$/is;
/** Limits for an oversized note: characters per script and per value, orders kept at each end of the history, holders, and files. */
const NOTE_LIMITS = { script: 1_500, value: 200, orders: 24, holders: 48, changes: 8 } as const;

const truncate = (text: string, most: number): string =>
  text.length > most ? `${text.slice(0, most).toWellFormed()}…` : text;

/** Returns a task's settings with its secrets masked, whether the task holds their values or their fingerprints. */
function settingsOf(task: Pick<StoredTask, "spec" | "secrets" | "written" | "sources">): RunNote {
  const { image, workers, resources, network, remoteInputs = [], inherits } = task.spec;
  const env = { ...task.spec.env, ...task.written?.plainValues };
  const secrets = secretNamesOf(task);
  const values = secrets.map((name) => env[name] ?? "").filter(({ length }) => length > 5);
  const withoutValues = (text: string): string =>
    values.reduce((rest, value) => rest.replaceAll(value, MASK), text);
  const masked = (text: string): string =>
    withTokensMasked(withoutValues(text), MASK).replace(
      NAMED_ARGUMENT_PATTERN,
      (whole, flag: string, quote: string, value: string) => {
        const name = flag.replace(/^-+|[ =]$/g, "").replace(/[-.]/g, "_");
        return hasSecretName(name) && isSecret(name, value) ? flag + quote + MASK : whole;
      },
    );
  const setup = describeSetup({ spec: task.spec, secrets });
  const { git, commits = [] } = task.written ?? {};
  const downloads = [
    // A query may be a credential.
    ...remoteInputs.map(({ from, to }) => ({ from: from.replace(/\?[^#]*/, ""), to })),
    ...(task.sources ?? []).filter(({ from }) => from.startsWith("run://")),
    ...(inherits ? [{ from: `run://${inherits.run}`, to: "." }] : []),
    ...commits.map((from) => ({ from })),
  ];
  return {
    workers,
    resources,
    ...(git && { git }),
    ...(downloads.length > 0 && { downloads }),
    ...(image.includes("@") && { imageDigest: image.replace(/.*@/, "") }),
    ...(network && { network: [...network] }),
    image: image.replace(/@.*/, ""),
    command: masked(describeCommand({ spec: task.spec, secrets })),
    ...(setup !== undefined && { setup: masked(setup) }),
    env: Object.entries(ownVariablesOf(env)).map(([name, value]) => [
      name,
      secrets.includes(name) ? null : masked(value),
    ]),
  };
}

/** Returns the part of a run's note that says what it runs. Undefined if another machine has launched it. */
export function settingsOfRecord({
  task,
  run,
  origin,
}: Pick<RunRecord, "task" | "run" | "origin">): RunNote | undefined {
  const { spec, secrets } = run ?? task ?? {};
  if (spec === undefined) return undefined;
  const { uploads = run?.inputs && {} } = task?.written ?? {};
  return {
    ...settingsOf({ ...task, spec, secrets }),
    ...(origin.again && { launchedWith: withTokensMasked(origin.again, MASK) }),
    ...(uploads && { uploads: { ...uploads, digest: run?.inputs?.content } }),
  };
}

function trialOf(
  { sweepId, sweep, number, kind, values, replica }: Trial,
  { secrets }: Pick<Run, "secrets">,
  submission: GroupSubmission | undefined,
): RunNote["trial"] {
  const shown = Object.entries(values).map(([name, value]) => {
    const isHidden =
      secrets?.includes(name.toUpperCase()) || secrets?.includes(name) || isSecret(name, value);
    return [name, isHidden ? MASK : truncate(value, NOTE_LIMITS.value)];
  });
  const trial = { sweepId, sweep, values: Object.fromEntries(shown) };
  if (replica) return { ...trial, replica: { name: replica.name, seat: replica.seat } };
  return { ...trial, number, ...(kind === "list" && { isList: true }), ...(submission && { submission }) };
}

/** Builds the note for a run's current lease at a site. */
async function noteOf(
  { host }: Account,
  { name, trial, resumes, task, origin }: RunRecord,
  run: Run,
  site: number,
): Promise<RunNote> {
  // Without the earlier record, the note names that run by its id.
  const before = resumes && (await host.store.load(resumes).catch(() => undefined));
  const parent = (before && (before.run?.leases[0]?.taskId ?? ordersIn(before).at(-1))) ?? resumes;
  const former = (run.former ?? []).flatMap((lease) => (site === 0 && lease.site === 0 ? lease.taskId : []));
  const { job } = leaseAt(run, site);
  // A run that changes providers is no new launch.
  const group = trial && former.length === 0 ? await host.store.groups.load(trial.sweepId) : undefined;
  return {
    ...(settingsOfRecord({ task, run, origin }) as RunNote),
    name,
    ...(job && { job: { number: job, id: run.taskId, specDigest: run.specDigest ?? specDigest(run.spec) } }),
    ...(trial && { trial: trialOf(trial, run, group?.submission) }),
    ...(parent && { resumes: parent }),
    ...(run.leases[site]?.taskId !== firstOrderOf(run) && { first: run.taskId }),
    ...(former.length > 0 && { former }),
  };
}

const bytesOf = (note: RunNote): Uint8Array => stringToBytes(JSON.stringify(note));

/** Shrinks a note to the size limit by truncating long text, and then dropping the longest variables. */
function shrinkNote(whole: RunNote): RunNote {
  const isSmall = (note: RunNote): boolean => bytesOf(note).length <= MAX_NOTE_BYTES;
  if (isSmall(whole)) return whole;
  const { command, setup, env, former, git, launchedWith, downloads } = whole;
  const short: RunNote = {
    ...whole,
    command: truncate(command, NOTE_LIMITS.script),
    setup: setup && truncate(setup, NOTE_LIMITS.script),
    launchedWith: launchedWith && truncate(launchedWith, NOTE_LIMITS.value),
    git: git && { ...git, changes: git.changes.slice(0, NOTE_LIMITS.changes) },
    downloads: downloads?.slice(0, NOTE_LIMITS.changes),
    former: former?.filter((_, at) => at < NOTE_LIMITS.orders || at >= former.length - NOTE_LIMITS.orders),
  };
  const bySize = env
    .map(([name, value]): RunNote["env"][0] => [name, value && truncate(value, NOTE_LIMITS.value)])
    .sort((one, other) => one.join().length - other.join().length);
  for (let count = bySize.length; count > 0; count = Math.floor(0.9 * count)) {
    const note = { ...short, env: bySize.slice(0, count), moreEnv: env.length - count || undefined };
    if (isSmall(note)) return note;
  }
  const { name, job, trial, image, workers, resources, resumes, first } = whole;
  const identity = { name, job, trial: trial && { ...trial, values: {} }, resumes, first };
  return { ...identity, image, workers, resources, command: "…", env: [], moreEnv: env.length };
}

/** Returns the encrypted note that a site's node receives along with the task's key. */
export async function encryptNote(
  account: Account,
  record: RunRecord,
  run: Run,
  site: number,
): Promise<string> {
  const key = noteKeyOf(account.access(record.consumer).key, leaseAt(run, site));
  const heldBy = record.heldBy && mergeHolders(record.heldBy, ownHoldersOf({ ...record, run }));
  // Another site may change providers after this note is written.
  const isComplete = heldBy && run.leases.length === 1 && heldBy.length <= NOTE_LIMITS.holders;
  const note = { ...(await noteOf(account, record, run, site)), ...(isComplete && { heldBy }) };
  const { bytes } = await key.seal(bytesOf(shrinkNote(note)));
  return base64.encode(bytes);
}

/**
 * Returns a run's note from the local record or its provider, or else derives it from the spec. Returns undefined if none
 * of these is available. Throws if the provider does not answer.
 */
export async function readNote(
  account: Account,
  { record, consumer, leases: [lease], order }: InternalOverview,
  signal?: AbortSignal,
): Promise<RunNote | undefined> {
  if (record?.run !== undefined) return noteOf(account, record, record.run, 0);
  if (lease === undefined) return undefined;
  const access = account.access(consumer);
  const note = await fetchNote(access, lease, signal);
  if (note !== undefined) return note;
  const spec = await fetchSpec({ ...access, lease, order, signal });
  if (spec === undefined) return undefined;
  // A spec does not record which variables the user marked as secret, so hide every value that could be one.
  const secrets = Object.keys(spec.env).filter((name) => !NON_SECRET_PATTERN.test(spec.env[name] ?? ""));
  return { ...settingsOf({ spec, secrets }), ...(spec.after && { resumes: spec.after }) };
}

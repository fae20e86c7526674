/** Creates an allowance for new managed runs, and launches their controller. */
import { DekuperError, type SourceFile, type SourceFolder } from "@dekuper/protocol";
import { bytesToHex, type Hex, stringToBytes } from "viem";
import { MAX_PRESIGN_SECONDS } from "../../data/bucket-checkpoints.ts";
import { bytesFile } from "../../data/sources.ts";
import { orderRun } from "../../lease/order/order.ts";
import { mergeOutcomes } from "../../lease/order/provider-records.ts";
import type { SpendingKey } from "../../model/keys.ts";
import { retainedOutcomes } from "../../model/lease-outcome.ts";
import { mergeProviderChoices } from "../../model/provider-choice.ts";
import type { Run } from "../../model/run.ts";
import { leaseAt } from "../../model/run.ts";
import { storedError } from "../../model/stored-error.ts";
import { encodeUserTrust } from "../../model/user-trust.ts";
import { encryptSpecForOrder, type PreparedTask, prepareTask } from "../../task/task.ts";
import { addressOf } from "../../transport/signer.ts";
import { trustOf } from "../../transport/trust-gate.ts";
import type { Account } from "../account.ts";
import { groupText, withNewMembers } from "../groups/record.ts";
import type { ReleaseLock } from "../host.ts";
import type { RunRecord } from "../record.ts";
import { recordText } from "../record-format.ts";
import { isReplica } from "../roles/members.ts";
import type { StartingPoint } from "../starting-point.ts";
import { type RunOptions, reportActivity } from "../submission.ts";
import { CONTROLLER_PATHS, type ControllerBrief, controllerInputsOf, controllerTaskFile } from "./brief.ts";
import { ownerOf, presignFolders } from "./bucket.ts";
import { launchLockOf, newManagedName } from "./control.ts";
import type { ControllerProposal } from "./proposal.ts";

/** The hand-over of one submission's runs to a controller. */
export interface Delegation {
  /** Prepares a task to start under the allowance's key, and returns it with the extra fields for its record. */
  startOf(
    start: StartingPoint,
    isTrial: boolean,
  ): Promise<StartingPoint & { readonly managed: Partial<RunRecord> }>;
  /** Funds the allowance and launches the controller for the stored records. On failure, the money is refunded. */
  launch(ids: readonly Hex[], tasks: ControllerLaunchOptions["tasks"]): Promise<void>;
  readonly release: ReleaseLock;
}

/** Opens a new allowance without funding it yet. */
export async function beginDelegation(
  account: Account,
  proposal: ControllerProposal,
  { runs, from }: { readonly runs: number; readonly from: readonly StartingPoint["resumes"][] },
  options: RunOptions,
): Promise<Delegation> {
  const { allowances, controllers, host } = account;
  if (allowances === undefined) throw new DekuperError("INTERNAL", "This host cannot act for allowances.");
  const resumed = from.flatMap((run) => run ?? []);
  const earlier = resumed[0] && controllers.allowances.at(resumed[0].consumer);
  const name = newManagedName(earlier?.name);
  const release = await host.locks.take(launchLockOf(name), { signal: options.signal });
  const open = async () => {
    await reportActivity(options, "making the run's allowance");
    // The new controller gets the earlier key too, so take back what that still holds.
    if (earlier !== undefined) await controllers.allowances.collect(earlier.address);
    return account.access(await controllers.allowances.open(name));
  };
  const access = await open().catch((error: unknown) => Promise.reject(error).finally(release));
  const parent = addressOf(account.signers[0]);
  const { bucket, node, overtimeSeconds } = proposal;
  const isInLab = access.market.network.lab !== undefined;
  const until =
    bucket?.seconds === undefined || bucket.hasFallback ? undefined : account.now() + bucket.seconds;
  return {
    release,
    startOf: async ({ task, ...start }, isTrial) => ({
      ...start,
      access,
      // No later run will use this key, so nodes do not need to cache anything.
      task: {
        ...task,
        // A trial's id does not depend on its order.
        ...(!isTrial && (await encryptSpecForOrder(access.key, task.spec, task.prepaid))),
        hubLogin: undefined,
        project: task.project && { ...task.project, isCached: false },
        budget: task.budget ?? proposal.budget,
        choice: isInLab
          ? task.choice
          : mergeProviderChoices(task.choice, { never: [node], controllers: [node] }),
      },
      managed: {
        parent,
        controller: { allowance: name, runs, overtimeSeconds },
        managedBucket: bucket && { until },
      },
    }),
    launch: async (ids, tasks) => {
      try {
        await reportActivity(options, "funding the run's allowance");
        await allowances.give(name, proposal.allowance, { coin: proposal.coin });
        await launchController(
          account,
          {
            name,
            proposal,
            ids,
            tasks,
            resumes: resumed.flatMap(({ record }) => record ?? []),
            earlierKey: earlier?.key,
          },
          options,
        );
      } catch (thrown) {
        const error = storedError(thrown);
        const end = { kind: "not-ordered", words: error.message, error, at: account.now() } as const;
        for (const id of ids) await account.update(id, (record) => ({ ...record, end, isClosed: true }));
        const first = await account.load(ids[0] as Hex);
        await (first.trial ? account.groups.releaseInputs(first) : host.files.dropInputs(first.id));
        release();
        await controllers.allowances.collect(addressOf(access));
        throw thrown;
      }
    },
  };
}

interface ControllerLaunchOptions {
  readonly name: string;
  readonly proposal: ControllerProposal;
  readonly ids: readonly Hex[];
  /** Each run's task, in the order of `ids`. */
  readonly tasks: readonly PreparedTask[];
  readonly resumes: readonly RunRecord[];
  /** The key that has ordered the runs to resume. */
  readonly earlierKey: SpendingKey | undefined;
}

/** Leaves out the stored errors, which may name the user's private RPC, and the secrets, which may hold a local login. */
const asEarlierRun = ({ end, ...record }: RunRecord): RunRecord => ({
  ...record,
  controller: undefined,
  secrets: undefined,
  isClosed: true,
  wishes: [],
  retries: {},
  end: end && { ...end, words: "", error: undefined },
});

/** Returns what the brief says about the bucket, and the files with its presigned URLs. */
async function prepareBucketAccess(
  account: Account,
  { proposal, tasks, resumes }: ControllerLaunchOptions,
  records: readonly RunRecord[],
): Promise<Pick<ControllerBrief, "bucket"> & { readonly files: SourceFile[] }> {
  const { access, seconds = MAX_PRESIGN_SECONDS } = proposal.bucket ?? {};
  const { bucket } = tasks.find((task) => task.bucket) ?? {};
  if (access === "login") return { bucket: { login: await ownerOf(bucket).loginEnv() }, files: [] };
  const expiresAt = account.now() + seconds;
  const files: SourceFile[] = [];
  for await (const [folder, urls] of presignFolders(account.host.files, records, resumes, seconds))
    files.push(bytesFile(CONTROLLER_PATHS.presigned(folder), stringToBytes(JSON.stringify(urls))));
  return { bucket: files.length === 0 ? undefined : { expiresAt }, files };
}

function inputsOf(records: readonly RunRecord[], tasks: readonly PreparedTask[]) {
  const folders = new Map<Hex, SourceFolder>();
  for (const [at, { task }] of records.entries()) {
    const folder = tasks[at]?.inputs?.folder;
    if (folder && task?.inputs && !folders.has(task.inputs)) folders.set(task.inputs, folder);
  }
  return isReplica(records[0]) || folders.size > 1 ? folders : [...folders.values()][0];
}

/** Orders the controller. If this throws, the controller never received its key. */
async function launchController(
  account: Account,
  hiring: ControllerLaunchOptions,
  { onEvent, signal }: RunOptions,
): Promise<void> {
  const { name, proposal, ids, tasks, resumes, earlierKey } = hiring;
  const { waitSeconds, overtimeSeconds, roomBytes, offer, node, ratePerHour } = proposal;
  const access = account.access();
  const { key, market } = access;
  const { network } = market;
  const records = await Promise.all(ids.map((id) => account.load(id)));
  const withoutPaths = (record: RunRecord): RunRecord => ({
    ...record,
    origin: {},
    folder: undefined,
    task: record.task && { ...record.task, written: undefined },
  });
  const textOf = (record: RunRecord) => recordText.encode(withoutPaths(record));
  const stored = records[0]?.trial && (await account.groups.load(records[0].trial.sweepId));
  const group =
    stored &&
    withNewMembers({ ...stored, origin: {}, members: [], templates: [] }, records.map(withoutPaths));
  const { bucket, files } = await prepareBucketAccess(account, hiring, records);
  const [orders, seen = []] = await Promise.all([market.runs(addressOf(access)), access.outcomes?.()]);
  const [earlier, ...moreEarlier] = resumes.map((record) => textOf(asEarlierRun(record)));
  const brief = {
    trust: { user: encodeUserTrust(trustOf(access).user()) },
    bucket,
    allowance: name,
    parent: addressOf(access),
    waitSeconds,
    overtimeSeconds,
    roomBytes,
    key: bytesToHex(account.access(records[0]?.consumer).key.reveal()),
    records: group ? [] : records.map(textOf),
    group: group && groupText.encode(group),
    outcomes: retainedOutcomes(mergeOutcomes(orders, account.now(), seen), account.now()),
    earlier,
    moreEarlier: moreEarlier.length > 0 ? moreEarlier : undefined,
    earlierKeys: earlierKey && {
      consumer: bytesToHex(earlierKey.reveal()),
      data: bytesToHex((earlierKey.dataKey ?? earlierKey).reveal()),
    },
  };
  const prepared = await prepareTask({
    network,
    key,
    token: await market.token(),
    sealer: account.host.files.sealer,
    file: controllerTaskFile(network, name, proposal),
    inputs: { files: [...controllerInputsOf(brief, inputsOf(records, tasks)).files, ...files] },
  });
  // Once the order may be in flight, the hand-over must not be interrupted.
  const interrupted = new AbortController();
  const interrupt = (): void => interrupted.abort(signal?.reason);
  const save = async ({ leases, spec }: Run): Promise<void> => {
    signal?.removeEventListener("abort", interrupt);
    const { taskId, index, orderBefore } = leaseAt({ leases }, 0);
    const ordered = { lease: { taskId, index, node, orderBefore }, waitsUntil: account.now() + waitSeconds };
    await account.updateAll(records, (now) => ({
      ...now,
      controller: now.controller && { ...now.controller, ...ordered, maxOutputBytes: spec.output.maxBytes },
    }));
  };
  signal?.throwIfAborted();
  signal?.addEventListener("abort", interrupt);
  await reportActivity({ onEvent }, `launching the controller on ${offer.provider}`);
  await orderRun({
    ...access,
    task: { ...prepared, rateCap: ratePerHour, choice: { only: [node] } },
    offers: [offer],
    store: { save, load: async () => undefined, all: async () => [] },
    signal: interrupted.signal,
    onProgress: (progress) => {
      if (progress.step === "sending" || progress.step === "preparing")
        void onEvent?.({ kind: "progress", progress });
    },
  }).finally(() => signal?.removeEventListener("abort", interrupt));
}

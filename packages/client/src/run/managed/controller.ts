/** The main loop in a controller's pod. It supervises its runs like any other process, and answers the user's requests. */
import { isDekuperError, tryParseJson } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { poll, retry } from "../../base/polling.ts";
import { isOver } from "../../chain/runs.ts";
import { decodeUserTrust, type UserTrust } from "../../model/user-trust.ts";
import type { Signer } from "../../transport/signer.ts";
import type { Account } from "../account.ts";
import type { SupervisorEvent } from "../events.ts";
import { untouchedMembers } from "../groups/member-store.ts";
import { groupText, withNewMembers } from "../groups/record.ts";
import { cancelledIfStopped } from "../groups/stop-many.ts";
import { logChangedOutcomes, logOutcomes } from "../outcome-log.ts";
import { isUntouched, type RunRecord } from "../record.ts";
import { recordText } from "../record-format.ts";
import { Supervisor } from "../supervisor.ts";
import type { ControllerBrief } from "./brief.ts";
import { adoptOrders, requireControllerLease, withPossibleOrders } from "./catch-up.ts";
import { ORDER_IN_FLIGHT_SECONDS } from "./control.ts";
import { areFinished } from "./money.ts";
import {
  decodeReport,
  type ForwardedRequests,
  refundAddressAfter,
  withReport,
  withRequests,
} from "./report.ts";
import { ReportedRuns } from "./reported-runs.ts";

const SAVE_INTERVAL_MS = 1_000;
const RETRY_DELAY_MS = 5_000;
/** How long to wait for the last lease to release its money, and for the refund. After that, the user's machine reclaims it. */
const REFUND_TIMEOUT_MS = 90_000;

/** The services that Node.js or a test supplies to a controller. */
export interface ControllerPod {
  /** The task id of the controller's own lease. */
  readonly taskId: Hex;
  /** True if the command has run before in this lease. */
  readonly isRestart: boolean;
  /** The last saved report, or a version up to 30 seconds older. */
  readonly report: string | undefined;
  save(report: string): Promise<void>;
  /** Makes the account's connections apply these settings. */
  saveTrust(user: UserTrust): void;
  /** Calls `answer` for each request from the user, until the signal aborts. */
  serve(answer: (request: string) => Promise<string>, signal: AbortSignal): Promise<void>;
  /** Returns where a run's result goes. */
  folderOf(id: Hex): string;
  /** Refunds the allowance's balance to its parent. With `isFinal`, it also closes the allowance. */
  giveBack(holder: Signer, parent: Address, isFinal: boolean): Promise<unknown>;
  onEvent(name: string, event: SupervisorEvent): void;
}

/**
 * Supervises the runs in the brief until all are closed, then refunds the unspent money. It returns earlier, without a
 * refund, if the user's machine must take over: see `handOverReasonOf`. `account` must have the allowance's key. Throws the
 * signal's reason if it aborts.
 */
export async function superviseManagedRuns(
  account: Account,
  brief: ControllerBrief,
  pod: ControllerPod,
  signal: AbortSignal,
): Promise<void> {
  const { clock } = account.host;
  const patiently = <Value>(work: () => Promise<Value>, forMs?: number) =>
    retry(work, { everyMs: RETRY_DELAY_MS, forMs, mayPass: isRetryable, signal, clock });
  const last = pod.report === undefined ? undefined : decodeReport(pod.report);
  let trust: string | undefined;
  const applyTrust = (encoded: string | undefined): void => {
    if (encoded === undefined || encoded === trust) return;
    pod.saveTrust(decodeUserTrust(encoded));
    trust = encoded;
  };
  applyTrust(last?.trust ?? brief.trust?.user);
  const ids = await patiently(() => restoreRecords(account, brief, pod));
  const runs = new ReportedRuns(account, ids);
  let refundTo = last?.refundTo ?? brief.parent;
  let saved = { state: "", at: 0 };
  let saving: Promise<unknown> = Promise.resolve();
  const report = (): Promise<void> => {
    const next = saving.then(async () => {
      await runs.refresh();
      const state = [refundTo, trust, runs.revision].join();
      if (state === saved.state) return;
      const at = clock.now();
      await pod.save(runs.encode({ at, refundTo, trust }));
      saved = { state, at };
    });
    saving = next.catch(() => undefined); // the caller gets the error
    return next;
  };
  const over = new AbortController();
  const until = AbortSignal.any([signal, over.signal]);
  const answer = async (request: string): Promise<string> => {
    const wishes = tryParseJson<ForwardedRequests>(request) ?? {};
    refundTo = refundAddressAfter(refundTo, wishes.rotation);
    try {
      applyTrust(wishes.trust);
    } catch {
      // A stop must get through even on a full disk. The report shows that the earlier settings still apply.
    }
    for (const id of ids) {
      const apply = (record: RunRecord): RunRecord => {
        const asked = withRequests(record, wishes[id]);
        return asked.unsureUntil === undefined ? cancelledIfStopped(asked, account.now()) : asked;
      };
      if (wishes[id]?.length) runs.note(await account.update(id, apply));
    }
    await report();
    return runs.encode({ at: saved.at, refundTo, trust }, wishes);
  };
  const follow = async (id: Hex): Promise<void> => {
    const { name } = await account.load(id);
    const onEvent = async (event: SupervisorEvent) => pod.onEvent(name, event);
    await new Supervisor(account, id, { onEvent }).follow(until);
  };
  let following: Promise<void>[] = [];
  try {
    await report();
    await pod.serve(answer, until);
    const findHandOverReason = async (): Promise<string | undefined> => {
      await report();
      return runs.handOverReason;
    };
    const keeping = poll(findHandOverReason, { everyMs: SAVE_INTERVAL_MS, signal: until, clock });
    following = ids.map(follow);
    const reason = await Promise.race([keeping, Promise.all(following)]);
    if (typeof reason === "string") {
      const words = `The controller exits, so that your machine takes over with its next command. ${reason}`;
      return pod.onEvent(brief.allowance, { kind: "message", words, isWarning: true });
    }
    await report();
    const holder = account.access();
    const isSettled = async () => {
      // If the RPC stays down, the refund below reports that.
      const orders = await holder.market.runs(holder.key.account.address).catch(() => undefined);
      // A lost provider never ends its lease.
      return orders?.every(
        (order) => isOver(order) || order.leases.every(({ node }) => holder.links.isSilent(node)),
      );
    };
    await poll(isSettled, { everyMs: SAVE_INTERVAL_MS, forMs: REFUND_TIMEOUT_MS, signal, clock });
    const giveBack = async (): Promise<void> => {
      await requireControllerLease(holder, pod.taskId, account.now());
      let isFinal = true;
      for (const id of ids) isFinal &&= areFinished([await account.load(id)]);
      await pod.giveBack(holder, refundTo, isFinal);
    };
    await patiently(giveBack, REFUND_TIMEOUT_MS).catch((error: Error) => {
      signal.throwIfAborted();
      const words = `The money stays for the user's next command. ${error.message}`;
      pod.onEvent(brief.allowance, { kind: "message", words, isWarning: true });
    });
  } finally {
    over.abort(new DOMException("The controller ends.", "AbortError"));
    await Promise.allSettled(following); // the first error is already being thrown, and the others are aborts
    await report();
  }
}

const isRetryable = (error: unknown): boolean => isDekuperError(error) && error.retryable;

/** Stores the brief's records, updated from the last report and from the chain. Returns their ids. */
async function restoreRecords(account: Account, brief: ControllerBrief, pod: ControllerPod): Promise<Hex[]> {
  const { store } = account.host;
  const { taskId, isRestart } = pod;
  await account.check();
  const { orderedAt, leases } = await account.access().market.run(taskId);
  const lease = { taskId, index: 0, node: leases[0]?.node as Address };
  const { allowance, waitSeconds, overtimeSeconds, earlier = [], moreEarlier = [] } = brief;
  const group = brief.group === undefined ? undefined : groupText.decode(brief.group);
  const records = group ? untouchedMembers([group], []) : brief.records.map(recordText.decode);
  const controller = {
    allowance,
    runs: records.length,
    lease,
    waitsUntil: orderedAt + waitSeconds,
    overtimeSeconds,
    isHere: true,
  };
  const reported = new Map(
    (pod.report === undefined ? [] : decodeReport(pod.report).records).map((record) => [record.id, record]),
  );
  for (const text of [earlier, moreEarlier].flat()) await store.save(recordText.decode(text));
  await logOutcomes(account.host, account.access().key.account.address, brief.outcomes ?? []);
  const given = records.map((record) => ({ ...record, controller, folder: pod.folderOf(record.id) }));
  // After a restart within the same pod, the records are still on disk.
  if (group !== undefined && (await store.groups.load(group.id)) === undefined)
    await store.groups.save(withNewMembers({ ...group, members: [], templates: [] }, given));
  for (const own of given) {
    const [stored, last] = [await store.load(own.id), reported.get(own.id)];
    if (stored === undefined || (isUntouched(stored) && last?.revision))
      await store.save({ ...(last ? withReport(own, last) : own), revision: own.revision || 1 });
  }
  if (isRestart) await prepareRestart(account, given);
  return given.map(({ id }) => id);
}

/** The last pod may have sent orders that its report lacks. */
async function prepareRestart(account: Account, given: readonly RunRecord[]): Promise<void> {
  const unsureUntil = account.now() + ORDER_IN_FLIGHT_SECONDS;
  await account.updateAll(given, (now) => (now.isClosed ? now : { ...now, unsureUntil }));
  const open: RunRecord[] = [];
  for (const { id } of given) {
    const record = await account.load(id);
    await logChangedOutcomes(account.host, undefined, record);
    if (!record.isClosed) open.push(record);
  }
  for (const record of await withPossibleOrders(account, open)) await adoptOrders(account, record);
}

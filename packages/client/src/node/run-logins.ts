/** Lets one process supervise the runs of several shells, each with the logins of its own. */

import type { Hex } from "viem";
import { Account } from "../run/account.ts";
import { fullAccountOf } from "../run/account-view.ts";
import { hasWorkLeft } from "../run/attention.ts";
import { inOrderOfSubmission } from "../run/line/shape.ts";
import type { RunRecord } from "../run/record.ts";
import { RunHandle } from "../run/run-handle.ts";
import type { RunOptions } from "../run/submission.ts";
import type { Env } from "./bucket/address.ts";
import type { NodeDekuper } from "./connect.ts";
import { createDiskFiles } from "./host/files.ts";

/** The runs of one submission come with the same object. */
const accounts = new WeakMap<Env, Account>();

/** Returns a handle that takes the run's logins from `env`, and shares all else with the client. The caller must release it. */
export function openWithLogins(
  dekuper: NodeDekuper,
  id: Hex,
  env: Env,
  options: RunOptions,
): Promise<RunHandle> {
  const shared = fullAccountOf(dekuper);
  const { host, signers } = shared;
  const account =
    accounts.get(env) ??
    new Account({ ...host, files: createDiskFiles(dekuper.folder, host.store, env) }, signers, shared);
  accounts.set(env, account);
  return RunHandle.open(account, id, options);
}

/** Tells whether a run may read a bucket or a repository, or write to one. */
const mayUseLogins = ({ task }: RunRecord): boolean =>
  task === undefined ||
  (task.copyTo ?? task.spec.checkpoints ?? task.hubLogin) !== undefined ||
  (task.sources ?? []).some(({ from }) => !/^(run|https?):\/\//.test(from));

/** Returns the ordered and waiting runs that have no supervisor, and need nobody's logins. The oldest comes first. */
export async function orphansWithoutLogins(dekuper: NodeDekuper): Promise<Hex[]> {
  const account = fullAccountOf(dekuper);
  const open = (await account.recent()).filter(
    (record) => hasWorkLeft(record) && (record.run ?? record.terms?.waits) && !mayUseLogins(record),
  );
  const holders = await Promise.all(open.map((record) => account.host.locks.supervisorOf(record)));
  return open
    .filter((_, at) => holders[at] === undefined)
    .sort(inOrderOfSubmission)
    .map(({ id }) => id);
}

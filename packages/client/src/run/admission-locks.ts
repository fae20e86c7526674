/** The locks that keep two processes from admitting the same work at once. */

import { DekuperError, msg, option } from "@dekuper/protocol";
import type { Hex } from "viem";
import { addressOf } from "../transport/signer.ts";
import type { Account } from "./account.ts";
import type { LoadedSubmission } from "./groups/match-trials.ts";
import type { ReleaseLock } from "./host.ts";
import { hasDerivedName } from "./projects.ts";
import { type RunOptions, reportActivity } from "./submission.ts";

/** How long to wait for the lock on a run's name. Its holder may be stuck at a prompt in a forgotten terminal. */
const NAME_LOCK_TIMEOUT_MS = 120_000;

/** Returns undefined if another submission is about to use this salt. */
export function lockSalt({ host }: Account, salt: Hex): Promise<ReleaseLock | undefined> {
  const held = new AbortController();
  return host.locks
    .take(`salt ${salt}`, { signal: held.signal, onHeld: () => held.abort() })
    .catch((error) => {
      if (held.signal.aborted) return undefined;
      throw error;
    });
}

export function lockName(
  account: Account,
  { submission, task }: LoadedSubmission,
  options: RunOptions,
): Promise<ReleaseLock> {
  const { locks, clock } = account.host;
  const name = submission.trial?.sweep ?? task.spec.name;
  const until = clock.now() + NAME_LOCK_TIMEOUT_MS;
  // A question in one project's terminal must not hold up another project's `train`.
  const scope = hasDerivedName({ ...submission, name }) ? submission.origin.repository?.slice(0, 1) : [];
  return locks.take([addressOf(account.signers[0]), name, ...(scope ?? [])].join(" "), {
    signal: options.signal,
    onHeld: ({ pid }) => {
      const holder = pid === undefined ? "tab" : `process ${pid}`;
      if (clock.now() < until)
        return void reportActivity(options, `waiting for ${holder}, which has the name ${name} open`);
      throw new DekuperError("RUN_EXISTS", `Another ${holder} is about to order a run called ${name}.`, {
        details: { run: name, pid },
        hint: msg`It waits for your answer. Let it finish or end it; ${option("new")} pays for both, and ${option("name")} gives this run another name.`,
      });
    },
  });
}

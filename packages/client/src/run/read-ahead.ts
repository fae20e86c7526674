import { withSharedReads } from "../chain/shared-reads.ts";
import { readCandidates } from "../lease/order/chosen-nodes.ts";
import type { PreparedTask } from "../task/task.ts";
import { addressOf, type Signer } from "../transport/signer.ts";
import { Account } from "./account.ts";
import type { RunRecord } from "./record.ts";

/**
 * Prefetches the chain data for a task's proposal, so that it shares a round trip with listing the runs. Returns an
 * account that serves the prefetched answers. Use it only for that listing and that proposal.
 */
export function readAhead(
  account: Account,
  { choice }: PreparedTask,
  records: readonly RunRecord[],
): Account {
  const { host } = account;
  const signers = account.signers.map((signer) => ({
    ...signer,
    market: withSharedReads(signer.market, host.clock),
  }));
  const [current] = signers as [Signer];
  const { market } = current;
  // A large market's offers are slow to decode, and a run on a kept machine does not need them.
  const mayBeKept = records.some(({ warmUntil = 0 }) => warmUntil > account.now());
  const nodes = mayBeKept ? undefined : readCandidates(market, choice);
  // This only starts the reads. Whoever needs an answer gets its error.
  void Promise.allSettled([market.head(), market.funds(addressOf(current)), nodes]);
  return new Account(host, signers as [Signer], account);
}

import { withSharedReads } from "../chain/shared-reads.ts";
import { chosenNodes } from "../lease/order/chosen-nodes.ts";
import type { PreparedTask } from "../task/task.ts";
import { addressOf, type Signer } from "../transport/signer.ts";
import { Account } from "./account.ts";
import type { RunRecord } from "./record.ts";

/**
 * Begins to read from the chain what the proposal for a task needs, so that it shares a round trip with the list of runs. Returns
 * the account through which list and proposal get those answers. Nothing else may use it.
 */
export function readAhead(
  account: Account,
  { spec, choice }: PreparedTask,
  records: readonly RunRecord[],
): Account {
  const { host } = account;
  const signers = account.signers.map((signer) => ({
    ...signer,
    market: withSharedReads(signer.market, host.clock),
  }));
  const [current] = signers as [Signer];
  const { market } = current;
  // The offers of a large market take long to decode, and a kept machine needs none.
  const mayBeKept = records.some(({ warmUntil = 0 }) => warmUntil > account.now());
  const nodes = mayBeKept ? undefined : chosenNodes(market, spec.resources.isolation, choice);
  void Promise.allSettled([market.head(), market.funds(addressOf(current)), nodes]);
  return new Account(host, signers as [Signer], account);
}

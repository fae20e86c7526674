import type { SpendingKey } from "@dekuper/client/internal/account";
import type { Market } from "@dekuper/client/internal/market";
import { openOwnerConsole } from "@dekuper/client/internal/peers";
import { describeRetirementLoss } from "@dekuper/client/internal/runs";
import { createNodeLinks } from "@dekuper/client/node";
import type { OwnerStatus } from "@dekuper/protocol";
import { DekuperError } from "@dekuper/protocol";
import type { Address } from "viem";
import { readAddress } from "../../base/arguments.ts";
import type { Handler } from "../../context/handler.ts";

/** The daemon may be gone, or in a thief's hands. */
const DAEMON_TIMEOUT_MS = 10_000;
const UNKNOWN_LOSS =
  "Consumers cannot connect to a retired node, so they lose its current runs, its volumes and any results that they have not fetched.";

/**
 * `dekuper node retire NODE`: removes a node from the market permanently. Requires the owner's key. Without `--abandon`, it
 * refuses while consumers would lose runs, results or volumes. If the daemon does not say, only somebody at a terminal can agree.
 */
export const retire: Handler<{ abandon?: boolean }> = async (context, [text = ""], { abandon }) => {
  const { market, owner } = await context.ownersMarket();
  const node = readAddress(text, "node");
  context.progress.step("asking the node what it still holds");
  const status = await readStatus(market, owner, node, context.signal)
    .finally(() => context.progress.clear())
    .catch((error: Error): undefined => {
      context.signal.throwIfAborted();
      context.out.warn(`The daemon did not say what it holds. ${error.message}`);
    });
  const loss = status && describeRetirementLoss(status);
  const risk = status === undefined ? UNKNOWN_LOSS : loss;
  if (risk !== undefined && !abandon && (loss !== undefined || !context.isAttended))
    throw new DekuperError("WRONG_STATE", risk, {
      hint: "Run `dekuper node drain`, and try again later. If its key is stolen or its daemon is gone, add --abandon.",
    });
  if (risk !== undefined) context.out.warn(risk);
  else context.out.note("It has no runs, unfetched results or volumes.");
  await context.confirm(`Remove ${node} from the market for ever?`);
  context.progress.step("retiring the node");
  const sent = await market.retire(node);
  return {
    json: { ...sent, node },
    print: (out) => {
      out.paragraph(`${out.bold(node)} is retired. Nobody can rent it any more.`);
      out.next("dekuper node withdraw all");
    },
  };
};

async function readStatus(
  { network, directory }: Market,
  owner: SpendingKey,
  node: Address,
  signal: AbortSignal,
): Promise<OwnerStatus> {
  const links = createNodeLinks({ network, directory });
  try {
    const access = await openOwnerConsole({
      links,
      deployment: network.deployment,
      nodes: [node],
      sign: owner.account.signTypedData,
    });
    return await access.status(node, AbortSignal.any([signal, AbortSignal.timeout(DAEMON_TIMEOUT_MS)]));
  } finally {
    await links.stop();
  }
}

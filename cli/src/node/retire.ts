import { readAddress } from "../arguments.ts";
import type { Handler } from "../run.ts";

/** `dekuper node retire NODE`: removes a node from the market permanently. Requires the owner's key. */
export const retire: Handler = async (context, [text = ""]) => {
  const { market } = await context.ownersMarket();
  const node = readAddress(text, "node");
  context.out.warn(
    "Consumers cannot connect to a retired node, so they lose its current runs and any results that they have not fetched. " +
      "Unless its key is stolen, run `dekuper node drain` first, and give them time.",
  );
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

import { readAddress } from "../arguments.ts";
import type { Handler } from "../run.ts";

/** `dekuper node retire NODE`: removes a node from the market permanently. Requires the owner's key. */
export const retire: Handler = async (context, [text = ""]) => {
  const { market } = await context.ownersMarket();
  const node = readAddress(text, "node");
  await context.confirm(`Remove ${node} from the market for ever? Its current runs continue.`);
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

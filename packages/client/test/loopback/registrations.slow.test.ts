import { deepEqual } from "node:assert/strict";
import { it } from "node:test";
import { createMarket, findOffers } from "@dekuper/client";
import { createNodeLinks } from "@dekuper/client/node";
import { registerNodes } from "../../../../bench/registered-nodes.ts";
import { freePort } from "../../../../devnet/market/src/ports.ts";
import { startSimulatedNode } from "../../../../frontend/test/simulated-node.ts";
import { aSpec } from "../builders.ts";
import { startTestChain } from "../chain.ts";

it("finds a new node that lives beside 2,000 cheaper registrations that fit, in every search", async (t) => {
  const chain = await startTestChain();
  t.after(() => chain.stop());
  const { network, control, rpcUrl } = chain;
  const node = await startSimulatedNode(chain);
  t.after(() => node.stop());
  await control.setAutomine(false);
  await control.setBlockGasLimit({ gasLimit: 1_000_000_000n });
  const port = await freePort();
  await registerNodes(rpcUrl, network, 2_000, (at) => `/ip4/127.1.${at >> 8}.${at % 256}/tcp/${port}`);
  const spec = aSpec({ resources: { ...aSpec().resources, gpus: 0, gpuModel: "" } });
  for (let search = 0; search < 5; search++) {
    const market = createMarket({ network });
    const links = createNodeLinks({ network, directory: market.directory });
    const { offers, declined } = await findOffers({ market, links, task: { spec } }).finally(() =>
      links.stop(),
    );
    deepEqual([offers.map((offer) => offer.node), declined.length], [[node.address], 2_000]);
  }
});

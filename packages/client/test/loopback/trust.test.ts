import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { after, afterEach, beforeEach, describe, it } from "node:test";
import { findOffers, startRun } from "@dekuper/client";
import { createNodeLinks } from "@dekuper/client/node";
import { MIN_SECONDS, parseTaskFile } from "@dekuper/protocol";
import { prepareTask } from "../../src/task/task.ts";
import { awaitAllOffers } from "../all-offers.ts";
import { startTestChain } from "../chain.ts";
import { type FakeProvider, startProvider } from "../fake-provider.ts";
import { memoryRuns } from "../memory-stores.ts";

const chain = await startTestChain();
after(() => chain.stop());
const cheap = await startProvider(chain, "Cheap", 1_000_000n);
const dear = await startProvider(chain, "Dear", 3_000_000n);
after(() => Promise.all([cheap.stop(), dear.stop()]));
const lab = await chain.account();
const network = { ...chain.network, endorsers: [{ address: lab.address }] };
const revoke = ({ operator }: FakeProvider) => lab.market.endorsements.revoke(operator.address);

async function planned() {
  for (const provider of [cheap, dear]) {
    const { address, owner } = await lab.market.node(provider.operator.address);
    await lab.market.endorsements.endorseNode(address, { owner });
    provider.reset();
  }
  const { key, market } = await chain.account({ balance: 50 });
  const links = createNodeLinks({ network, key, directory: market.directory });
  const file = parseTaskFile(
    "name: job\ntemplate: batch\ncommand: echo\nresources: {gpu: 1, duration: 1h}\n",
  );
  const task = await prepareTask({ file, network, key, token: await market.token() });
  const { offers } = await findOffers({ market, links, task });
  return { market, links, key, task, offers, store: memoryRuns() };
}

describe("the low-level functions, when an endorsement is revoked", () => {
  awaitAllOffers();
  let launch: Awaited<ReturnType<typeof planned>>;
  beforeEach(async () => {
    launch = await planned();
  });
  afterEach(() => launch.links.stop());
  const orders = () => launch.market.runs(launch.key.account.address);

  it("after the search, prepare the next provider instead", async () => {
    await revoke(cheap);
    equal((await startRun(launch)).leases[0]?.provider, "Dear");
    deepEqual([...new Set(cheap.node.asked)], ["offer"]);
  });

  it("just before the order, pay that provider nothing", async () => {
    const { quote } = cheap.node.answers;
    ok(quote);
    cheap.node.answers.quote = (...request) => revoke(cheap).then(() => quote(...request));
    await startRun(launch);
    deepEqual(
      (await orders()).map(({ leases }) => leases[0]?.node),
      [dear.operator.address],
    );
  });

  it("after the order, withhold the key and stop the billing", async () => {
    const store = { ...launch.store, save: async () => void (await revoke(cheap)) };
    await rejects(startRun({ ...launch, store }), {
      code: "NODE_UNTRUSTED",
      message: /did not get the task's key/,
    });
    await chain.pass(MIN_SECONDS + 1);
    deepEqual([cheap.node.asked.includes("start"), (await orders())[0]?.state], [false, "stopped"]);
  });
});

it("leaves the signature of an input's URL out of a request for a price", async (t) => {
  const launch = await planned();
  t.after(() => launch.links.stop());
  const ask = t.mock.method(launch.links, "ask");
  const nodes = (await launch.market.allNodes()).map((node) => ({
    ...node,
    offer: node.offer && { ...node.offer, network: ["*"] },
  }));
  const remoteInputs = [{ from: `https://example.com/data?sig=secret#sha256=${"0".repeat(64)}`, to: "data" }];
  const task = { ...launch.task, spec: { ...launch.task.spec, remoteInputs } };
  await findOffers({ ...launch, market: { ...launch.market, allNodes: async () => nodes }, task });
  const sent = JSON.stringify(ask.mock.calls.map((call) => call.arguments[2]));
  deepEqual([sent.includes("example.com/data#sha256"), sent.includes("secret")], [true, false]);
});

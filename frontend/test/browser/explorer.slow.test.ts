/** The explorer in Chromium, for a visitor without a wallet: first in an empty market, then in one with many tasks. */

import assert from "node:assert/strict";
import { it } from "node:test";
import type { NodeHealth } from "@dekuper/protocol";
import type { Locator } from "playwright-core";
import { addEarlierRuns } from "../../../bench/earlier-runs.ts";
import { anOffer, registerNode } from "../../../packages/client/test/operator.ts";
import { extendTask, orderTask, randomDigest } from "../../../packages/client/test/orders.ts";
import { BLOCKS, startStrictRpc } from "../../../test/chain/public-chain.ts";
import { sized } from "../../../test/kit/sizes.ts";
import { launchHeadlessShell, looksRight, newProfile } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { countPageCalls, recomputeBill, untilRead } from "../explorer-pages.ts";
import { type LocalMarket, startLocalMarket } from "../local-market.ts";
import { startSimulatedNode } from "../simulated-node.ts";
import { button, openDraft } from "../task-path.ts";

const MARKUP = "<b id=hit>Halle</b>";
const BATCHES = sized([16, 30, 60, 90], [96, 150, 300, 450]);
const TASKS = sized("200", "1,000");
const MACHINE = {
  gpus: 8,
  gpuMemoryMiB: 81_559,
  vCpus: 96,
  memoryMiB: 1_048_576,
  storageMiB: 4_194_304,
  count: 2,
};

/** Orders `TASKS` tasks over a few weeks. The node `halle` sends no heartbeats, and has a lease with each outcome. */
async function fillMarket(chain: LocalMarket) {
  const payer = await chain.account({ balance: 500 });
  for (const [batch, count] of BATCHES.entries()) {
    await addEarlierRuns(chain, payer, count, `batch-${batch}`);
    await chain.pass(4 * 86_400);
  }
  const machines = [{ ...MACHINE, gpuModel: "A100" }];
  const offer = anOffer({
    name: MARKUP,
    interruptible: { noticeSeconds: 120 },
    region: "<img id=hit>",
    machines,
    addresses: ["/ip4/127.0.0.1/tcp/0/ws"],
  });
  const halle = await registerNode(chain, payer.address, offer);
  await halle.complete(await orderTask(payer, [halle]));
  const stopped = await orderTask(payer, [halle]);
  await payer.market.stopLeases(stopped);
  await halle.complete(stopped, randomDigest());
  const running = await orderTask(payer, [halle, await registerNode(chain, payer.address)]);
  const finished = await orderTask(payer, [halle]);
  for (let claim = 0; claim < 5; claim++) {
    await chain.pass(500);
    await halle.claim(finished, randomDigest());
  }
  await extendTask(payer, halle, finished, 7_200);
  await chain.pass(77);
  await halle.complete(finished, randomDigest());
  return { payer, halle, running, finished };
}

it("the explorer", async (t) => {
  await using stack = new AsyncDisposableStack();
  const chain = stack.adopt(await startLocalMarket(), (open) => open.stop());
  const { url } = stack.adopt(await serveDapp(chain.network), (served) => served.stop());
  const browser = stack.use(await launchHeadlessShell());
  const page = await (await newProfile(browser)).newPage();
  const errors: Error[] = [];
  page.on("pageerror", (error) => errors.push(error));
  const region = (name: string): Locator => page.getByRole("region", { name, exact: true });
  const sees = (text: string | RegExp): Promise<void> =>
    page.locator("main").getByText(text).first().waitFor();
  const search = async (text: string): Promise<void> => {
    await page.getByRole("searchbox").fill(text);
    await page.keyboard.press("Enter");
  };
  const look = async (name: string): Promise<void> => {
    await untilRead(page);
    assert.equal(await page.locator("#hit").count(), 0);
    await looksRight(page, `explorer-${name}`);
  };

  await t.test("says that a market is empty, and what a search or an address does not find", async () => {
    await page.goto(`${url}/tasks/${randomDigest()}`);
    await sees("There is no such task");
    await page.getByRole("link", { name: "See the network" }).click();
    for (const text of ["No active nodes", "No orders or payments in the last", "1% of each payment"])
      await sees(text);
    await search("llama");
    await sees('Nothing in this market matches "llama". Give a task');
    await look("empty");
    await page.goto("about:blank");
  });

  const { payer, halle, running, finished } = await fillMarket(chain);
  const fjord = { name: "Fjord Compute", region: "Oslo, NO", machines: [{ ...MACHINE, gpuModel: "H100" }] };
  let health: NodeHealth = "healthy";
  stack.adopt(await startSimulatedNode(chain, fjord, { health: () => health }), (node) => node.stop());

  await t.test("leads from the landing page to the network, with its GPUs and pages of tasks", async () => {
    await page.goto(url);
    await page.getByRole("banner").getByRole("link", { name: "Network", exact: true }).click();
    for (const text of [`${TASKS} tasks in the last 16 days`, "8 of 16 in use", "Offline"]) await sees(text);
    assert.match(
      await region("GPUs").getByRole("row", { name: "A100" }).innerText(),
      /Unknown.*interruptible/s,
    );
    await button(page, "Next").click();
    await sees(`11–20 of ${TASKS}`);
    await page.getByTitle(finished).waitFor({ state: "detached" });
    await button(page, "Previous").click();
    await look("network");
  });

  await t.test("shows a task's steps with their transactions, and a bill that adds up", async () => {
    await page.getByTitle(finished).click();
    await sees("Signed result recorded");
    assert.equal(await recomputeBill(page), (await payer.market.run(finished)).paid);
    await look("task");
    await button(page, "6 more payments and checkpoints").click();
    assert.equal(await button(region("Timeline"), /^Copy transaction/).count(), 14);
  });

  await t.test("shows a node's record, and its heartbeat as unknown if none arrives", async () => {
    await region("Bill").getByRole("link", { name: MARKUP }).click();
    await sees("3 leases ended in the last 16 days");
    assert.match(
      await region("Track record").innerText(),
      /Completed\s+1.*Stopped\s+1.*Abandoned\s+1.*rent itself/s,
    );
    await sees(/^Last heartbeatUnknown$/);
    await sees("may preempt a run with 2m of notice");
    await look("node");
  });

  await t.test(
    "finds a node with its health, an account, and a task whose timeline grows while it runs",
    async () => {
      await search("fjord");
      await sees(/^Last heartbeat\d+s ago$/);
      health = "degraded";
      await sees("Degraded");
      health = "draining";
      await sees("Draining");
      await search(payer.address);
      await sees(`1–10 of ${TASKS}`);
      await look("account");
      await search(running);
      await sees("Locked ahead");
      await halle.claim(running);
      await sees("Payment claimed");
      await look("running");
    },
  );

  await t.test("names the GPU and the record of each offer in the form", async () => {
    await openDraft(page, url, { resources: { gpu: "H100" } });
    await sees(/Fjord Compute.*1x H100 80GB.*None yet/);
    await sees("Track records cover the last 16 days");
    await looksRight(page, "explorer-offers");
    await page.goto("about:blank");
  });

  const rpc = await startStrictRpc(t, chain.rpcUrl, BLOCKS.year);
  await chain.pass(1);
  const strict = { ...chain.network, local: false, rpcUrls: [rpc.url] };

  await t.test(
    "reads each page's state in at most 30 calls, behind the strictest RPC and after a year",
    async (t) => {
      for (const path of [
        "network",
        `tasks/${finished}`,
        `nodes/${halle.address}`,
        `accounts/${payer.address}`,
      ]) {
        const { state, history } = await countPageCalls(browser, `${url}/${path}`, strict);
        t.diagnostic(`${path}: ${state} calls for state, ${history} for history`);
        assert.ok(state > 0 && state <= 30 && history <= 80, path);
      }
    },
  );

  await t.test("names the short period that such an RPC serves, or says that it has no history", async () => {
    await page.route("**/network.json", (route) => route.fulfill({ json: strict }));
    await page.goto(`${url}/network`);
    const limit = await page.getByText(/^Only the last .* could be read at once/).innerText();
    await button(page, "Read more").click();
    await page.getByText(limit).waitFor({ state: "detached" });
    await search(finished);
    await sees("This RPC has no history for this task");
    assert.match(await region("Bill").innerText(), /Refunded.*unknown/s);
    await look("pruned");
    rpc.limits.logBlocks = 0;
    await region("Bill").getByRole("link", { name: MARKUP }).click();
    await region("Track record").getByText("This RPC has no history.").waitFor();
  });

  assert.deepEqual(errors, []);
});

import assert from "node:assert/strict";
import { it } from "node:test";
import { bytesToHex, pad } from "viem";
import { launchHeadlessShell, looksRight, newProfile, signedIn } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { startLocalMarket } from "../local-market.ts";
import { startSimulatedNode } from "../simulated-node.ts";

const machines = [
  {
    gpus: 2,
    gpuModel: "RTX-4090",
    gpuMemoryMiB: 24_564,
    vCpus: 16,
    memoryMiB: 65_536,
    storageMiB: 512_000,
    count: 1,
  },
];

it("the board shows each workstation, its runs and the queue", async () => {
  await using stack = new AsyncDisposableStack();
  const chain = stack.adopt(await startLocalMarket(), (open) => open.stop());
  const { address: member, key } = await chain.account({ balance: 1 });
  const now = Math.floor(Date.now() / 1_000);
  const waiting = { member, gpus: 1, gpuModel: "", duration: 7_200, since: now - 300, isStarting: false };
  const use = [97, 12].map((loadPercent) => ({ loadPercent, memoryBytes: 0 }));
  const queue = {
    leases: [
      { taskId: pad("0x1"), index: 0, member, gpus: 2, since: now - 600, endsAt: now + 3_000, use },
      { taskId: pad("0x4"), index: 0, member, gpus: 1, since: now - 3_000, idleSince: now - 2_400 },
    ],
    tickets: [
      { ...waiting, id: pad("0x2"), position: 1, startsAt: now + 3_000, isSilent: false },
      { ...waiting, id: pad("0x3"), position: 2, isSilent: true },
    ],
  };
  for (const [name, options] of Object.entries({ gpu1: { queue }, gpu2: {} }))
    stack.adopt(await startSimulatedNode(chain, { name, machines }, options), (node) => node.stop());
  const { url } = stack.adopt(await serveDapp(chain.network), (app) => app.stop());
  const browser = stack.use(await launchHeadlessShell());
  const page = await (
    await newProfile(browser, signedIn(url, chain.network, bytesToHex(key.reveal())))
  ).newPage();
  await page.goto(`${url}/lab`);
  const textOf = (name: string) => page.getByRole("table", { name }).innerText();
  assert.match(await textOf("In use"), /0x\w{4}…\w{4}\s+gpu1\s+2\s+97% 12%.*idle 4\dm/s);
  assert.match(await textOf("Queue"), /\n1\s+0x.*gpu1.*\n2\s+0x.*Skipped/s);
  assert.match(await textOf("Workstations"), /gpu2\s+It keeps no queue\.\s+2 × RTX-4090 24GB/);
  await page
    .getByText(/^\d+ free$/)
    .nth(1)
    .waitFor();
  await looksRight(page, "board");
});

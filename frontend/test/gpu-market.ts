import type { Browser, Page } from "playwright-core";
import { launchHeadlessShell, newProfile } from "./browser.ts";
import { serveDapp } from "./dapp-server.ts";
import { startLocalMarket } from "./local-market.ts";
import { type SimulatedNode, startSimulatedNode } from "./simulated-node.ts";

const MACHINE = {
  gpus: 8,
  gpuModel: "H100",
  gpuMemoryMiB: 81_559,
  vCpus: 40,
  memoryMiB: 81_920,
  storageMiB: 245_760,
  count: 2,
};

export interface GpuMarket {
  readonly url: string;
  /** Opens New run in a new profile, whose test account has tokens in its wallet. */
  visit(start?: "script" | "data"): Promise<Page>;
  /** Adds a node with this GPU model, whose owner may preempt runs with two minutes of notice. */
  addLender(gpuModel: string): Promise<void>;
  addBusyNode(gpuModel: string): Promise<void>;
  stop(): Promise<void>;
}

/** Starts a chain, the app, Chromium, and simulated nodes with GPUs under these names. */
export async function startGpuMarket(
  names: readonly string[],
  more: object = {},
  launch: () => Promise<Browser> = launchHeadlessShell,
): Promise<GpuMarket> {
  const [market, browser] = await Promise.all([startLocalMarket(), launch()]);
  const nodes: SimulatedNode[] = [];
  for (const name of names) nodes.push(await startSimulatedNode(market, { name, machines: [MACHINE] }));
  const images = { torch: `example.org/torch@sha256:${"7".repeat(64)}`, ...market.network.images };
  const network = { ...market.network, images, ...more };
  const dapp = await serveDapp(network);
  return {
    url: dapp.url,
    visit: async (start = "script") => {
      const context = await newProfile(browser, { viewport: { width: 1280, height: 800 } });
      const json = JSON.parse(
        JSON.stringify({ ...network, burnerKey: await market.newAccount(1_000_000_000n) }),
      );
      await context.route("**/network.json", (route) => route.fulfill({ json }));
      const page = await context.newPage();
      await page.goto(`${dapp.url}/submit?start=${start}`);
      await page.waitForURL(`${dapp.url}/submit`); // the draft is open
      return page;
    },
    addLender: async (gpuModel) => {
      const offer = {
        name: "Lab",
        machines: [{ ...MACHINE, gpuModel }],
        interruptible: { noticeSeconds: 120 },
      };
      nodes.push(await startSimulatedNode(market, offer));
    },
    addBusyNode: async (gpuModel) => {
      nodes.push(
        await startSimulatedNode(
          market,
          { name: "Busy", machines: [{ ...MACHINE, gpuModel }] },
          { slots: 0 },
        ),
      );
    },
    stop: async () => {
      await browser.close();
      await dapp.stop();
      for (const node of nodes) await node.stop();
      await market.stop();
    },
  };
}

import { setTimeout as sleep } from "node:timers/promises";
import type { Network } from "@dekuper/protocol";
import type { BrowserContext } from "playwright-core";
import { bytesToHex } from "viem";
import { launchHeadlessShell, newProfile, signedIn } from "../../frontend/test/browser.ts";
import { serveDapp } from "../../frontend/test/dapp-server.ts";
import { smallTask } from "../../test/kit/tasks.ts";
import type { History } from "./accounts.ts";
import type { Probe } from "./probe.ts";

interface Visit {
  /** RUN, ADDRESS and TASK stand for the real run's id, the account, and a link's task file. */
  readonly path: string;
  /** A selector for what appears once the page has its data. */
  readonly shows: string;
  /** Opens it in a browser that has only the key. */
  readonly isFirst?: boolean;
  /** How long the tab then stays open, in seconds. */
  readonly stays?: number;
}

const VISITS: readonly Visit[] = [
  { path: "/runs", shows: "article", isFirst: true },
  { path: "/runs", shows: "article" },
  { path: "/runs", shows: "article", stays: 5 },
  { path: "/runs/RUN", shows: "h2:text-is('Succeeded')" },
  { path: "/", shows: "main :text('H100')" },
  { path: "/submit#TASK", shows: "button:has-text('Run for')" },
  { path: "/account", shows: "main li:has-text('including reserved')" },
  { path: "/accounts/ADDRESS", shows: "main tbody tr" },
  { path: "/network", shows: "main a[href^='/tasks/']" },
];
const TASK_LINK = `${new URLSearchParams({ "task.yaml": JSON.stringify(smallTask("small", "true")) })}`;

const labelOf = ({ path, isFirst, stays }: Visit): string =>
  `App: \`${path}\`${isFirst ? " in a new browser" : ""}${stays ? `, and ${stays} s more` : ""}`;

/** Serves the app, and returns probes that open a page in a new tab of the user's browser. */
export async function pageProbes(stack: AsyncDisposableStack, network: Network): Promise<Probe[]> {
  const { url } = stack.adopt(await serveDapp(network), (app) => app.stop());
  const browser = stack.use(await launchHeadlessShell());
  const profiles = new Map<History, BrowserContext>();
  const profileOf = async (history: History, isNew = false): Promise<BrowserContext> => {
    const known = profiles.get(history);
    if (known !== undefined && !isNew) return known;
    await known?.close();
    const profile = await newProfile(
      browser,
      signedIn(url, network, bytesToHex(history.account.key.reveal())),
    );
    profiles.set(history, profile);
    return profile;
  };
  return VISITS.map((visit) => ({
    label: labelOf(visit),
    measure: async (history) => {
      const { real, account } = history;
      const path = visit.path
        .replace("RUN", real.id)
        .replace("ADDRESS", account.address)
        .replace("TASK", TASK_LINK);
      await using page = await (await profileOf(history, visit.isFirst)).newPage();
      const session = await page.context().newCDPSession(page);
      await session.send("Performance.enable", { timeDomain: "threadTicks" });
      const startedAt = performance.now();
      await page.goto(url + path);
      await page.locator(visit.shows).first().waitFor();
      await sleep(1000 * (visit.stays ?? 0));
      const wall = performance.now() - startedAt;
      const { metrics } = await session.send("Performance.getMetrics");
      return { wall, cpu: 1000 * (metrics.find(({ name }) => name === "TaskDuration")?.value ?? Number.NaN) };
    },
  }));
}

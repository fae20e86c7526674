import type { Network } from "@dekuper/protocol";
import type { BrowserContext, Locator, Page } from "playwright-core";
import { bytesToHex } from "viem";
import { launchHeadlessShell, newProfile, signedIn } from "../../frontend/test/browser.ts";
import { serveDapp } from "../../frontend/test/dapp-server.ts";
import type { History } from "./accounts.ts";
import type { Probe } from "./probe.ts";

const main = (page: Page): Locator => page.locator("main");

/** Each page, with what shows that its data has arrived. */
const PAGES: Readonly<Record<string, (page: Page) => Locator>> = {
  "/": (page) => main(page).getByText("H100"),
  "/submit": (page) => page.locator("button", { hasText: /^Run for/ }),
  "/runs": (page) => page.locator("article"),
  "/runs/RUN": (page) => page.locator("h2", { hasText: /^Succeeded$/ }),
  "/account": (page) => main(page).locator("tbody tr"),
  "/accounts/ADDRESS": (page) => main(page).locator("tbody tr"),
};

/** Serves the app, and returns probes that open a page in a new tab. Each user has one profile, which starts with only the key. */
export async function pageProbes(stack: AsyncDisposableStack, network: Network): Promise<Probe[]> {
  const { url } = stack.adopt(await serveDapp(network), (app) => app.stop());
  const browser = stack.use(await launchHeadlessShell());
  const profiles = new Map<History, Promise<BrowserContext>>();
  const profileOf = (history: History): Promise<BrowserContext> =>
    profiles.getOrInsertComputed(history, ({ account }) =>
      newProfile(browser, signedIn(url, network, bytesToHex(account.key.reveal()))),
    );
  return Object.entries(PAGES).map(([path, dataOf]) => ({
    label: `App: \`${path}\``,
    measure: async (history) => {
      await using page = await (await profileOf(history)).newPage();
      const session = await page.context().newCDPSession(page);
      await session.send("Performance.enable", { timeDomain: "threadTicks" });
      const startedAt = performance.now();
      await page.goto(url + path.replace("RUN", history.real.id).replace("ADDRESS", history.account.address));
      await dataOf(page).first().waitFor();
      const wall = performance.now() - startedAt;
      const { metrics } = await session.send("Performance.getMetrics");
      return { wall, cpu: 1000 * (metrics.find(({ name }) => name === "TaskDuration")?.value ?? Number.NaN) };
    },
  }));
}

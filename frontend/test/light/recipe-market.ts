import assert from "node:assert/strict";
import type { BrowserContextOptions } from "playwright-core";
import { privateHostsOf } from "../../../devnet/market/src/private-hosts.ts";
import { indexHostsOf } from "../../../packages/client/src/node/package-index.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { TestMarket } from "../../../test/kit/market.ts";
import { User } from "../../../test/kit/user.ts";
import { launchHeadlessShell, newProfile, type Page, signedIn } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { explained } from "../data-panel.ts";

/** Starts a light market whose pods reach the package index and the Hub, with the app and Chromium. */
export async function openRecipeMarket(stack: AsyncDisposableStack, providers: number) {
  const market = stack.use(
    await TestMarket.open({
      mode: "light",
      providers,
      images: ["torch", "busybox"],
      hosts: await privateHostsOf(["huggingface.co", ...((await indexHostsOf(process.env)) ?? [])]),
    }),
  );
  const { network } = market.record;
  const { url } = stack.adopt(await serveDapp(network), (app) => app.stop());
  const browser = stack.use(await launchHeadlessShell());

  /** Takes the steps in a page with a new account. `user` types commands with the same key. */
  async function visit(
    steps: (page: Page, user: User) => Promise<void>,
    options: BrowserContextOptions = {},
  ): Promise<void> {
    const { privateKey } = await market.account();
    const stateDir = scratchFolder({ "network.json": JSON.stringify({ ...network, burnerKey: privateKey }) });
    await using user = new User({ stateDir });
    await using profile = await newProfile(browser, { ...signedIn(url, network, privateKey), ...options });
    const errors: string[] = [];
    profile.on("weberror", (thrown) => errors.push(thrown.error().message));
    // Only the provider needs to reach the Hub.
    await profile.route("https://huggingface.co/**", (route) => route.abort());
    const page = await profile.newPage();
    await explained(page, () => steps(page, user))();
    assert.deepEqual(errors, []);
  }
  return { market, url, visit };
}

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { bytesToHex, type Hex } from "viem";
import { admitConsumers } from "../../../devnet/market/src/admission.ts";
import { type MarketOptions, TestMarket } from "../../../test/kit/market.ts";
import { until } from "../../../test/kit/until.ts";
import { launchBrowser, newProfile, signedIn } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { startLocalMarket } from "../local-market.ts";

export type AppMarket = Awaited<ReturnType<typeof openAppMarket>>;

/** Starts a chain, the app, Chromium, and a provider with real pods for each of `names`: the first has H100s, the second L40Ss. */
export async function openAppMarket(
  stack: AsyncDisposableStack,
  names: readonly { provider: string; region: string; rates?: object }[],
  images: readonly ("busybox" | "torch" | "dekuper")[] = ["busybox", "torch"],
  options: MarketOptions = {},
) {
  const chain = stack.adopt(await startLocalMarket(), (open) => open.stop());
  const { deployment } = chain.network;
  const fixture = stack.use(
    await TestMarket.open({
      rpcUrl: chain.rpcUrl,
      deployment,
      providers: names.length,
      images,
      ...options,
    }),
  );
  const { network, providers } = fixture.record;
  for (const [at, { nodeDir }] of providers.entries()) {
    const path = join(nodeDir, "node.yaml");
    writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, "utf8")), ...names[at] }));
  }
  const { url } = stack.adopt(await serveDapp(network), (served) => served.stop());
  const browser = stack.adopt(await launchBrowser(), (open) => open.close());
  for (const [at, { operator }] of providers.entries())
    await until(
      "the new name",
      async () => (await chain.deployer.market.node(operator.address)).offer?.name === names[at]?.provider,
    );

  /** Opens a new browser profile. With dollars, it has a key with that balance, and with a key that one. At its end, no page may have thrown. */
  async function visitor(balance?: number | Hex) {
    const account = await chain.account(typeof balance === "number" ? { balance } : { wallet: 100 });
    await admitConsumers(fixture.state, [account.address]);
    const secret = typeof balance === "string" ? balance : bytesToHex(account.key.reveal());
    const context = await newProfile(browser, {
      viewport: { width: 1280, height: 900 },
      permissions: ["clipboard-read", "clipboard-write"],
      ...(balance !== undefined && signedIn(url, network, secret)),
    });
    const errors: string[] = [];
    context.on("weberror", (thrown) => errors.push(thrown.error().stack ?? ""));
    const page: Page = await context.newPage();
    return {
      ...{ ...account, secret, context, page },
      runs: () => account.market.runs(account.address),
      [Symbol.asyncDispose]: async () => {
        await context.close();
        assert.deepEqual(errors, []);
      },
    };
  }
  return { chain, fixture, network, providers, url, browser, visitor };
}

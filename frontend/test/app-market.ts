import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { bytesToHex, type Hex } from "viem";
import { admitConsumers } from "../../devnet/market/src/admission.ts";
import { type MarketOptions, TestMarket } from "../../test/kit/market.ts";
import { until } from "../../test/kit/until.ts";
import { launchHeadlessShell, newProfile, signedIn } from "./browser.ts";
import { serveDapp } from "./dapp-server.ts";
import { startLocalMarket } from "./local-market.ts";

export type AppMarket = Awaited<ReturnType<typeof openAppMarket>>;

/** What a provider's node.yaml says instead of the local market's defaults. */
interface ProviderSettings {
  readonly provider: string;
  readonly region: string;
  readonly rates?: object;
}

/** Starts a chain that mines at once, providers with real daemons, the app and Chromium. The first provider has H100s, the second L40Ss. */
export async function openAppMarket(
  stack: AsyncDisposableStack,
  options: MarketOptions,
  settings: readonly ProviderSettings[] = [],
) {
  const chain = stack.adopt(await startLocalMarket(), (open) => open.stop());
  const { deployment } = chain.network;
  const fixture = stack.use(await TestMarket.open({ rpcUrl: chain.rpcUrl, deployment, ...options }));
  const { network, providers } = fixture.record;
  for (const [at, changes] of settings.entries()) {
    const path = join(fixture.provider(at).nodeDir, "node.yaml");
    writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, "utf8")), ...changes }));
  }
  const { url } = stack.adopt(await serveDapp(network), (served) => served.stop());
  const browser = stack.use(await launchHeadlessShell());
  for (const [at, { provider }] of settings.entries()) {
    const { address } = fixture.provider(at).operator;
    await until(
      "the new name",
      async () => (await chain.deployer.market.node(address)).offer?.name === provider,
    );
  }

  /** Opens a new browser profile that has nothing but this key. At its end, no page may have thrown. */
  async function browserWith(secret: Hex) {
    const context = await newProfile(browser, {
      viewport: { width: 1280, height: 900 },
      permissions: ["clipboard-read", "clipboard-write"],
      ...signedIn(url, network, secret),
    });
    const errors: string[] = [];
    context.on("weberror", (thrown) => errors.push(thrown.error().stack ?? ""));
    return {
      context,
      page: await context.newPage(),
      [Symbol.asyncDispose]: async () => {
        await context.close();
        assert.deepEqual(errors, []);
      },
    };
  }

  /** The deployer's transactions are numbered, so accounts are made one at a time. */
  let funding: Promise<unknown> = Promise.resolve();

  /** Opens a profile for a new account with this balance, in dollars. */
  async function visitor(balance = 100) {
    const funded = funding.then(() => chain.account({ balance }));
    funding = funded;
    const account = await funded;
    await admitConsumers(fixture.state, [account.address]);
    const secret = bytesToHex(account.key.reveal());
    const runs = () => account.market.runs(account.address);
    return { ...account, secret, runs, ...(await browserWith(secret)) };
  }

  /** Like `visitor`, for a user who also has the command and the SDK. */
  async function visitorWithCommand() {
    const consumer = await fixture.consumer();
    return { consumer, ...(await browserWith(bytesToHex(consumer.session.key.reveal()))) };
  }
  return { chain, fixture, network, providers, url, browserWith, visitor, visitorWithCommand };
}

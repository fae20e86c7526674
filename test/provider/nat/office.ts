/** The app on a plain https host, in Chromium behind the consumer's router. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { bytesToHex } from "viem";
import { launchBrowser, newProfile } from "../../../frontend/test/browser.ts";
import { serveOverHttps } from "../../../frontend/test/https-site.ts";
import { download, endOfRun, openTab, orderRun } from "../../../frontend/test/task-path.ts";
import { injectWallet } from "../../../frontend/test/test-wallet.ts";
import { BLOCKS, startStrictRpc } from "../../chain/public-chain.ts";
import { CHROMIUM } from "../../lib/needs.ts";
import type { NatMarket } from "./nat-market.ts";
import { PUBLIC_HOST } from "./routers.ts";

export async function openOffice(t: TestContext, { network, chain, office, folder }: NatMarket) {
  const strict = await startStrictRpc(t, chain.rpcUrl, BLOCKS.year, {
    isLimited: (_, count) => count % 25 === 0,
  });
  const site = await serveOverHttps({ ...network, rpcUrls: [strict.url] }, PUBLIC_HOST);
  t.after(() => site[Symbol.dispose]());
  await office.machine.borrow(site.url);
  const program = join(folder, "chromium");
  writeFileSync(program, `#!/bin/sh\nexec ${office.machine.around([CHROMIUM]).join(" ")} "$@"\n`, {
    mode: 0o755,
  });
  const browser = await launchBrowser(program, ["--ignore-certificate-errors"]);
  t.after(() => browser.close());

  /** Orders a run in a new profile, reloads its page, and downloads its result. Returns the WebSockets that carried anything. */
  async function runInPage(provider: string): Promise<string[]> {
    await using context = await newProfile(browser, { viewport: { width: 1280, height: 900 } });
    const key = bytesToHex((await chain.account({ wallet: 100 })).key.reveal());
    await injectWallet(context, { network, key, batches: true });
    const page = await context.newPage();
    const sockets = new Set<string>();
    page.on("websocket", (socket) => socket.once("framereceived", () => sockets.add(socket.url())));
    await page.goto(site.url);
    const offers = page.getByRole("region", { name: "GPUs on offer" });
    await offers.getByRole("searchbox").fill(provider);
    await offers.getByRole("heading").getByRole("button").first().click();
    await page.getByRole("article", { name: provider }).getByText("Online", { exact: true }).waitFor();
    const script = "echo $((6 * 7)) begun; seq 1000000 > /output/numbers.txt";
    await orderRun(page, site.url, { script, wallet: "Browser wallet" });
    assert.equal((await page.reload())?.status(), 404);
    await page.getByRole("log").getByText("42 begun").waitFor();
    assert.match(await endOfRun(page), /^Succeeded/);
    assert.match(await page.getByRole("main").innerText(), new RegExp(provider));
    await openTab(page, "Files");
    assert.equal(readFileSync(await download(page, "Download numbers.txt")).length, 6_888_896);
    return [...sockets];
  }

  return { runInPage, tls: site.tls };
}

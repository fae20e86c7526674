/** The app on https, in Chromium behind NAT, with nodes that have no proxy. */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { bytesToHex } from "viem";
import { launchBrowser, newProfile } from "../../frontend/test/browser.ts";
import { serveOverHttps } from "../../frontend/test/https-site.ts";
import { endOfRun, openTab, orderRun } from "../../frontend/test/task-path.ts";
import { injectWallet } from "../../frontend/test/test-wallet.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { CHROMIUM } from "../lib/needs.ts";
import { openNatMarket } from "./nat/nat-market.ts";
import { PUBLIC_HOST } from "./nat/routers.ts";

const folder = scratchFolder();
const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const market = await openNatMarket(stack, folder);
const { url, tls } = stack.use(await serveOverHttps(market.network, PUBLIC_HOST));
await market.office.machine.borrow(url);

const inOffice = join(folder, "chromium");
writeFileSync(inOffice, `#!/bin/sh\nexec ${market.office.machine.around([CHROMIUM]).join(" ")} "$@"\n`, {
  mode: 0o755,
});
const browser = stack.adopt(await launchBrowser(inOffice, ["--ignore-certificate-errors"]), (open) =>
  open.close(),
);

/** Orders a run in a new profile, and downloads its result. Returns the WebSockets that carried anything. */
async function runInPage(provider: string): Promise<string[]> {
  const { network, chain } = market;
  const context = await newProfile(browser, { viewport: { width: 1280, height: 900 } });
  await injectWallet(context, {
    network,
    key: bytesToHex((await chain.account({ wallet: 100 })).key.reveal()),
    batches: true,
  });
  const page = await context.newPage();
  const sockets = new Set<string>();
  page.on("websocket", (socket) => socket.once("framereceived", () => sockets.add(socket.url())));
  await page.goto(url);
  const offers = page.getByRole("region", { name: "GPUs on offer" });
  await offers.getByRole("searchbox").fill(provider);
  await offers.getByRole("heading").getByRole("button").first().click();
  const card = page.getByRole("article", { name: provider });
  await card.getByText("Online", { exact: true }).waitFor();
  const script = "echo $((6 * 7)) begun; seq 1000000 > /output/numbers.txt";
  await orderRun(page, url, { script, wallet: "Browser wallet" });
  await page.getByRole("log").getByText("42 begun").waitFor();
  assert.match(await endOfRun(page), /^Succeeded/);
  assert.match(await page.getByRole("main").innerText(), new RegExp(provider));
  await openTab(page, "Files");
  const download = page.waitForEvent("download");
  await page.getByRole("button", { name: "Download numbers.txt" }).click();
  assert.equal(readFileSync(await (await download).path()).length, 6_888_896);
  await context.close();
  return [...sockets];
}

describe("a page on https runs a task", { timeout: 1_800_000 }, () => {
  const rates = { vCpuHour: 0.1 };
  const announce = [`/ip4/${PUBLIC_HOST}/tcp/4001`, `/ip4/${PUBLIC_HOST}/tcp/4002/ws`];

  it("by WebRTC Direct, at a node with the chart's settings, whose address outlasts a restart", async () => {
    const offerOf = async () => {
      const { address } = await market.start("hub", { rates, announce });
      return (await market.chain.deployer.market.node(address)).offer?.addresses;
    };
    const first = await offerOf();
    assert.match(first?.[2] ?? "", /^\/ip4\/11\.0\.0\.1\/udp\/4001\/webrtc-direct\/certhash\/uEi/);
    assert.deepEqual(await offerOf(), first);
    assert.deepEqual(await runInPage("hub"), []);
  });

  it("at a node without an open port, through such a relay", async () => {
    await market.start("box", {}, ({ relays }) => relays !== undefined);
    assert.deepEqual(await runInPage("box"), []);
    await market.stop("box");
  });

  it("by wss, at a node with a certificate", async () => {
    const listen = ["/ip4/0.0.0.0/tcp/4001", "/ip4/0.0.0.0/tcp/4002/ws"];
    await market.start(
      "hub",
      { rates, announce, listen, tls },
      ({ addresses }) => addresses[0]?.endsWith("/tls/ws") === true,
    );
    assert.deepEqual(await runInPage("hub"), [`wss://${PUBLIC_HOST}:4002/`]);
  });
});

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { bytesToHex } from "viem";
import { TestMarket } from "../../../test/kit/market.ts";
import { launchHeadlessShell, looksRight, newProfile, signedIn } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { download, endOfRun, openTab, orderRun } from "../task-path.ts";

const STEPS = 30_000;

it("the app draws the curves of a run's own CSV file, and exports every point", async () => {
  await using stack = new AsyncDisposableStack();
  const market = stack.use(await TestMarket.open({ mode: "light", providers: 1 }));
  const { network } = market.record;
  const { url } = stack.adopt(await serveDapp(network), (app) => app.stop());
  const browser = stack.use(await launchHeadlessShell());
  const { session } = await market.consumer();
  const profile = await newProfile(browser, signedIn(url, network, bytesToHex(session.key.reveal())));
  const page = await profile.newPage();
  const script = `(echo step,reward; seq ${STEPS} | sed 's/.*/&,&/') > /output/progress.csv`;
  await orderRun(page, url, { name: "agent", script });
  assert.equal(await endOfRun(page), "Succeeded");
  await openTab(page, "Charts");
  const rows = Array.from({ length: STEPS }, (_, at) => `${at + 1},${at + 1}\r\n`);
  assert.equal(readFileSync(await download(page, "Download CSV"), "utf8"), `step,reward\r\n${rows.join("")}`);
  await looksRight(page, "charts-export");
});

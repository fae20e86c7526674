import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { it } from "node:test";
import { staticSite } from "../../../devnet/market/src/static-site.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { buildDapp, dappFolder } from "../../../packages/provision/src/app.ts";
import { noProgress } from "../../../packages/provision/src/progress.ts";
import { whyMissing } from "../../../test/releases/history.ts";
import { installRelease } from "../../../test/releases/install.ts";
import { openReleasedMarket } from "../../../test/releases/released-market.ts";
import { firstRelease } from "../../../test/releases/releases.ts";
import { type Version, versionOf } from "../../../test/releases/version.ts";
import { launchHeadlessShell, newProfile } from "../browser.ts";
import { chooseStart } from "../form-page.ts";
import { serveWithNext } from "../next-server.ts";
import { button, download, endOfRun, field, openPage, openTab, runDraft } from "../task-path.ts";

const skip = await whyMissing(firstRelease);

/** The daemon of 0.1.0 refuses the setting `consumers`, which a light market writes, so this command removes it first. */
function withoutConsumers(release: Version): Version {
  const command = join(scratchFolder(), "dekuper.mjs");
  writeFileSync(
    command,
    `import { readFileSync, writeFileSync } from "node:fs";
const file = process.argv.at(-1);
writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, "utf8")), consumers: undefined }));
await import(${JSON.stringify(release.command)});`,
  );
  return { ...release, command };
}

it("a browser profile of release 0.1.0 keeps key, theme, drafts, runs and results", { skip }, async (t) => {
  await buildDapp(noProgress);
  const released = withoutConsumers(await versionOf(firstRelease));
  const upgrading = await openReleasedMarket(released, { providers: 1 });
  await using market = upgrading.network;
  await using browser = await launchHeadlessShell();
  const profile = await newProfile(browser, { viewport: { width: 1280, height: 900 } });
  const errors: Error[] = [];
  profile.on("weberror", (thrown) => errors.push(thrown.error()));
  const { privateKey: burnerKey } = await market.account();
  const { network } = market.record;
  // The form offers PyTorch only with this image, and that draft never runs.
  const images = { ...network.images, torch: network.images.busybox };
  const folder = await installRelease(firstRelease, { isApp: true });
  await using old = await serveWithNext(folder, { ...network, images, burnerKey }, { isBuiltOnce: true });
  const page = await profile.newPage();
  const { url } = old;
  await page.goto(`${url}/submit`);
  await button(page, "Switch between light and dark").click();
  await field(page, "Script (sh)").fill("tee /output/copy.txt < words.txt");
  await field(page, "Input files").setInputFiles({
    name: "words.txt",
    mimeType: "text/plain",
    buffer: Buffer.from("forty-two"),
  });
  await runDraft(page, "Local test account");
  await button(page, "Download copy.txt").waitFor();
  const run = page.url();
  await openPage(page, url, "New run");
  await field(page, "Script (sh)").fill("echo next");
  await page.getByRole("radio", { name: /^PyTorch/ }).check();
  await field(page, "Program (train.py)").fill("print('unfinished')");
  await page.goto("about:blank");
  await old[Symbol.asyncDispose]();
  await upgrading.upgrade();
  const site = createServer(staticSite(dappFolder, old.networkFile)).listen(old.port, "127.0.0.1");
  t.after(() => site.close().closeAllConnections());
  await once(site, "listening");

  const offline = await profile.newPage();
  await offline.routeWebSocket(/./, (socket) => socket.close());
  await offline.goto(`${run}?tab=files`);
  assert.equal(readFileSync(await download(offline, "Download copy.txt"), "utf8"), "forty-two");
  await offline.close();
  await page.goto(`${url}/submit`);
  assert.equal(await page.locator("html").getAttribute("data-theme"), "dark");
  await page.getByText("print('unfinished')").waitFor();
  await chooseStart(page, "A shell");
  await page.getByRole("figure").getByText("echo next").waitFor();
  await button(page, "Remove words.txt").waitFor();
  await openTab(page, "My runs");
  await button(page.getByRole("article", { name: "first-batch" }), "Run again").click();
  await runDraft(page);
  await page.getByRole("log").getByText("forty-two").waitFor();
  assert.equal(await endOfRun(page), "Succeeded");
  assert.deepEqual(errors, []);
});

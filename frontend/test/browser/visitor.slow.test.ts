/** What a visitor without an account reads. */

import assert from "node:assert/strict";
import { it } from "node:test";
import type { Locator } from "playwright-core";
import { until } from "../../../test/kit/until.ts";
import { launchHeadlessShell, looksRight, newProfile } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { chooseStart } from "../form-page.ts";
import { serveOverHttps } from "../https-site.ts";
import { startLocalMarket } from "../local-market.ts";
import { firstViewKb } from "../scripts-size.ts";
import { startSimulatedNode } from "../simulated-node.ts";
import { button, field, openPage, RUN } from "../task-path.ts";

const MACHINE = {
  gpus: 8,
  gpuModel: "H100",
  gpuMemoryMiB: 81_559,
  isSimulated: true,
  vCpus: 40,
  memoryMiB: 81_920,
  storageMiB: 245_760,
  count: 1,
};
const RATES = { gpuHour: 2_000_000n, vCpuHour: 50_000n };

it("a first visit", async (t) => {
  await using running = new AsyncDisposableStack();
  const market = running.adopt(await startLocalMarket(), (one) => one.stop());
  running.adopt(
    await startSimulatedNode(market, { name: "Halle", machines: [MACHINE], rates: RATES }),
    (one) => one.stop(),
  );
  const images = { torch: `example.org/torch@sha256:${"7".repeat(64)}`, ...market.network.images };
  const { url } = running.adopt(await serveDapp({ ...market.network, images }), (one) => one.stop());
  const profile = await newProfile(running.use(await launchHeadlessShell()), { ignoreHTTPSErrors: true });
  const errors: string[] = [];
  profile.on("weberror", (thrown) => errors.push(thrown.error().message));
  const page = await profile.newPage();
  const link = (name: string): Locator => page.getByRole("link", { name, exact: true }).first();
  const heading = (name: string): Locator => page.getByRole("heading", { name, exact: true });

  await t.test(
    "the landing page has its example and explanations in the HTML, within its budget",
    async (t) => {
      const html = await (await fetch(url)).text();
      for (const text of ["Recorded on a test market", "Receipt", "How it works", "Become a provider"])
        assert.ok(html.includes(text), text);
      const size = await firstViewKb(url);
      t.diagnostic(`${size} kB of script`);
      assert.ok(size < 200);
    },
  );

  await t.test("it says that the GPUs are simulated, and offers play money", async () => {
    await page.goto(url);
    await page.getByText("the run computes on the CPU").waitFor();
    await page.getByText("at 1 provider").waitFor();
    await button(page, "Get play money").waitFor();
    await looksRight(page, "landing", { inView: link("Use H100 (simulated)") });
  });

  await t.test("one GPU has the same price on every page", async () => {
    const expectPrice = async (within: Locator): Promise<void> => {
      const text = await within.filter({ hasText: "dUSD" }).innerText();
      assert.deepEqual(text.match(/[1-9]\.\d+ dUSD/g), ["2.20 dUSD"], `${page.url()}: ${text}`);
    };
    await page.goto(url);
    await expectPrice(page.getByRole("region", { name: "GPUs on offer" }));
    await button(page, /^H100/).click();
    await expectPrice(page.getByRole("article", { name: "Halle" }));
    await openPage(page, url, "Network");
    await expectPrice(page.getByRole("table", { name: "GPUs" }));
    await page.getByRole("table", { name: "Nodes" }).getByRole("link").click();
    await expectPrice(page.getByRole("table", { name: "Machines" }));
    await looksRight(page, "node");
    const node = page.url().slice(-42);
    await openPage(page, url, "Provide");
    await expectPrice(heading("Today's prices").locator(".."));
    await field(page, "Owner's address").fill(node);
    await expectPrice(page.getByRole("table", { name: "Machines" }));
    await openPage(page, url, "GPUs");
    await link("Use H100 (simulated)").click();
    await chooseStart(page, "Your script");
    await expectPrice(button(page, RUN));
  });

  await t.test("a phone's navigation leads to Verify, and through the manual without a reload", async () => {
    await page.setViewportSize({ width: 390, height: 844 });
    await page.evaluate("window.isSameLoad = true");
    await openPage(page, url, "Verify");
    await heading("Verify a result").waitFor();
    await openPage(page, url, "Docs");
    await heading("This market").waitFor();
    await link("Install the command").click();
    await page.getByText("npm install --global git+URL").waitFor();
    await looksRight(page, "manual-install");
    assert.equal(await page.evaluate("window.isSameLoad"), true);
  });

  await t.test("a plain static host opens a heading of the manual, and reports a missing page", async () => {
    using site = await serveOverHttps(market.network);
    await page.goto(`${site.url}/docs/concepts/runs#phases`);
    await until(
      "the heading is at the top",
      async () => ((await heading("Phases").boundingBox())?.y ?? Infinity) < 200,
    );
    await looksRight(page, "manual-runs");
    await page.goto(`${site.url}/docs/guides/missing`);
    await page.getByText("There is no such page").waitFor();
  });
  assert.deepEqual(errors, []);
});

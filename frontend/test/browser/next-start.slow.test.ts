import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { buildDapp } from "../../../packages/provision/src/app.ts";
import { noProgress } from "../../../packages/provision/src/progress.ts";
import { launchHeadlessShell, newProfile } from "../browser.ts";
import { startLocalMarket } from "../local-market.ts";
import { serveWithNext } from "../next-server.ts";
import { startSimulatedNode } from "../simulated-node.ts";
import { endOfRun, orderRun } from "../task-path.ts";

it("next start serves the app as it did in release 0.1.0", async () => {
  // Both builds work in one folder, so the one that other suites need goes first.
  await buildDapp(noProgress);
  await using stack = new AsyncDisposableStack();
  const market = stack.adopt(await startLocalMarket(), (open) => open.stop());
  const { url } = stack.use(await serveWithNext(join(import.meta.dirname, "../../.."), market.network));
  stack.adopt(await startSimulatedNode(market), (node) => node.stop());
  const page = await (await newProfile(stack.use(await launchHeadlessShell()))).newPage();
  await orderRun(page, url, { wallet: "Local test account" });
  assert.equal((await page.reload())?.status(), 200);
  assert.equal(await endOfRun(page), "Succeeded");
});

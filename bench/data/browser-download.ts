import { on } from "node:events";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { connect } from "@dekuper/client/node";
import { bytesToHex, getAddress } from "viem";
import { serveDapp } from "../../frontend/test/dapp-server.ts";
import { type LocalMarket, startLocalMarket } from "../../frontend/test/local-market.ts";
import { serveWithNext } from "../../frontend/test/pods/released-app.ts";
import { startSimulatedNode } from "../../frontend/test/simulated-node.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { until } from "../../test/kit/until.ts";
import { installRelease } from "../../test/releases/install.ts";
import { type Release, releases } from "../../test/releases/releases.ts";
import { cleanedUp } from "../clean-up.ts";
import { markdownTable, quantile, type Report, rounded, say } from "../report.ts";
import { startPlainBrowser } from "./plain-browser.ts";

const BASELINE = releases.find(({ version }) => version === "0.3.0") as Release;
const RESULT_MB = 100;
const CLICK_DOWNLOAD = `[...document.querySelectorAll("button:enabled")]
  .filter((button) => button.textContent.startsWith("Download the result"))
  .map((button) => button.click()).length > 0`;

/** Measures the CPU time that Chromium spends on a result. `releaseFolder` names an existing installation of the baseline. */
export async function measureBrowserDownload(runs = 3, releaseFolder?: string): Promise<Report> {
  const folder = releaseFolder ?? (await installRelease(BASELINE, { isApp: true }));
  const released: { startSimulatedNode: typeof startSimulatedNode } = await import(
    pathToFileURL(join(folder, "frontend/test/simulated-node.ts")).href
  );
  await using stack = await cleanedUp(async () => new AsyncDisposableStack());
  const market = stack.adopt(await startLocalMarket(), (one) => one.stop());
  const oldApp = stack.use(await serveWithNext(folder, market.network, { isBuiltOnce: true }));
  const newApp = stack.adopt(await serveDapp(market.network), (one) => one.stop());
  const downloadOld = await prepareDownload(stack, market, oldApp.url, released.startSimulatedNode);
  const downloadNew = await prepareDownload(stack, market, newApp.url, startSimulatedNode);
  const samples = { released: [] as number[], current: [] as number[] };
  for (let run = 1; run <= runs; run++) {
    say(`downloading with both, ${run} of ${runs}`);
    samples.released.push(await downloadOld());
    samples.current.push(await downloadNew());
  }
  const [before, now] = [quantile(samples.released, 0.5), quantile(samples.current, 0.5)];
  const ratio = rounded(now / before);
  return {
    figures: { browserDownload: { cpuMsPerMb: now, releasedCpuMsPerMb: before, ratio, samples } },
    section: {
      title: "A download in the browser",
      table: markdownTable(
        ["", "measured", "baseline", "ratio"],
        [["Chromium's CPU time, ms per MB", now, before, ratio]],
      ),
      method: `The app saves ${RESULT_MB} MB of random bytes as a ZIP archive, over a WebSocket on loopback. The figure covers all of Chromium's processes, from clicking "Download the result" until the file is complete, and is the median of ${runs} alternating downloads. The baseline is the app and the node of commit ${BASELINE.commit.slice(0, 8)}. Each node has the daemon's peer and store, but no cluster.`,
    },
  };
}

/** Makes a result at a new node, and signs in to the app at `url`. Returns a function that downloads it, and gives CPU ms per MB. */
async function prepareDownload(
  stack: AsyncDisposableStack,
  market: LocalMarket,
  url: string,
  startNode: typeof startSimulatedNode,
): Promise<() => Promise<number>> {
  const { network } = market;
  const node = stack.adopt(await startNode(market), (one) => one.stop());
  const { key, address, market: chain } = await market.account({ balance: 50 });
  const task = {
    template: "batch",
    command: `head -c ${RESULT_MB}000000 /dev/urandom > model.bin`,
    resources: { storage: "1Gi", duration: "10m" },
  };
  const stateFolder = scratchFolder({ "task.yaml": JSON.stringify(task) });
  const dekuper = await connect({ network, key, stateFolder });
  const { id } = await dekuper
    .run(join(stateFolder, "task.yaml"), {
      to: join(stateFolder, "result"),
      choice: { only: [node.address] },
    })
    .finally(() => dekuper.close());
  await until("the result", async () => (await chain.runs(address))[0]?.state === "completed");

  const { call, cpuMs, events } = stack.use(await startPlainBrowser());
  const { targetId } = await call<{ targetId: string }>("Target.createTarget", { url: "about:blank" });
  const { sessionId } = await call<{ sessionId: string }>("Target.attachToTarget", {
    targetId,
    flatten: true,
  });
  const slot = `dekuper.key.${network.deployment.chainId}.${getAddress(network.deployment.taskRegistry)}`;
  const stored = JSON.stringify({ secret: bytesToHex(key.reveal()), isSafe: true });
  await call("Page.enable", {}, sessionId);
  await call(
    "Page.addScriptToEvaluateOnNewDocument",
    { source: `localStorage["${slot}"] ??= '${stored}'` },
    sessionId,
  );
  await call("Browser.setDownloadBehavior", {
    behavior: "allow",
    downloadPath: scratchFolder(),
    eventsEnabled: true,
  });
  await call("Page.navigate", { url: `${url}/runs/${id}` }, sessionId);
  return async () => {
    const progress = on(events, "Browser.downloadProgress");
    let begun = 0;
    await until("the download button", async () => {
      begun = await cpuMs();
      const { result } = await call<{ result: { value?: boolean } }>(
        "Runtime.evaluate",
        { expression: CLICK_DOWNLOAD, userGesture: true },
        sessionId,
      );
      return result.value === true;
    });
    for await (const [{ state, receivedBytes }] of progress) {
      if (state === "completed" && receivedBytes > RESULT_MB * 1e6) break;
      if (state !== "inProgress") throw new Error(`The download was ${state} after ${receivedBytes} bytes.`);
    }
    return rounded(((await cpuMs()) - begun) / RESULT_MB);
  };
}

import type { Locator, Page } from "../frontend/test/browser.ts";
import { chooseStart } from "../frontend/test/form-page.ts";
import { type AppMarket, openAppMarket } from "../frontend/test/pods/app-market.ts";
import { serveReleasedApp } from "../frontend/test/pods/released-app.ts";
import { firstViewKb, kilobytesOf } from "../frontend/test/scripts-size.ts";
import { endOfRun, openTab, orderRun, runDraft } from "../frontend/test/task-path.ts";
import { injectWallet } from "../frontend/test/test-wallet.ts";
import { cleanedUp } from "./clean-up.ts";
import { addEarlierRuns } from "./earlier-runs.ts";
import { markdownTable, quantile, type Report, say } from "./report.ts";

const LONG_OUTPUT = "seq 100000; for file in $(seq 1000); do echo $file > /output/$file.txt; done";
const RUNS = 500;
const FRAMES = 200;
const PIXELS_A_FRAME = 100;

/** Measures the app in Chromium: its scripts beside those of release 0.1.0, the way to a first run, and long lists. */
export async function measureApp(): Promise<Report> {
  await using market = await cleanedUp(async () => {
    await using stack = new AsyncDisposableStack();
    const opened = await openAppMarket(stack, [{ provider: "Halle", region: "Halle, DE" }]);
    return Object.assign(stack.move(), opened);
  });
  await using old = await cleanedUp(() => serveReleasedApp(market.network));
  const released = await weigh(market, old.url, /^Online$/);
  const ours = await weigh(market, market.url, /free at 1 provider/);
  const landingToRunningMs = await timeFirstRun(market);
  const frameMs = await timeLists(market);
  const table = markdownTable(
    ["", "measured", "plain HTML"],
    [
      ["scripts of the first view, kB", ours.firstViewKb, ""],
      ["all scripts until the page shows prices, kB", ours.untilPricesKb, ""],
      ["all scripts until the page shows who is online, kB", ours.untilOnlineKb, ""],
      ["from landing to the first line of a GPU job, ms", landingToRunningMs, ""],
      ["frame time while scrolling a 100,000-line log, ms (p95)", frameMs.log, frameMs.plain],
      ["the same with 1,000 files", frameMs.files, frameMs.plain],
      [`the same with ${RUNS} runs`, frameMs.runs, frameMs.plain],
    ],
  );
  const method = `Sizes are gzipped. The first view is the scripts that the HTML references, which render the headline, the example run and the menu, but not the list of GPUs. The first job includes sign-in and deposit, under ideal conditions: clicks and blocks are instant, the daemon polls faster than a real provider's, the GPU is simulated, and the image is cached. Each list scrolls ${PIXELS_A_FRAME} px per frame for ${FRAMES} frames, in Chromium without a GPU, on the same machine as the market. No frame can take less than 17 ms.`;
  return {
    figures: { ...ours, released, landingToRunningMs, frameMs },
    section: { title: "The app", table, method },
  };
}

/** Adds up the scripts that a new visitor of `url` loads at first, until the page shows a price, and until it shows `online`. */
async function weigh(
  { visitor }: AppMarket,
  url: string,
  online: RegExp,
): Promise<Record<"firstViewKb" | "untilPricesKb" | "untilOnlineKb", number>> {
  say(`loading ${url}`);
  await using user = await visitor();
  const scripts = new Set<string>();
  user.page.on("requestfinished", (request) => {
    if (request.resourceType() === "script") scripts.add(request.url());
  });
  await user.page.goto(url);
  await user.page
    .getByText(/\d dUSD/)
    .and(user.page.locator(":not(figure *)")) // the example run is no price
    .first()
    .waitFor();
  const untilPrices = [...scripts];
  await user.page.getByText(online).first().waitFor();
  return {
    untilOnlineKb: await kilobytesOf(scripts),
    untilPricesKb: await kilobytesOf(untilPrices),
    firstViewKb: await firstViewKb(url),
  };
}

async function timeFirstRun({ visitor, network, url }: AppMarket): Promise<number> {
  say("ordering a first run");
  await using user = await visitor();
  const { page } = user;
  await injectWallet(user.context, { network, key: user.secret, batches: true });
  const landed = performance.now();
  await page.goto(url);
  await page.getByRole("link", { name: "Use H100" }).click();
  await chooseStart(page, "Your script");
  await runDraft(page, "Browser wallet");
  await page.getByRole("log").waitFor();
  const ms = Math.round(performance.now() - landed);
  await endOfRun(page);
  return ms;
}

async function timeLists({
  visitor,
  chain,
  url,
}: AppMarket): Promise<Record<"log" | "files" | "runs" | "plain", number>> {
  say("scrolling long lists");
  await using user = await visitor(100);
  const { page } = user;
  await addEarlierRuns(chain, user, RUNS);
  await orderRun(page, url, { script: LONG_OUTPUT });
  await endOfRun(page);
  await openTab(page, "Files");
  await page.getByText(/^1,000 files.*keeps a copy/).waitFor();
  const files = await timeFrames(page.getByRole("region", { name: "Files" }).locator("> div"));
  await openTab(page, "Log");
  await page.getByText("100,000 lines").waitFor();
  const log = await timeFrames(page.getByRole("log"));
  await openTab(page, "My runs");
  await page.getByRole("article", { name: `earlier-${RUNS - 1}` }).waitFor();
  const runs = await timeFrames(page.locator("html"));
  return { log, files, runs, plain: await timePlainPage(page) };
}

async function timePlainPage(page: Page): Promise<number> {
  await page.goto("about:blank");
  await page.setContent(`<!doctype html>${"<p>a line of text</p>".repeat(1_000)}`);
  return timeFrames(page.locator("html"));
}

declare function requestAnimationFrame(callback: (time: number) => void): void;

/** Scrolls from the top, and returns the 95th percentile of the times between frames, in milliseconds. */
async function timeFrames(scroller: Locator): Promise<number> {
  const times = await scroller.evaluate(
    async (element, { frames, pixels }) => {
      const shown: number[] = [];
      for (let frame = 0; frame <= frames; frame++) {
        element.scrollTop = frame * pixels;
        shown.push(await new Promise<number>((drawn) => requestAnimationFrame(drawn)));
      }
      if (Math.abs(element.scrollTop / (frames * pixels) - 1) > 0.1)
        throw new Error(`The list is at ${element.scrollTop} px.`);
      return shown;
    },
    { frames: FRAMES, pixels: PIXELS_A_FRAME },
  );
  return quantile(
    times.slice(1).map((time, at) => time - (times[at] ?? time)),
    0.95,
  );
}

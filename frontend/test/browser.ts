import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { join } from "node:path";
import type { Network } from "@dekuper/protocol";
import {
  type Browser,
  type BrowserContext,
  type BrowserContextOptions,
  chromium,
  type Locator,
  type Page,
} from "playwright-core";
import { getAddress, type Hex } from "viem";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { isFull } from "../../test/kit/sizes.ts";
import { CHROMIUM, unless } from "../../test/lib/needs.ts";

export type { Locator, Page };

/** Features of Chromium that tests are better without. The list replaces Playwright's own, so it repeats what matters of that. */
const DISABLED_FEATURES = [
  // Each window would load the hidden pop-ups of its address bar, which takes more processor time than the app does.
  "WebUIOmniboxPopup",
  "WebUIOmniboxAimPopup",
  // These call servers.
  "AimEnabled",
  "LensOverlay",
  "MediaRouter",
  "NetworkTimeServiceQuerying",
  "OptimizationHints",
  "PreconnectToSearch",
  "Translate",
  // These disturb automation.
  "AvoidUnnecessaryBeforeUnloadCheckSync",
  "DestroyProfileOnBrowserClose",
  "HttpsUpgrades",
  "PaintHolding",
];
/** Longest wait for anything on a page, in milliseconds. */
const WAIT_MS = 300_000;

export const CHROMIUM_FLAGS: readonly string[] = [
  "--no-sandbox",
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  `--disable-features=${DISABLED_FEATURES.join(",")}`,
];

/** Hides from Chromium that other suites change the machine's network. Without gcc it cannot. */
export function chromiumEnvironment(): NodeJS.ProcessEnv {
  if (process.platform !== "linux" || unless("gcc")) return process.env;
  const library = join(scratchFolder(), "steady-network.so");
  const source = join(import.meta.dirname, "steady-network.c");
  // GCC 12 knows C23 only by this name.
  execFileSync("gcc", ["-std=gnu2x", "-shared", "-fPIC", "-o", library, source]);
  return { ...process.env, LD_PRELOAD: library };
}

/** The same engine without the browser's own interface, which a headless Chromium still draws for each profile. */
const HEADLESS_SHELL = `${CHROMIUM}-headless-shell`;

/** Starts a browser for tests of a page alone. It lacks Chromium's permission prompts and extensions, and takes less CPU time. */
export const launchHeadlessShell = (): Promise<Browser> =>
  launchBrowser(existsSync(HEADLESS_SHELL) ? HEADLESS_SHELL : CHROMIUM);

export function launchBrowser(executablePath = CHROMIUM, args: readonly string[] = []): Promise<Browser> {
  return chromium.launch({ executablePath, args: [...CHROMIUM_FLAGS, ...args], env: chromiumEnvironment() });
}

/** Simulated markets have no trust policy, so their users accept strangers when asked. `answersByHand` turns that off. */
const ACCEPT_STRANGERS = `new MutationObserver(() => {
  for (const button of globalThis.answersByHand ? [] : document.querySelectorAll("dialog button"))
    if (button.textContent === "Accept any provider") button.click();
}).observe(document, { childList: true, subtree: true })`;

/** Starts a profile without data. It shows no animations, because a browser without a GPU spends a processor on them. */
export async function newProfile(
  browser: Browser,
  options: BrowserContextOptions = {},
): Promise<BrowserContext> {
  const context = await browser.newContext({ reducedMotion: "reduce", ...options });
  context.setDefaultTimeout(WAIT_MS);
  await context.addInitScript(ACCEPT_STRANGERS);
  return context;
}

/** Returns the options of a profile in which this key is signed in at `url`. */
export function signedIn(url: string, { deployment }: Network, secret: Hex): BrowserContextOptions {
  const key = {
    name: `dekuper.key.${deployment.chainId}.${getAddress(deployment.taskRegistry)}`,
    value: JSON.stringify({ secret, isSafe: true }),
  };
  return { storageState: { cookies: [], origins: [{ origin: url, localStorage: [key] }] } };
}

const AXE_OPTIONS = {
  runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"],
  resultTypes: ["violations"],
};

/** What axe-core finds, one line each. */
async function violations(page: Page): Promise<string[]> {
  if (await page.evaluate("typeof axe === 'undefined'"))
    await page.evaluate(
      await readFile(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8"),
    );
  const { violations } = (await page.evaluate(
    `axe.run(document, ${JSON.stringify(AXE_OPTIONS)}).then(({ violations }) => ({ violations }))`,
  )) as { violations: { id: string; nodes: { html: string; failureSummary: string }[] }[] };
  return violations.flatMap(({ id, nodes }) =>
    nodes.map(({ html, failureSummary }) => `${id}: ${html.slice(0, 160)} ${failureSummary}`),
  );
}

/** Whether something sticks out to the right. */
function scrollsSideways(page: Page): Promise<boolean> {
  return page.evaluate("document.documentElement.scrollWidth > document.documentElement.clientWidth");
}

const VIEWS = [
  [390, "light"],
  [1366, "dark"],
  [390, "dark"],
  [1366, "light"],
] as const;

/**
 * On a phone in the dark and on a desktop in the light nothing sticks out, axe-core has no objection, and `inView` needs no scrolling.
 * Pictures and `--full` look at both in both.
 */
export async function looksRight(
  page: Page,
  name: string,
  { inView }: { inView?: Locator | undefined } = {},
): Promise<void> {
  const folder = process.env.DEKUPER_SCREENSHOTS;
  await page.mouse.move(0, 0);
  for (const [width, colorScheme] of VIEWS.slice(isFull || folder !== undefined ? 0 : 2)) {
    const [view, height] = [`${name}-${width}-${colorScheme}`, 844];
    await page.setViewportSize({ width, height });
    await page.emulateMedia({ colorScheme });
    await page.evaluate(
      "scrollTo(0, 0), new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))",
    );
    const found = await violations(page);
    if (folder !== undefined) {
      await mkdir(folder, { recursive: true });
      // With `fullPage`, a log would jump to its first line.
      await page.setViewportSize({
        width,
        height: await page.evaluate("document.documentElement.scrollHeight"),
      });
      await page.screenshot({ path: join(folder, `${view}.png`) });
      await page.setViewportSize({ width, height });
    }
    assert.deepEqual(found, [], view);
    assert.equal(await scrollsSideways(page), false, view);
    const box = await inView?.boundingBox();
    assert.ok(box === undefined || (box !== null && box.y >= 0 && box.y + box.height <= height), view);
  }
}

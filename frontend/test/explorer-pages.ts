/** Reads the explorer's pages as a visitor does. */

import assert from "node:assert/strict";
import type { Network } from "@dekuper/protocol";
import type { Browser, Page } from "playwright-core";
import { newProfile } from "./browser.ts";

/** Waits until an explorer page has read both state and logs. */
export async function untilRead(page: Page): Promise<void> {
  await page.locator("main:has(search):has(section):not(:has([aria-busy=true]))").waitFor();
}

/** Repeats the arithmetic of a finished task with one provider from the page's text alone. Returns its cost in base units. */
export async function recomputeBill(page: Page): Promise<bigint> {
  await untilRead(page);
  const lines = await page.getByRole("region", { name: "Bill" }).locator("dl > div").allInnerTexts();
  const digitsOf = (text = "0"): bigint => BigInt(text.replace(/\D/g, ""));
  const shown = (label: string): bigint =>
    digitsOf(
      lines
        .find((line) => line.startsWith(label))
        ?.split("\n")
        .at(-1),
    );
  const cost = (shown("Billed time") * shown("Hourly rate")) / 3600n + shown("Rounding");
  assert.ok(cost > 0n && shown("Rounding") <= 1n, lines.join("\n"));
  assert.equal(shown("Cost"), cost);
  if (shown("Rounding") > 0n) assert.equal(shown("Meter at end") - shown("Meter at start"), cost);
  assert.equal(shown("To the provider") + shown("Market fee"), cost);
  assert.equal(shown("Locked in total") - shown("Refunded"), cost);
  return cost;
}

export interface PageCalls {
  /** Calls for logs, and for earlier blocks, which date them. */
  history: number;
  /** All other calls, including the app's check of the network. */
  state: number;
}

/** Opens a page in a new profile, and counts its RPC calls until it has read everything once. */
export async function countPageCalls(browser: Browser, url: string, network: Network): Promise<PageCalls> {
  await using context = await newProfile(browser);
  const calls = { history: 0, state: 0 };
  await context.route("**/network.json", (route) => route.fulfill({ json: network }));
  // The app does not poll in a hidden tab. Otherwise the count would depend on this machine's speed.
  await context.addInitScript('Object.defineProperty(document, "visibilityState", { value: "hidden" })');
  context.on("request", (request) => {
    if (request.method() !== "POST") return;
    for (const { method, params } of [request.postDataJSON()].flat()) {
      const isEarlierBlock =
        method === "eth_getBlockByNumber" && Number(params[0]) > network.deployment.deploymentBlock;
      calls[method === "eth_getLogs" || isEarlierBlock ? "history" : "state"]++;
    }
  });
  const page = await context.newPage();
  await page.goto(url);
  await untilRead(page);
  assert.deepEqual(await page.locator("main [role=alert]").allInnerTexts(), []);
  return { ...calls };
}

/** The app shows a result that arrives late, and lets its provider delete nothing that the user lacks. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import type { Page } from "playwright-core";
import { HOLD } from "../../../../test/kit/tasks.ts";
import type { AppMarket } from "../../app-market.ts";
import { looksRight } from "../../browser.ts";
import { button, download, endOfRun, orderRun, untilRunning } from "../../task-path.ts";

const SCRIPT = `${HOLD}; echo report > /output/report; echo final weights > "$CHECKPOINT_DIR/model"`;

export function testLateResult({ url, visitorWithCommand }: AppMarket): void {
  it("the app shows a run as done when its provider answers again after the end", async (t) => {
    await using visitor = await visitorWithCommand();
    const { page, context: profile, consumer } = visitor;
    // The page reaches the chain over HTTP, and providers over WebSockets.
    let isCut = false;
    const sockets: { close(): Promise<void> }[] = [];
    await profile.addInitScript("delete window.RTCPeerConnection");
    await profile.routeWebSocket(/./, (socket) =>
      isCut ? socket.close() : void sockets.push(socket, socket.connectToServer()),
    );
    const headline = (name: string) => page.getByRole("heading", { name, exact: true }).waitFor();
    const endWhileCutOff = async (name: string): Promise<void> => {
      await orderRun(page, url, { name, script: SCRIPT });
      await untilRunning(page);
      isCut = true;
      await Promise.all(sockets.splice(0).map((socket) => socket.close()));
      await consumer.user.release(name);
      assert.equal(await endOfRun(page), "No result");
    };

    await t.test("in a page that stays open", async () => {
      await endWhileCutOff("open");
      isCut = false;
      await headline("Succeeded");
    });

    await t.test("after a reload, also in the list of runs", async () => {
      await endWhileCutOff("reloaded");
      const address = page.url();
      await page.goto("about:blank");
      isCut = false;
      await page.goto(address);
      await headline("Succeeded");
      await page.getByText(/Signature checked/).waitFor();
      assert.equal(await button(page, "Fix and run again").count(), 0);
      await page.goto(`${url}/runs`);
      await page.getByRole("article").filter({ hasText: "reloaded" }).getByText("Succeeded").waitFor();
      assert.doesNotMatch(await page.getByRole("main").innerText(), /No result/);
      await page.goto(address);
    });

    await t.test(
      "and its download has the final checkpoint, which the provider keeps until then",
      async () => {
        await page.getByText(/^The result includes the final checkpoint/).waitFor();
        await looksRight(page, "final-checkpoint");
        assert.equal(await daysKept(page), 30);
        const archive = await download(page, /^Download the result/);
        assert.match(readFileSync(archive, "latin1"), /output\/report.*checkpoint\/model.*final weights/s);
        await page.getByText(/^The provider deletes the files on .*M\.$/).waitFor();
        assert.equal(await daysKept(page), 1);
      },
    );

    await t.test("a success can be resumed only if it has a checkpoint", async () => {
      await button(page, "Resume").waitFor();
      await orderRun(page, url, { name: "plain", script: "echo report > /output/report" });
      assert.equal(await endOfRun(page), "Succeeded");
      await button(page, /^Download the result/).waitFor();
      assert.equal(await button(page, "Resume").count(), 0);
    });
  });
}

async function daysKept(page: Page): Promise<number> {
  const words = await page.getByText(/^The provider deletes the files on/).innerText();
  const until = Date.parse(/ on (.*?M)/.exec(words)?.[1]?.replace(/\s/g, " ") ?? "");
  return Math.round((until - Date.now()) / 86_400_000);
}

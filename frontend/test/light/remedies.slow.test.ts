/** The app and the command give the same cause for a failure, and the app's button makes the change of the command's flag. */

import assert from "node:assert/strict";
import { it } from "node:test";
import { stripVTControlCharacters } from "node:util";
import { bytesToHex } from "viem";
import { TestMarket } from "../../../test/kit/market.ts";
import { launchHeadlessShell, looksRight, newProfile, signedIn } from "../browser.ts";
import { serveDapp } from "../dapp-server.ts";
import { taskOf } from "../form-page.ts";
import { button, endOfRun, orderRun } from "../task-path.ts";

const failingWith = (error: string): string => `echo reading the data; echo "${error}"; false`;

it("a failed run", async (t) => {
  await using stack = new AsyncDisposableStack();
  const market = stack.use(await TestMarket.open({ mode: "light", providers: 1 }));
  const { network } = market.record;
  const { url } = stack.adopt(await serveDapp(network), (app) => app.stop());
  const browser = stack.use(await launchHeadlessShell());
  const { user, session } = await market.consumer();
  const profile = await newProfile(browser, signedIn(url, network, bytesToHex(session.key.reveal())));
  const page = await profile.newPage();

  /** Fails in the app and in the command, and returns what the command has printed. */
  async function failInBoth(name: string, script: string): Promise<string> {
    await orderRun(page, url, { name, script });
    assert.equal(await endOfRun(page), "Failed");
    const typed = user.startOnTerminal("run", user.task(`${name}-typed`, script), "--yes");
    return stripVTControlCharacters(await typed.output(1)).replaceAll("\r", "");
  }

  await t.test("offers a button where the command offers a flag", async () => {
    const printed = await failInBoth("module", failingWith("ModuleNotFoundError: No module named 'cv2'"));
    assert.match(printed, /^cause +Python lacks cv2\.$.*--with opencv-python-headless$/ms);
    await page.getByText("Python lacks cv2.", { exact: true }).waitFor();
    await looksRight(page, "remedy-button");
    await button(page, "Install opencv-python-headless").click();
    await page.waitForURL(`${url}/submit`);
    assert.equal((await taskOf(page)).setup, "pip install opencv-python-headless");
  });

  await t.test("names a step that only the user can take, without the command's flags", async () => {
    const printed = await failInBoth("unknown", failingWith("ModuleNotFoundError: No module named 'labkit'"));
    assert.match(printed, /^cause +Python lacks labkit\.$.*`--with\s+PACKAGE`/ms);
    await page.getByText(/^Python lacks labkit\. Name the package that provides it, .* setup\.$/).waitFor();
    await looksRight(page, "remedy-step");
  });
});

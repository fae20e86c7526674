import assert from "node:assert/strict";
import { join } from "node:path";
import { bytesToHex } from "viem";
import type { SpendingKey } from "../../packages/client/src/model/keys.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { approveTask } from "../../test/kit/consent.ts";
import { User } from "../../test/kit/user.ts";
import { launchHeadlessShell, newProfile, signedIn } from "./browser.ts";
import { serveDapp } from "./dapp-server.ts";
import { startLocalMarket } from "./local-market.ts";

/** Starts a chain without nodes, the app, and a browser. */
export async function openHistoryMarket(stack: AsyncDisposableStack) {
  const market = stack.adopt(await startLocalMarket(), (one) => one.stop());
  const { url } = stack.adopt(await serveDapp(market.network), (one) => one.stop());
  const browser = stack.adopt(await launchHeadlessShell(), (one) => one.close());

  /** Opens a browser that has nothing but the key. At its end, no page may have thrown. */
  async function browserWith(key: SpendingKey) {
    const context = await newProfile(browser, {
      viewport: { width: 1280, height: 800 },
      ...signedIn(url, market.network, bytesToHex(key.reveal())),
    });
    const errors: string[] = [];
    context.on("weberror", (thrown) => errors.push(thrown.error().stack ?? ""));
    return {
      context,
      page: await context.newPage(),
      [Symbol.asyncDispose]: async () => {
        await context.close();
        assert.deepEqual(errors, []);
      },
    };
  }

  /** Returns a function that runs a small task with the command, on a machine of its own. */
  function commandWith(
    key: SpendingKey,
    { resources, ...task }: { resources?: object; [field: string]: unknown },
  ) {
    const small = { memory: "64Mi", storage: "64Mi", duration: "30m", ...resources };
    const file = { template: "batch", ...task, resources: small };
    const folder = scratchFolder({
      "network.json": JSON.stringify(market.network),
      "task.yaml": JSON.stringify(file),
    });
    approveTask(folder, join(folder, "task.yaml"), file);
    const env = {
      DEKUPER_KEY: bytesToHex(key.reveal()),
      DOOR_PASSWORD: "open sesame",
    };
    let runs = 0;
    return (...flags: string[]) =>
      new User({ stateDir: folder, env }).json<{ id: string }>(
        "run",
        join(folder, "task.yaml"),
        "--to",
        `${runs++}`,
        ...flags,
      );
  }
  return { market, url, browserWith, commandWith };
}

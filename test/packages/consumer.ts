/** What a consumer does with the command, however it was installed. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { signalProcess } from "@dekuper/protocol/host";
import { identify } from "../../cli/src/base/processes.ts";
import { startLocalMarket } from "../../frontend/test/local-market.ts";
import { startSimulatedNode } from "../../frontend/test/simulated-node.ts";
import type { Program } from "../kit/program.ts";
import { smallTask } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import type { BareUser } from "./user.ts";

/** Starts `dekuper` with these arguments. */
export type Dekuper = (...args: string[]) => Program;

const taskFile = (...task: Parameters<typeof smallTask>) => JSON.stringify(smallTask(...task));

/** Starts a chain and a trusted provider, as the user's local market. Returns the function that stops them. */
export async function startMarketOf(user: BareUser): Promise<() => Promise<void>> {
  const market = await startLocalMarket();
  const provider = await startSimulatedNode(market, { name: "Test GPUs" });
  const burnerKey = await market.newAccount(100_000_000n);
  const network = { ...market.network, burnerKey, providers: [provider.address] };
  user.write({ ".local/state/dekuper/network.json": JSON.stringify(network) });
  return async () => {
    await provider.stop();
    await market.stop();
  };
}

/** Deposits, plans, runs and fetches. The data is large enough for the threads that seal and download. */
export async function planRunAndFetch(user: BareUser, dekuper: Dekuper): Promise<void> {
  const say = (...args: string[]) => dekuper(...args).output();
  const data = randomBytes(10 * 2 ** 20);
  const task = taskFile("copy", "cp data /output/data && echo copied", { inputs: ["data"] });
  user.write({ "copy/data": data, "copy/task.yaml": task });
  const file = join(user.home, "copy", "task.yaml");
  await say("account", "deposit", "20", "--yes");
  assert.equal(JSON.parse(await say("plan", file, "--json")).provider, "Test GPUs");
  assert.match(await say("run", file, "--yes", "--to", join(user.home, "first")), /^copied$/m);
  await say("fetch", "copy", "--to", join(user.home, "second"));
  for (const folder of ["first", "second"])
    assert.ok(readFileSync(join(user.home, folder, "output", "data")).equals(data), folder);
}

/** Leaves a run to the background process, looks at it in every way, and stops it. Needs a deposit. */
export async function followInTheBackground(t: TestContext, user: BareUser, dekuper: Dekuper): Promise<void> {
  const say = (...args: string[]) => dekuper(...args).output();
  user.write({ "long/task.yaml": taskFile("long", "echo begun | tee /output/words; sleep 600") });
  const result = join(user.home, "long", "result");
  const file = join(user.home, "long", "task.yaml");
  const { pid } = JSON.parse(await say("run", file, "--yes", "--detach", "--to", result, "--json"));
  const isFollowed = () => identify(pid) !== undefined;
  t.after(() => isFollowed() && process.kill(pid, "SIGKILL"));

  assert.match(await say("list"), /long/);
  assert.match(await say("show", "long"), /Test GPUs/);
  assert.match(await say("stats", "long"), /worker/i);
  assert.equal(await say("shell", "long", "--", "echo", "inside"), "inside\n");
  assert.equal(await readThroughForward(dekuper, "a page"), "a page");
  await say("stop", "long", "--yes");
  assert.match(await say("logs", "long"), /^begun$/m);
  await until("the background process has ended", () => !isFollowed());
  assert.equal(readFileSync(join(result, "output", "words"), "utf8"), "begun\n");
}

/** Serves a page as the task would, and reads it through `dekuper forward`. */
async function readThroughForward(dekuper: Dekuper, page: string): Promise<string> {
  await using server = createServer((_, answer) => answer.end(page)).listen(0, "127.0.0.1");
  await once(server, "listening");
  const forward = dekuper("forward", "long", `0:${(server.address() as AddressInfo).port}`);
  try {
    const url = await forward.untilFound("an address", () => /^(.+)\n/.exec(forward.stdout())?.[1]);
    return await (await fetch(url)).text();
  } finally {
    // Ctrl-C reaches the whole group. The shell of `npm run` would not pass it on.
    if (forward.child.pid !== undefined) signalProcess(-forward.child.pid, "SIGINT");
    await forward.ended;
  }
}

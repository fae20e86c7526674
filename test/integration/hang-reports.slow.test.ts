/** Where a hang is reported, and how it ends, also with several providers. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { after, describe, it } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { TestMarket } from "../kit/market.ts";
import type { TaskFields } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import type { User } from "../kit/user.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ mode: "light", providers: 2, images: ["busybox", "torch"] });
after(() => network[Symbol.asyncDispose]());

const SCRIPT = `import os, pathlib, threading, time
rank, attempt = int(os.environ["NODE_RANK"]), int(os.environ["ATTEMPT"])
def load():
    threading.Event().wait()
def validate():
    for _ in range(9999): time.sleep(0.5)
for step in range(1, 15):
    if rank == 0: print(f"attempt {attempt} step {step}/99 loss 0.5")
    if step == 2 and "SAVES" in os.environ: pathlib.Path(os.environ["CHECKPOINT_DIR"], f"last-{rank}").write_text(str(attempt))
    time.sleep(1)
if rank == 1: validate() if "VALIDATES" in os.environ else load()
threading.Event().wait()
`;
const PLACES = "Rank 0 is at train.py:12, in <module>. Rank 1 is at train.py:4, in load.";

function taskOf(user: User, fields: TaskFields): string {
  user.write({ "train.py": SCRIPT });
  return user.task("train", "python3 -u train.py", { template: "pytorch", inputs: ["train.py"], ...fields });
}

interface Shown {
  readonly phase: string;
  readonly end: { readonly kind: string } | null;
  readonly warnings: readonly { readonly kind: string; readonly message: string }[];
}

describe("a run that hangs", { concurrency: true }, () => {
  it("is shown everywhere, with the ranks of all providers, and keeps running if its task says so", async (t) => {
    const events: { event: string; alert?: { kind: string } }[] = [];
    const webhook = createServer(async (request, response) => {
      events.push((await json(request)) as (typeof events)[number]);
      response.end();
    }).listen(0, "127.0.0.1");
    await once(webhook, "listening");
    t.after(() => webhook.close());
    const { user } = await network.consumer();
    const notify = `http://127.0.0.1:${(webhook.address() as AddressInfo).port}/`;
    await user.run("run", taskOf(user, { workers: 2, providers: 2, hang: "report", notify }), "--detach");
    await user.untilLogged("train", /dekuper: No step for/);
    for (const command of [["status"], ["show", "train"]]) {
      const said = await user.start(...command).said();
      assert.ok(said.includes(PLACES), said);
    }
    await until("the webhook is told", async () => events.length > 0);
    assert.deepEqual([events[0]?.event, events[0]?.alert?.kind], ["alert", "stuck"]);
    const stacks = await user.run("stacks", "train");
    t.diagnostic(stacks + (await user.startOnTerminal("status").output()));
    assert.match(
      stacks,
      /^Rank 0 at train.py:12, [\s\S]*^Rank 1 at train.py:4, in load\n.*train.py:11, in <module>\n/m,
    );
    const python = "import dekuper; print(dekuper.find('train').stacks()[1]['stacks'][0]['place'])";
    assert.equal(await user.python(python).output(), "train.py:4, in load\n");
    assert.equal((await user.json<Shown>("show", "train")).phase, "running");
    await user.run("stop", "train", "--now");
  });

  it("restarts at both providers, and stops with its stacks when it hangs at the same step again", async (t) => {
    const { user } = await network.consumer();
    const run = user.start(
      "run",
      taskOf(user, { workers: 2, providers: 2, env: { SAVES: "1" } }),
      "--hang",
      "1m",
      "--yes",
    );
    await run.ended;
    t.diagnostic(run.tail());
    assert.match(run.stdout(), /restarts from its snapshot[\s\S]*attempt 2 step 14[\s\S]*saves and stops/);
    const { end, warnings } = await user.json<Shown>("show", "train");
    assert.equal(end?.kind, "stuck");
    assert.ok(
      warnings.find(({ kind }) => kind === "stuck")?.message.includes(PLACES),
      JSON.stringify(warnings),
    );
  });

  it("is not called stuck while a rank at another provider validates", async () => {
    const { user } = await network.consumer();
    await user.run(
      "run",
      taskOf(user, { workers: 2, providers: 2, hang: "1m", env: { VALIDATES: "1" } }),
      "--detach",
    );
    await user.untilLogged("train", /step 14/);
    // A program that is no Python starts later, so its overdue step shows that the time for an alarm has passed.
    const loop = 'for n in $(seq 20); do echo "step $n/99 loss 0.5"; sleep 1; done; sleep 9999';
    await user.run("run", user.task("loop", loop, { hang: "1m" }), "--detach");
    await user.untilLogged("loop", /dekuper: No step for .* It may still be working/);
    const [train, other] = [await user.json<Shown>("show", "train"), await user.json<Shown>("show", "loop")];
    assert.deepEqual([train.phase, train.warnings], ["running", []]);
    assert.deepEqual([other.phase, other.warnings.map(({ kind }) => kind)], ["running", ["step-overdue"]]);
    await user.run("stop", "train", "loop", "--now");
  });
});

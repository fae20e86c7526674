/** Breaks runs in ordinary ways, and pastes their `next:` lines into a shell. */

import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { connect } from "@dekuper/client/node";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

reuseCommandProcesses();

const network = await TestMarket.open({ mode: "light", providers: 1, images: ["busybox", "torch"] });
after(() => network[Symbol.asyncDispose]());

const RUN = "dekuper run --wait --cpu 1 --memory 256Mi --storage 256Mi";

/** Runs shell lines in a new repository, and returns what they printed after their last `next:`. */
async function nextAfter(lines: string) {
  const { user } = await network.consumer();
  const shell = user.shell(
    `git init -q; echo data > .gitignore; mkdir data; echo cured > data/rows\n${lines}`,
  );
  await shell.ended;
  const [, next = assert.fail(shell.stdout() + shell.stderr())] = /.*^next:(.*)/ms.exec(shell.stdout()) ?? [];
  return { user, next };
}

describe("next:", { concurrency: 2 }, () => {
  for (const [cause, lines] of Object.entries({
    "a file that git ignores": `${RUN} -- sh -c 'cat $(echo da)ta/rows'`,
    "a file of an earlier run": `${RUN} --name first -- sh -c 'echo cured > model.txt'; ${RUN} -- cat model.txt`,
    "a missing folder for the output": `${RUN} -- sh -c 'echo cured > out/a && cat out/a'`,
    "a script that is not executable": `echo 'echo cured' > tool; ${RUN} -- sh -c 'true && ./tool'`,
    "the time limit": `${RUN} --duration 5s -- sh -c 'sleep 20; echo cured'`,
  }))
    it(`cures ${cause}`, async () => {
      const { user, next } = await nextAfter(lines);
      assert.match(await user.shell(next).output(), /^cured$/m);
    });

  it("leads to a shell on the failed run's machine if no remedy is known", async () => {
    const { user, next } = await nextAfter(`${RUN} -- sh -c 'echo clue > left; exit 3'`);
    const [, run, shell] = next.split("\n");
    assert.match(await user.shell(`${run} || ${shell} -- cat left; dekuper stop`).output(), /^clue$/m);
  });

  it("resumes a stopped run from another folder, with its variables and its extension", async () => {
    const script = "[ -e saved ] && exec echo $WORD; touch saved; echo begun; sleep 600 & wait";
    const { user, next } = await nextAfter(
      `${RUN} --name long --env WORD='cu red' --detach -- sh -c '${script}'
      until dekuper logs long | grep begun; do sleep 1; done
      dekuper extend long 30m; cd /; dekuper stop long`,
    );
    assert.match(next, /--duration 1h30m/);
    assert.match(await user.shell(`cd /\n${next}`).output(), /^cu red$/m);
  });
});

it("a refused host travels from the pod to the advice, with or without a download of the result", async (t) => {
  const { user, session } = await network.consumer();
  // The request prints nothing, so only the pod's own observation can name the host.
  const script = "wget -q http://unlisted.invalid/data >/dev/null 2>&1";
  const run = user.start(
    "run",
    user.task("closed", script, { network: ["wandb"] }),
    "--yes",
    "--wait",
    "--json",
  );
  await run.ended;
  const { incidents, advice } = JSON.parse(run.stdout());
  assert.deepEqual(incidents, [
    { kind: "host-refused", rank: 0, count: 1, reason: "unlisted", host: "unlisted.invalid", port: 80 },
    { kind: "failure", rank: 0, count: 1, stage: "command" },
  ]);
  assert.equal(advice.setting.value, "unlisted.invalid");

  const { market, dekuper } = session;
  const elsewhere = await connect({
    network: market.network,
    key: dekuper.account.access().key,
    stateFolder: scratchFolder(),
  });
  t.after(() => elsewhere.close());
  assert.partialDeepStrictEqual(await (await elsewhere.attach("closed")).advice(), {
    kind: "host",
    host: "unlisted.invalid",
  });
});

it("a success has its checkpoint in its result folder alone, and warns of nothing", async () => {
  const { user, session } = await network.consumer();
  const file = user.task("saver", `echo weights > $CHECKPOINT_DIR/last; dekuper-commit; ${HOLD}`);
  const run = user.start("run", file, "--yes", "--wait");
  await until("the checkpoint is on this machine", async () =>
    (await session.dekuper.copies.list()).some(({ hasCheckpoint }) => hasCheckpoint),
  );
  await user.release("saver");
  await run.ended;
  assert.match(run.stdout(), /^folder .*\(1 file in checkpoint\/\)/m);
  assert.ok(!(await session.dekuper.copies.list()).some(({ hasCheckpoint }) => hasCheckpoint));
  const next = user.start("run", user.task("other", "true"), "--yes", "--wait");
  await next.ended;
  assert.doesNotMatch(
    run.stdout() + run.stderr() + next.stdout() + next.stderr(),
    /warning:|deletes the checkpoint/,
  );
});

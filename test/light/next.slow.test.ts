/** Breaks runs in ordinary ways, and pastes their `next:` lines into a shell. */
import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { TestMarket } from "../kit/market.ts";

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
    "a file that git ignores": `${RUN} -- sh -c 'cat "da"ta/rows'`,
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

/** What a resumed run finds: the previous save after a damaged one, and nothing that the task excludes. */

import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";
import type { User } from "../kit/user.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ mode: "light", providers: 1 });
after(() => network[Symbol.asyncDispose]());

/** Runs a command that fails, and returns what it printed with the arguments of the command that it suggests. */
async function failing(user: User, ...args: string[]): Promise<{ text: string; next: string[] }> {
  const program = user.start(...args, "--yes", "--wait");
  await program.ended;
  const text = program.stderr() + program.stdout();
  return { text, next: nextArgumentsIn(text) };
}

const nextArgumentsIn = (text: string): string[] =>
  /^next:\s+dekuper (.*)/m.exec(text)?.[1]?.split(" ") ?? assert.fail(text);

describe("a resume", { concurrency: true }, () => {
  it("that fails on half of a numbered save leads to the save before, and from there to a fresh start", async () => {
    const { user } = await network.consumer();
    const file = user.task(
      "numbered",
      `cd /input; [ -d out ] && { echo found $(ls out); date >>args.txt; exit 1; }
      mkdir -p out/step-1 out/step-2; for file in 1/model 1/state 2/model; do echo x >out/step-$file; done`,
    );
    await user.run("run", file, "--wait");
    const second = await failing(user, "run", file, "--resume");
    assert.match(second.text, /out\/step-2\s+looks\s+incomplete/);
    assert.match(second.text, /^found step-1 step-2$/m);
    assert.deepEqual(nextArgumentsIn(await user.run("show", "numbered")), second.next);
    const third = await failing(user, ...second.next);
    assert.match(third.text, /^found step-1$/m);
    assert.deepEqual(third.next, ["run", file, "--wait"]);
  });

  it("that fails on an overwritten file of the working folder leads to the snapshot with the save before", async () => {
    const { user } = await network.consumer();
    const file = user.task(
      "overwritten",
      `cd /input; [ -e last.pt ] && { echo found $(head -n 1 last.pt); grep -q good last.pt; exit; }
      exec 3>>train.log
      for save in good damaged; do
        yes $save | head -c 2000000 >last.pt
        for line in $(seq 999); do [ -e /var/tmp/$save ] && break; echo $save $line >&3; echo waiting; sleep 1; done
      done`,
    );
    const first = user.start("run", file, "--yes", "--wait", "--to", "got");
    for (const save of ["good", "damaged"]) {
      await until(
        `a late snapshot of the ${save} save`,
        () => user.has("got/output/train.log") && user.read("got/output/train.log").includes(`${save} 10\n`),
      );
      await user.start("shell", "overwritten", "--", "touch", `/var/tmp/${save}`).ended;
    }
    await first.output();
    const second = await failing(user, "run", file, "--resume");
    assert.match(second.text, /^found damaged$/m);
    assert.ok(second.next.includes("--previous"), second.text);
    assert.match(await user.run("run", file, "--wait", "--previous"), /^found good$/m);
  });

  it("finds none of the files that the task or a flag excludes, and neither does the result", async () => {
    const { user } = await network.consumer();
    const file = user.task(
      "excluding",
      `for folder in /input /output ~ /tmp; do
        cd $folder; echo found $(ls a/* b/* 2>/dev/null)
        mkdir -p a b; for file in a/x a/x.tmp b/y; do echo 1 >$file; done
      done`,
      { output: { exclude: ["/input/a", "/output/a/", "~/b", "/tmp"] } },
    );
    await user.run("run", file, "--wait", "--exclude-output", "*.tmp", "--to", "got");
    const files = await user.shell("cd got; find output private -type f | sort | xargs").output();
    assert.equal(files, "output/b/y private/home/a/x\n");
    assert.match(
      await user.run("run", file, "--wait", "--resume"),
      /^found b\/y\nfound b\/y\nfound a\/x\nfound$/m,
    );
  });
});

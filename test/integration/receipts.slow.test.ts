/** Receipts of the real daemon and agent, checked by somebody who has only the network file. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { parseUnits } from "viem";
import type { Verdict } from "../../packages/client/src/data/receipt/verdict.ts";
import type { Verification } from "../../packages/client/src/data/receipt/verify.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { followGuide } from "../end-to-end/guides.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { User } from "../kit/user.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ mode: "light", providers: 2 });
after(() => network[Symbol.asyncDispose]());

function reviewerOf({ stateDir, project }: User): User {
  const file = { ...JSON.parse(readFileSync(join(stateDir, "network.json"), "utf8")), burnerKey: undefined };
  return new User({ stateDir: scratchFolder({ "network.json": JSON.stringify(file) }), project });
}

const verify = (user: User, ...args: string[]) =>
  reviewerOf(user).json<Verification & Verdict>("verify", ...args);
const pathsOf = ({ verified }: Verification): string[] =>
  verified.map(({ path }) => path.replace("output/", ""));

describe("dekuper verify", { concurrency: 2 }, () => {
  it("does what its guide says", async () => {
    const { user } = await network.consumer();
    await followGuide("guides/verify-a-result.md", user.project, user.env as Record<string, string>);
    assert.doesNotMatch(user.read("model.receipt.json"), /metrics/);
    const failed = reviewerOf(user).start("verify", "result");
    await failed.ended;
    assert.equal(failed.child.exitCode, 1);
    assert.match(failed.stdout(), /^output\/model\.pt was changed: its content differs\.$/m);
    await assert.rejects(user.run("verify", "nowhere"), /does not exist/);
    await assert.rejects(
      user.run("verify", "model.pt", "--receipt", "result", "--extract", "model.pt"),
      /exists already/,
    );
  });

  it("covers the workers of two providers, but no input, log or private file", async () => {
    const { user } = await network.consumer();
    user.write({ "hidden-input": "x" });
    const script = `echo hidden-line; echo x > ~/hidden-token; echo $NODE_RANK > rank; [ $NODE_RANK = 3 ] || exit 0
cd /output; head -c 9000000 /dev/urandom > large; ln -s large latest; echo mine > receipt.json`;
    const { receiptPath } = await user.json(
      "run",
      user.task("wide", script, { providers: 2, workers: 4, inputs: ["hidden-input"] }),
      "--to",
      "got",
    );
    assert.ok(user.has("got/private/home/hidden-token"));
    assert.doesNotMatch(user.read(receiptPath as string), /hidden/);
    const found = await verify(user, "got", "--strict");
    const last = ["large", "latest", "rank", "receipt.json"].map((name) => `worker-3/${name}`);
    assert.deepEqual(pathsOf(found), ["rank", "worker-1/rank", "worker-2/rank", ...last]);
    assert.equal(new Set(found.results.map(({ node }) => node)).size, 2);
  });

  it("covers the files from before a move, and names both providers", async () => {
    const { user } = await network.consumer();
    const script = `if [ -e before ]; then echo 2 > after; else echo 1 > before; echo begun; ${HOLD}; fi`;
    await using run = user.start("run", user.task("mover", script), "--to", "got", "--yes");
    await run.until(/^begun$/m);
    await user.run("move", "mover");
    await run.output();
    const found = await verify(user, "got", "--strict");
    assert.deepEqual(pathsOf(found), ["after", "before"]);
    const { taskId, payer, node, paid } = found.results[0] ?? assert.fail();
    const [, printed = ""] = /^paid +(\S+)/m.exec(await user.run("verify", "got")) ?? [];
    assert.equal(parseUnits(printed, 6), BigInt(paid));
    assert.ok((await verify(user, "got", "--task", taskId, "--payer", payer)).isVerified);
    await assert.rejects(
      user.run("verify", "got", "--task", `${found.earlierLeases[0]?.taskId}`),
      /another task/,
    );
    await assert.rejects(user.run("verify", "got", "--task", taskId.slice(0, 10)), /the whole id/);
    await assert.rejects(user.run("verify", "got", "--payer", node), /The payer is/);
    assert.equal(new Set([...found.results, ...found.earlierLeases].map(({ node }) => node)).size, 2);
  });

  it("records each result of a kept machine once it is released, also one that has an earlier result as its input", async () => {
    const { user } = await network.consumer();
    user.write({ data: "1" }); // A machine is reused only if both runs have inputs, or neither.
    await user.run(
      "run",
      user.task("kept", "cp data one", { keep: "5m", inputs: ["data"] }),
      "--to",
      "first",
    );
    const again = user.task("kept", "cp -r first /output/copy", { keep: "5m", inputs: ["first"] });
    assert.equal((await user.json("run", again, "--to", "second")).round, 2);
    const [outer, inner] = [await verify(user, "second"), await verify(user, "second/output/copy")];
    assert.ok(pathsOf(outer).includes("copy/receipt.json"));
    assert.deepEqual([outer.results[0]?.record, outer.unsigned, pathsOf(inner)], ["pending", [], ["one"]]);
    await user.run("stop", "kept");
    await until("the release", async () => (await verify(user, "second")).results[0]?.record === "recorded");
    assert.equal((await verify(user, "first")).results[0]?.record, "recorded");
  });
});

/** A run changes its provider by `dekuper move`. */

import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { it } from "node:test";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import type { TestMarket } from "../kit/market.ts";
import { assertNoStepLost, counter } from "./counter.ts";

export function testMove(network: TestMarket, ...providers: LocalProvider[]): void {
  it("a run moves with its checkpoint, its files and the inputs of its start, loses no step, and ends the old lease last", async () => {
    const only = providers.map(({ operator }) => operator.address);
    await using run = await FollowedRun.start(network, {
      task: counter("mover", { only, inputs: ["code"] }, { before: "cat code" }),
      files: { code: "as it was sent\n" },
    });
    await run.line(/^step 5$/);
    const [old, at] = [await run.provider(), run.lines.length];
    const other = providers.find(({ name }) => name !== old.name)?.name ?? "";
    await writeFile(run.user.path("code"), "edited since\n");
    assert.equal((await run.ask("move", ["--to", other])).provider, other);
    await run.line(/^as it was sent$/, at);
    await run.line(/^began after [1-9]/, at);
    await run.line(/^step /);
    const made = await assertNoStepLost(run);
    assert.deepEqual(run.lines.flatMap(({ text }) => /^step (\d+)/.exec(text)?.[1] ?? []).map(Number), made);
    assert.match(run.command.stderr(), /has moved from \w+ to \w+, with its checkpoint and files/);
    assert.match(run.command.stdout(), new RegExp(`paid .* to ${old.name} and ${other}`));
    const logs = await Promise.all(
      ["earlier-logs/1/worker-0", "log"].map((path) => readFile(run.user.path("got", path), "utf8")),
    );
    assert.deepEqual(
      logs
        .join("")
        .match(/(?<=^step )\d+/gm)
        ?.map(Number),
      made,
    );
    assert.deepEqual((await run.ask("logs")).logs, [{ worker: 0, log: logs.join("") }]);

    const { market, links } = run.consumer.session;
    const { taskId } = await run.record();
    assert.equal((await market.run(taskId)).state, "completed");
    const left = await links.ask(old.operator.address, "status", { taskId, index: 0 });
    assert.deepEqual([left.result?.statement.outcome, left.ended], ["Stopped", { reason: "moved" }]);
    const { hasSteps, seconds } = await run.goodput();
    assert.ok(hasSteps && seconds.steps > 0 && seconds.moving > 0, JSON.stringify(seconds));
    assert.deepEqual([seconds.repeated, seconds.restarts, seconds.silent], [0, 0, 0]);
  });
}

/** A run changes its provider by `dekuper move`. */

import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { it } from "node:test";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import type { TestMarket } from "../kit/market.ts";

const SAVE = "echo $n > $CHECKPOINT_DIR/n.new; mv $CHECKPOINT_DIR/n.new $CHECKPOINT_DIR/n";

/** Counts until /tmp/end exists. It saves on SIGTERM and then exits with 0; with `savesAlways`, after each step too. */
export function counter(name: string, more: object = {}, { savesAlways = false, before = "" } = {}) {
  const command = `${before}
n=$(cat $CHECKPOINT_DIR/n 2>/dev/null || echo 0); echo "began after $n"
trap 'told=1' TERM
while [ ! -e /tmp/end ] && [ -z "$told" ]; do
  n=$((n+1)); echo "step $n"; echo $n >> /output/made; ${savesAlways ? `(trap '' TERM; ${SAVE}) || true;` : ""} sleep 0.5 || true
done
${SAVE}`;
  const resources = { cpu: 1, memory: "128Mi", storage: "256Mi", duration: "50m" };
  return { name, template: "batch", command, resources, ...more };
}

/** Lets a counter end, and checks that it made each step exactly once. */
export async function assertNoStepLost(run: FollowedRun) {
  await run.consumer.exec(await run.record(), ["touch", "/tmp/end"]);
  await run.command.output();
  const made = run.user.read("got/output/made").trim().split("\n").map(Number);
  assert.deepEqual(
    made,
    made.map((_, at) => at + 1),
  );
  return made;
}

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

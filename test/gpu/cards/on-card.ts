/** Runs the list of programs in real pods, on the stand-in driver and the stand-in runtime. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { indexHostsOf } from "../../../packages/client/src/node/package-index.ts";
import type { User } from "../../kit/user.ts";
import type { StandInCard } from "../driver/cards.ts";
import { type ListOptions, resultsIn, type Variant, writePrograms } from "../programs/list.ts";
import { RUNTIME_FLAGS } from "../runtime/build.ts";

export const INDEX_HOSTS: readonly string[] =
  (await indexHostsOf(process.env)) ?? assert.fail("The tests need pip.");

/** Repeats some programs as on another card that gets the same build of torch. */
export const asOn = (name: string, { capability }: StandInCard, only: RegExp): Variant => ({
  name,
  only,
  env: { STAND_IN_CAPABILITY: `${Math.round(capability * 10)}` },
});

/** Declares a test for each program. The project needs the runtime, and the machine two cards, so that the list's two tasks run side by side. */
export async function testPrograms(
  user: User,
  options: ListOptions & { readonly skips?: readonly string[] } = {},
): Promise<void> {
  const tasks = await writePrograms(user.project, { network: INDEX_HOSTS, ...options });
  const runs = tasks.map((task) => ({
    ...task,
    run: user.start("--yes", "run", task.file, ...RUNTIME_FLAGS),
  }));
  for (const { run, programs } of runs) {
    await run.ended;
    const log = run.stdout() + run.stderr();
    assert.doesNotMatch(log, /its own torch/);
    for (const name of programs)
      await it(name, () => {
        // A program's output comes right before its result.
        const own = log.split(/(?<=^check .*\n)/m).find((part) => resultsIn(part).has(name));
        assert.equal(
          resultsIn(log).get(name),
          options.skips?.includes(name) ? "skipped" : "passed",
          own ?? `It did not run. ${run.tail().slice(-1_500)}`,
        );
      });
  }
}

/** Runs the list of programs in real pods, on the stand-in driver and the stand-in runtime. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { indexHostsOf } from "../../../packages/client/src/node/package-index.ts";
import type { Program } from "../../kit/program.ts";
import { type ListOptions, resultsIn, writePrograms } from "../programs/list.ts";
import { RUNTIME_FLAGS } from "../runtime/build.ts";

interface Member {
  readonly project: string;
  /** Starts `dekuper ARGS` in the project. */
  start(...args: string[]): Program;
}

export const INDEX_HOSTS: readonly string[] =
  (await indexHostsOf(process.env)) ?? assert.fail("The tests need pip.");

/** Compiling for the CPU is slow and the same on every card, so one test of each image is enough. */
export const ONCE_PER_IMAGE = /^compile-cpu$/;

/** Declares a test for each program. The project needs the runtime, and the machine two cards, so that the list's two tasks run side by side. */
export async function testPrograms(
  member: Member,
  options: ListOptions & { readonly skips?: readonly string[] } = {},
): Promise<void> {
  const network = options.wheels ? undefined : INDEX_HOSTS;
  const tasks = await writePrograms(member.project, { network, ...options });
  const runs = tasks.map((task) => ({
    ...task,
    run: member.start("--yes", "run", task.file, ...RUNTIME_FLAGS),
  }));
  for (const { run, programs } of runs) {
    await run.ended;
    const log = run.stdout() + run.stderr();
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

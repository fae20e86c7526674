/** `npm test -- --stress N`: the same suites in other orders, with less processor time, and with forced garbage collection. */
import { createHash } from "node:crypto";
import { Worker } from "node:worker_threads";
import { GO_BUILD } from "./run-suite.ts";
import { type Suite, startsClusters } from "./suite.ts";

const COLLECTING = `--import=${import.meta.resolve("./collect-garbage.mjs")}`;

/** Returns the suites that have tests, once for each seed from `firstSeed` on. */
export function underStress(suites: readonly Suite[], rounds: number, firstSeed: number): Suite[] {
  const tests = suites.filter(({ counts }) => counts !== "command");
  const seeds = Array.from({ length: rounds }, (_, round) => firstSeed + round);
  return seeds.flatMap((seed) =>
    tests
      .map((suite) => stressed(suite, seed))
      .sort((one, other) => rankOf(one).localeCompare(rankOf(other))),
  );
}

const rankOf = ({ name }: Suite): string => createHash("sha256").update(name).digest("hex");

function stressed(suite: Suite, seed: number): Suite {
  const [program, ...args] = suite.command;
  // The tests of a file with a cluster are the steps of one story.
  const order = suite.counts === "node-test" && !startsClusters(suite) ? [`--test-random-seed=${seed}`] : [];
  return {
    ...suite,
    name: `${suite.name}, seed ${seed}`,
    alwaysRuns: true,
    command: [program, ...order, ...args],
    env: {
      ...suite.env,
      NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ""} ${COLLECTING}`,
      ...(suite.counts === "go-test" && {
        GOFLAGS: `${GO_BUILD.GOFLAGS} -shuffle=${seed}`,
        GOGC: "10",
      }),
    },
  };
}

/** Keeps one core busy until this process ends. */
export function startBusyLoop(): void {
  new Worker("for (;;);", { eval: true }).unref();
}

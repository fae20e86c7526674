import type { Parallelism } from "./parallelism.ts";
import { preparationsOf, type Suite, startsClusters } from "./suite.ts";

/** Keeps up to `jobs` suites running, always starting the first that may run. Starts no more once `signal` aborts. */
export async function schedule(
  suites: readonly Suite[],
  { jobs, clusters }: Parallelism,
  run: (suite: Suite) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const waiting = [...suites];
  const running = new Map<Suite, Promise<void>>();
  const mayRun = (suite: Suite): boolean => {
    const unfinished = [...waiting, ...running.keys()];
    if (!startsClusters(suite)) return preparationsOf(suite, unfinished).length === 0;
    // Clusters wait for every preparation: next to a compiler, they would spend much of the processor on idling.
    if (unfinished.some(({ prepares }) => prepares)) return false;
    const others = [...running.keys()].filter(startsClusters);
    const load = [suite, ...others].reduce((sum, { isHeavy }) => sum + (isHeavy ? 2 : 1), 0);
    return others.length === 0 || load <= clusters;
  };
  while (waiting.length > 0 && !signal.aborted) {
    const next = running.size < jobs ? waiting.find(mayRun) : undefined;
    if (next === undefined) {
      await Promise.race(running.values());
      continue;
    }
    waiting.splice(waiting.indexOf(next), 1);
    running.set(
      next,
      run(next).finally(() => running.delete(next)),
    );
  }
  await Promise.all(running.values());
}

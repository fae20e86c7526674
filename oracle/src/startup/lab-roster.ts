import { errorFields } from "../base/log.ts";
import { retryUntilReachable } from "../base/retry.ts";
import { LabRoster } from "../chain/lab-roster.ts";
import type { ChainServices, DaemonContext } from "./components.ts";

const MIN_INTERVAL_MS = 1_000;

/** Follows a lab's endorsements, and the addresses of its nodes. Returns undefined in other markets. */
export async function followLabRoster(
  { config, network: { lab, deployment }, node, health, clock, log, life }: DaemonContext,
  { reader, directory }: Pick<ChainServices, "reader" | "directory">,
): Promise<LabRoster | undefined> {
  if (lab === undefined) return undefined;
  const roster = new LabRoster(reader, deployment, lab.founder);
  health.lacksEndorsement = () => !roster.latest.nodes.includes(node);
  const refresh = async (): Promise<void> => directory.readInFull((await roster.read()).nodes);
  const keepRefreshing = async (): Promise<void> => {
    for (;;) {
      await clock.sleep(Math.max(config.pollInterval, MIN_INTERVAL_MS), life.signal);
      if (life.signal.aborted) return;
      // The node's health already reports a chain that is down.
      await refresh().catch((error: unknown) => log.debug({ error: errorFields(error) }, "roster-not-read"));
    }
  };
  await retryUntilReachable(refresh, log, life);
  life.run(keepRefreshing());
  return roster;
}

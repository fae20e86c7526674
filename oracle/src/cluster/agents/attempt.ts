import { setTimeout as sleep } from "node:timers/promises";
import {
  cacheBytesOf,
  DekuperError,
  graceOf,
  type LeaseRef,
  ranksOfSite,
  saveLimitOf,
} from "@dekuper/protocol";
import type { ChunkStorage, StartAttemptRequest } from "../driver.ts";
import { hostPrefixOf } from "../objects/names.ts";
import { diskFullGraceMiB } from "../objects/resources.ts";
import type { AgentConnection } from "./agent-link.ts";
import type { AgentState } from "./agent-state.ts";
import { AGENT_PATH, environmentOf, REMOTE_WORKER_ADDRESS } from "./environment.ts";
import { unpackTreesInPods } from "./trees.ts";

/** A worker with a connected agent. */
export interface ReadyWorker {
  readonly rank: number;
  /** Its pod's IP address. */
  readonly address: string;
  readonly link: AgentConnection;
  readonly state: AgentState;
}

/** How long a command may take to exit after SIGKILL. */
const KILL_TIMEOUT_SECONDS = 15;
const EXIT_POLL_INTERVAL_MS = 50;
/** How long an agent may take to report a command that it has started. */
const START_REPORT_TIMEOUT_MS = 15_000;
const START_POLL_INTERVAL_MS = 5;

/**
 * Starts an attempt on these workers, except on those where it has started already. First the commands of the
 * previous attempt end, then all workers get their files, and only then do the commands start.
 */
export async function startAttempt(
  { taskId, index }: LeaseRef,
  workers: readonly ReadyWorker[],
  order: StartAttemptRequest & { readonly processes: number; readonly authority?: string | undefined },
  parts: ChunkStorage,
  signal: AbortSignal,
): Promise<void> {
  const { attempt, spec, seed, inputs, trees: others, checkpoint, runSeconds, processes, site = 0 } = order;
  const rest = workers.filter(({ state }) => state.attempt < attempt);
  await Promise.all(rest.map(({ link }) => endCommand(link, graceOf(spec), signal)));
  const { volumes = [], round: { number: round, firstAttempt = 1, setup } = {} } = order;
  // With fewer workers than before, the remaining ones take over the checkpoint trees of the missing ones. Whenever the number
  // of workers has changed, any worker may need any shard.
  const owners = order.savedBy?.map((place) => place % workers.length);
  const ownShards = spec.ownShards === true && order.savedBy?.join() === [...workers.keys()].join();
  const trees = {
    attempt,
    round,
    isClean: order.isClean,
    seed,
    salt: spec.salt,
    trees: others,
    inputs,
    checkpoint,
    owners,
    ownShards,
    volumes,
  };
  const caches = volumes.flatMap(({ folder }) => /^cache\/(.*)/.exec(folder)?.[1] ?? []);
  const forAgent = {
    ...(caches.length > 0 && { DEKUPER_CACHES: caches.join(" ") }),
    ...(order.authority !== undefined && { DEKUPER_PRIVATE_CA: order.authority }),
    ...(setup !== undefined && setup > 1 && { DEKUPER_SETUP_ROUND: `-${setup}` }),
  };
  const mayShareSetup = spec.setup !== undefined && (spec.keep ?? round) !== undefined && !order.isClean;
  const ranks = ranksOfSite(spec, site);
  const pods = rest.map((worker) => {
    const place = workers.indexOf(worker);
    const root = order.outputs?.[place];
    return { ...worker, order: { ...trees, place, rank: ranks[worker.rank], output: root ? [root] : [] } };
  });
  await unpackTreesInPods(pods, parts, signal);
  const addressOf = new Map(workers.map(({ rank, address }) => [rank, address]));
  // Workers of other providers have no address here.
  const addresses = Array.from({ length: spec.workers }, (_, rank) => {
    const place = ranks.indexOf(rank);
    return place < 0 ? REMOTE_WORKER_ADDRESS : (addressOf.get(place) ?? "");
  });
  const hostPrefix = hostPrefixOf({ taskId, index }, spec);
  await Promise.all(
    rest.map(({ rank: place, link }) => {
      const rank = ranks[place] ?? place;
      const body = {
        attempt,
        command: spec.setup === undefined ? spec.command : [AGENT_PATH, "setup", ...spec.command],
        round,
        env: {
          ...environmentOf(spec, {
            taskId,
            attempt: attempt - firstAttempt + 1,
            rank,
            addresses,
            site,
            hostPrefix,
          }),
          ...forAgent,
        },
        rank,
        workers: addresses,
        hostPrefix,
        runSeconds,
        isStrict: spec.isStrict,
        graceSeconds: graceOf(spec),
        saveSeconds: saveLimitOf(spec),
        signal: spec.signal,
        processes,
        storageBytes: spec.resources.storageMiB * 2 ** 20,
        graceBytes: diskFullGraceMiB(spec.resources) * 2 ** 20,
        cacheBytes: cacheBytesOf(spec.resources),
        secrets: order.masked,
        ownVariables: mayShareSetup ? Object.keys(spec.env) : undefined,
        exclude: spec.output.exclude,
        notice: link === rest[0]?.link ? order.notice : undefined,
        slots: spec.resources.gpus || spec.resources.vCpus,
      };
      return link.ask({ method: "POST", path: "/start", body }, signal);
    }),
  );
  await waitForStartReports(rest, attempt, signal);
}

/**
 * Waits until the agents report the new attempt, which can lag behind their response. Until then a worker looks like a
 * replacement pod, which would restart all workers.
 */
async function waitForStartReports(
  workers: readonly ReadyWorker[],
  attempt: number,
  signal: AbortSignal,
): Promise<void> {
  const isBehind = ({ link }: ReadyWorker) => link.isConnected && (link.state?.attempt ?? 0) < attempt;
  const end = performance.now() + START_REPORT_TIMEOUT_MS;
  while (workers.some(isBehind) && performance.now() < end)
    await sleep(START_POLL_INTERVAL_MS, undefined, { signal });
}

/** Ends the command of an earlier attempt, and waits until it has ended. */
async function endCommand(link: AgentConnection, graceSeconds: number, signal: AbortSignal): Promise<void> {
  if (link.state?.phase !== "running") return;
  await link.ask({ method: "POST", path: "/stop", body: { reason: "peer", isUrgent: true } }, signal);
  const end = performance.now() + (graceSeconds + KILL_TIMEOUT_SECONDS) * 1000;
  while (link.state?.phase === "running") {
    if (performance.now() > end)
      throw new DekuperError("CLUSTER_UNREACHABLE", "A command of the previous attempt does not end.");
    await sleep(EXIT_POLL_INTERVAL_MS, undefined, { signal });
  }
}

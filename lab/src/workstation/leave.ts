/** `dekuper node leave`. It does not retire the node, so the same keys can join again. An interrupted leave continues. */
import { existsSync, rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { defaultCacheDir, stopCluster } from "@dekuper/kubernetes";
import { type Holdings, readDrain, readHoldings, writeDrain } from "@dekuper/node";
import { DekuperError, formatBytes } from "@dekuper/protocol";
import { acquireLock } from "@dekuper/protocol/host";
import {
  type CommandContext,
  type Handler,
  loadOwnNode,
  type OwnNode,
  plural,
  printTable,
  type Terminal,
  type WorkstationFiles,
  workstationFiles,
} from "../../../cli/src/plugin-api.ts";
import { requireRoot } from "./machine.ts";
import { notJoined } from "./record.ts";
import { removeLauncher, serviceOf, setupLockOf, stopService } from "./unit.ts";

const POLL_MS = 500;
const STAYS_DRAINED = "The node stays drained until `sudo dekuper node resume`.";

export const leave: Handler = async (context) => {
  requireRoot("leave");
  const files = workstationFiles(context.env);
  if (!existsSync(files.record)) throw notJoined();
  const lock = await acquireLock(setupLockOf(files));
  try {
    const deleted = await drainAndConfirm(context, files);
    context.progress.step("removing the node");
    await remove(context.env, files);
    return {
      json: { hasLeft: true, deleted, keys: [files.keystore, files.password, files.ownerKey] },
      print: (out) => {
        out.paragraph(
          `This machine has left the lab. Its keys stay in ${files.folder}, so a later join keeps its earnings.`,
        );
        out.paragraph(
          `Other programs may use apt's packages, the clone and ${defaultCacheDir()}, so those stay too.`,
        );
      },
    };
  } finally {
    lock.release();
  }
};

/** Returns what the owner has agreed to delete. If they decline before any run was ended, the node sells as before. */
async function drainAndConfirm(context: CommandContext, files: WorkstationFiles): Promise<Holdings> {
  const node = existsSync(files.config) ? await loadOwnNode(context, files.config) : undefined;
  const stateDir = node?.config.stateDir ?? files.state;
  let shouldResume = existsSync(stateDir) && readDrain(stateDir) === undefined;
  if (shouldResume) writeDrain(stateDir, {});
  try {
    if (node !== undefined && (await untilOrdersStop(context, node))) {
      const { runs } = readHoldings(stateDir);
      if (runs.length > 0) {
        await context.confirm(`Let ${plural(runs.length, "active run")} save and end now?`);
        shouldResume = false;
        await endRuns(context, node, runs);
      }
    }
    const holdings = readHoldings(stateDir);
    if (!context.out.json) printHoldings(context.out, holdings);
    await context.confirm("Remove the node with all its data, and keep only its keys?");
    return holdings;
  } catch (error) {
    if (shouldResume) writeDrain(stateDir, undefined);
    throw error;
  }
}

/** Returns false if the daemon does not answer. */
async function untilOrdersStop({ progress, signal }: CommandContext, node: OwnNode): Promise<boolean> {
  progress.step("draining the node");
  let status = await node.status();
  for (; status !== undefined && status.drain === undefined; status = await node.status())
    await sleep(POLL_MS, undefined, { signal });
  progress.done();
  return status !== undefined;
}

async function endRuns(
  { out, progress, signal, isAttended }: CommandContext,
  node: OwnNode,
  runs: Holdings["runs"],
): Promise<void> {
  const { stateDir } = node.config;
  writeDrain(stateDir, { by: Math.floor(Date.now() / 1000), endsControllers: true });
  out.tell(STAYS_DRAINED);
  progress.step("waiting until the runs have saved");
  while (readHoldings(stateDir).runs.length > 0 && (await node.status()) !== undefined)
    await sleep(POLL_MS, undefined, { signal });
  progress.done();
  const held = readHoldings(stateDir);
  const stranded = [...held.runs, ...held.results].filter(({ taskId }) =>
    runs.some((run) => run.taskId === taskId),
  );
  if (stranded.length === 0) return;
  const risk = `The newest work of ${plural(stranded.length, "run")} that just ended may be only on this machine.`;
  const hint = "Give their members time to move or fetch them, then run `sudo dekuper node leave` again.";
  // Whoever gave --yes has not seen this loss, and nobody has had a chance to avoid it.
  if (!isAttended) throw new DekuperError("WRONG_STATE", risk, { hint });
  out.warn(`${risk} ${hint}`);
}

function printHoldings(out: Terminal, { runs, results, volumes }: Holdings): void {
  const row = (what: string, { taskId, consumer }: Holdings["runs"][number]) => [
    what,
    taskId.slice(0, 10),
    consumer,
  ];
  const rows = [
    ...runs.map((run) => row("unfinished run", run)),
    ...results.map((result) => row("unfetched result", result)),
    ...volumes.map((volume) => row(`volume of ${formatBytes(volume.bytes)}`, volume)),
  ];
  if (rows.length === 0) out.line("The node has no unfetched results and no volumes.");
  else printTable(out, [{ title: "WILL BE DELETED" }, { title: "RUN" }, { title: "MEMBER" }], rows);
}

async function remove(env: NodeJS.ProcessEnv, files: WorkstationFiles): Promise<void> {
  await stopService(env);
  await serviceOf(env).remove();
  if (existsSync(files.cluster)) await stopCluster(files.cluster, { remove: true });
  for (const path of [files.config, files.network, files.state, files.registryHosts, files.service])
    rmSync(path, { recursive: true, force: true });
  removeLauncher(env);
  rmSync(files.record);
}

import { setTimeout as sleep } from "node:timers/promises";
import { locateWorker, type NodeLeaseRef } from "@dekuper/client/internal/runs";
import { type ForwardState, forwardPort } from "@dekuper/client/node/internal/peers";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import type { Handler } from "../../context/handler.ts";
import type { Session } from "../../context/session.ts";
import { findLaunchedRun, runNameOrId } from "../../runs/find-run.ts";
import { readRank } from "./worker.ts";

interface Options {
  readonly worker?: string;
}

/** How often to check whether the run has ended, in milliseconds. */
const POLL_INTERVAL_MS = 15_000;

/** `dekuper forward RUN [LOCAL:]PORT`: forwards a local port to a worker until Ctrl-C or the end of the run. */
export const forward: Handler<Options> = async (context, [text = "", ports = ""], { worker = "0" }) => {
  const { localPort, port } = readPorts(ports);
  const { out, progress } = context;
  const { run, session } = await findLaunchedRun(context, text, { waits: true });
  const { taskId, name } = run;
  const workers = await session.dekuper.read(run, context.signal).workerCount();
  const rank = readRank(worker, workers);
  const { node, rank: place, ...lease } = locateWorker(run, rank, workers);
  const words: Readonly<Record<ForwardState, string>> = {
    open: `Port ${port} of worker-${rank} answers.`,
    closed: `Nothing listens on port ${port} of worker-${rank} yet. Connections wait until something does.`,
    unreachable: "The provider cannot be reached. Connections wait until it can.",
  };
  const ended = new AbortController();
  const signal = AbortSignal.any([context.signal, ended.signal]);
  const options = { links: session.links, node, lease, rank: place, port, localPort, signal };
  const forwarded = await forwardPort({ ...options, onState: (state) => out.note(words[state]) }).catch(
    (error: unknown) => {
      if (!isDekuperError(error, "PORT_TAKEN")) throw error;
      const hint = `Choose another one: \`dekuper forward ${runNameOrId(run)} ${localPort + 1}:${port}\`.`;
      throw new DekuperError("PORT_TAKEN", error.message, { hint });
    },
  );
  progress.clear();
  const url = `http://127.0.0.1:${forwarded.localPort}`;
  if (!out.json) out.line(url);
  out.note(`It leads to port ${port} of worker-${rank} of ${name} until you press Ctrl-C.`);
  const watched = waitForRunEnd(session, { node, ...lease }, signal).finally(() => ended.abort());
  await forwarded.ended.catch((error: unknown) => {
    if (!isDekuperError(error, "WRONG_STATE")) throw error; // `WRONG_STATE` only means that the run has ended
  });
  ended.abort();
  await watched;
  return {
    json: { taskId, name, worker: rank, port, url },
    print: () => {
      if (!context.signal.aborted)
        out.note(`The run has ended. \`${out.typed(`dekuper show ${runNameOrId(run)}`)}\` tells how.`);
    },
  };
};

/** Parses `8888`, or `9999:8888` to forward local port 9999 to the worker's port 8888. */
function readPorts(text: string): { readonly localPort: number; readonly port: number } {
  const [, local, remote = ""] = /^(?:(\d{1,5}):)?(\d{1,5})$/.exec(text) ?? [];
  const port = Number(remote);
  const localPort = Number(local ?? remote);
  if (port >= 1 && port <= 65_535 && localPort <= 65_535) return { localPort, port };
  throw new DekuperError(
    "USAGE",
    `Got port ${text}, expected one such as 8888, or 9999:8888 for port 9999 here.`,
  );
}

/** Waits until the run has ended and its machine is no longer kept, or until the signal aborts. `warn` gets each new alert. */
export async function waitForRunEnd(
  { links }: Session,
  { node, ...lease }: NodeLeaseRef,
  signal: AbortSignal,
  warn?: (message: string) => void,
): Promise<void> {
  let told: readonly string[] = [];
  while (!signal.aborted) {
    await sleep(POLL_INTERVAL_MS, undefined, { signal }).catch(() => undefined);
    const status = await links.ask(node, "status", lease, signal).catch(() => undefined);
    if (status?.phase === "over" && status.keepsUntil === undefined) return;
    if (status === undefined) continue;
    const { alerts = [] } = status;
    for (const { kind, message } of alerts) if (!told.includes(kind)) warn?.(message);
    told = alerts.map(({ kind }) => kind);
  }
}

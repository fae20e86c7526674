import { randomInt } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { isBusy, Patience } from "@dekuper/kubernetes";
import { DekuperError } from "@dekuper/protocol";
import { terminate } from "@dekuper/protocol/node/internal";
import { type DetachedProcess, isAlive } from "../../../cli/src/plugin-api.ts";

/** Ends a process of `startDetached` with SIGTERM, and with SIGKILL after `graceMs`. Never affects other processes. */
export function stopProcess({ identity }: DetachedProcess, graceMs = 12_000): Promise<void> {
  return terminate(identity.pid, () => isAlive(identity), graceMs);
}

/** Waits until `probe` answers true; fails with the log's last lines when the process dies, or has idled for `timeoutMs`. */
export async function untilReady(
  target: DetachedProcess,
  probe: () => Promise<boolean>,
  options: { timeoutMs: number; signal?: AbortSignal | undefined },
): Promise<void> {
  const patience = new Patience(options.timeoutMs, () => isBusy(target.identity.pid));
  for (;;) {
    options.signal?.throwIfAborted();
    if (await probe().catch(() => false)) return;
    const died = !isAlive(target.identity);
    if (died || patience.isOver()) {
      throw new DekuperError(
        "COMPONENT_FAILED",
        `${target.name} ${died ? "ended" : "is not ready"}:\n${await lastLines(target.logFile)}`,
        {
          details: { log: target.logFile },
        },
      );
    }
    await sleep(100);
  }
}

/** Ports below the ephemeral range, so that no outgoing connection takes a port before its server listens. */
const PORTS = { first: 10_000, last: 32_000 } as const;
let lastPort = randomInt(PORTS.first, PORTS.last);

/** Finds a free TCP port of loopback, another one each time. */
export async function freePort(): Promise<number> {
  for (;;) {
    lastPort = lastPort < PORTS.last ? lastPort + 1 : PORTS.first;
    const port = lastPort; // concurrent calls change `lastPort`
    if (await isFree(port)) return port;
  }
}

/** Picks a random loopback address and a random free port, which a web page cannot find by scanning. */
export async function hiddenEndpoint(): Promise<{ host: string; port: number }> {
  const host = `127.${randomInt(1, 255)}.${randomInt(256)}.${randomInt(256)}`;
  const port = randomInt(PORTS.first, PORTS.last);
  return (await isFree(port)) ? { host, port } : hiddenEndpoint();
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  return new Promise((resolve) => {
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}

async function lastLines(path: string): Promise<string> {
  const text = await readFile(path, "utf8").catch(() => "");
  return text.trimEnd().split("\n").slice(-12).join("\n");
}

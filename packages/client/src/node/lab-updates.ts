/** Carries a lab's newer network file from one process to the next, and looks for one where the lab's answers cannot announce it. */
import { mkdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Network } from "@dekuper/protocol";
import {
  decodeText,
  type LabFile,
  learnLabFile,
  onLabFile,
  parseLabFile,
  refreshLab,
  serialOf,
  withLabFile,
} from "@dekuper/protocol";
import { writeFileAtomically } from "@dekuper/protocol/host";

const POLL_MS = 60_000;

/**
 * Learns the newest file that `stateDir` has for a network's lab, and stores each later one there. `joinedFile` is updated too.
 * Returns how to stop.
 */
export function storeLabUpdates(network: Network, stateDir: string, joinedFile?: string): () => void {
  if (network.lab === undefined) return () => undefined;
  const cache = join(stateDir, "lab-updates", `${network.lab.founder}.json`);
  const cached = readLabFile(cache);
  if (cached !== undefined) learnLabFile(cached);
  return onLabFile(network, (file) => {
    const isOlder = (stored: LabFile | undefined): boolean =>
      serialOf(stored?.network.lab) < serialOf(file.network.lab);
    if (isOlder(readLabFile(cache))) tryWrite(cache, file.content);
    const joined = joinedFile === undefined ? undefined : readLabFile(joinedFile);
    if (
      joinedFile !== undefined &&
      joined?.network.lab.founder === file.network.lab.founder &&
      isOlder(joined)
    )
      tryWrite(joinedFile, {
        ...withLabFile({ ...joined.content, ...joined.network }, file),
        signature: undefined,
      });
  });
}

/** Like `storeLabUpdates`. It also polls the lab's server if the chain is elsewhere, because nothing else would contact it. */
export function followLab(network: Network, stateDir: string): () => void {
  const stopStoring = storeLabUpdates(network, stateDir);
  const stopped = new AbortController();
  if (!network.rpcUrls.includes(`${network.lab?.url}/rpc`)) void pollLab(network, POLL_MS, stopped.signal);
  return () => {
    stopped.abort();
    stopStoring();
  };
}

/** Looks for a newer file until `signal` fires. Never rejects. */
export async function pollLab(
  { lab, deployment }: Network,
  everyMs: number,
  signal: AbortSignal,
): Promise<void> {
  while (lab !== undefined && !signal.aborted) {
    await refreshLab({ lab, deployment }, { signal }).catch(() => undefined); // The known file stays in force.
    await sleep(everyMs, undefined, { signal, ref: false }).catch(() => undefined); // It was stopped.
  }
}

function readLabFile(path: string): LabFile | undefined {
  try {
    return parseLabFile(decodeText(readFileSync(path)));
  } catch {
    return undefined;
  }
}

function tryWrite(path: string, content: object): void {
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    writeFileAtomically(path, `${JSON.stringify(content, null, 2)}\n`);
  } catch {
    // A full or read-only disk must not fail the command. The next process fetches the file again.
  }
}

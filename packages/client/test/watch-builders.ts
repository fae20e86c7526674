import { watchRun } from "@dekuper/client";
import { DekuperError, type Digest, type RunStatus } from "@dekuper/protocol";
import { type Hex, stringToBytes } from "viem";
import type { Market } from "../src/chain/market.ts";
import type { RunEvent } from "../src/lease/watch/watch-options.ts";
import { newSpendingKey, taskKeyOf } from "../src/model/keys.ts";
import { address, aSpec } from "./builders.ts";
import { aBundle } from "./bundle-builder.ts";

export const key = newSpendingKey();
export const taskId: Hex = `0x${"12".repeat(32)}`;
export const run = { taskId, leases: [{ taskId, index: 0, node: address(1) }], spec: aSpec() };
export const away = new DekuperError("PEER_UNREACHABLE", "away");

/** A node that gives these answers one after the other, and then repeats the last one. */
export function linksOf(statuses: readonly (RunStatus | Error)[], more: object = {}) {
  const asked: string[] = [];
  const waiting = [...statuses];
  return {
    asked,
    ask: async (_node: unknown, kind: string) => {
      asked.push(kind);
      const status = waiting.length > 1 ? waiting.shift() : waiting[0];
      if (status instanceof Error) throw status;
      return status;
    },
    async *logs(_node: unknown, { rank }: { rank: number }) {
      if (rank === 0) yield { offset: 0, bytes: stringToBytes("epoch 1\n") };
      yield { offset: 100, bytes: stringToBytes(`end of ${rank}\n`) };
    },
    presence: () => new Map([[address(7), {}]]),
    ...more,
  } as never as { readonly asked: string[] } & Parameters<typeof watchRun>[0]["links"];
}

export function marketOf(more: Partial<Market> = {}) {
  const stopped: Hex[] = [];
  let isOver = false;
  const lease = { node: address(1), payee: address(2), ratePerHour: 3_600n, paidUntil: 0 };
  const market = {
    head: async () => ({ timestamp: 1_000n }),
    lease: async () => (isOver ? undefined : { ...lease, fundedUntil: 1_600, endsAt: 9_000 }),
    task: async () => ({ consumer: address(3), startedAt: 900, prepaid: 600 }),
    funds: async () => ({ free: 100_000n }),
    stopLeases: async (id: Hex) => void stopped.push(id),
    /** The node's last transaction is mined. */
    complete: () => {
      isOver = true;
    },
    ...more,
  };
  return Object.assign(market, { stopped }) as never as Market & {
    readonly stopped: Hex[];
    readonly complete: () => void;
  };
}

type Watched = Parameters<typeof watchRun>[0] & { readonly market: ReturnType<typeof marketOf> };

/** Watches a node that completes its lease when it says that the run is over. */
export async function watch(options: Omit<Watched, "key">): Promise<RunEvent[]> {
  const events: RunEvent[] = [];
  for await (const event of watchRun({ ...options, key })) {
    events.push(event);
    if (event.kind === "status" && event.status.phase === "over") options.market.complete();
  }
  return events;
}

export const running: RunStatus = {
  phase: "running",
  attempt: 1,
  workers: ["running"],
  startedAt: Math.floor(Date.now() / 1000),
};
export const over: RunStatus = {
  ...running,
  phase: "over",
  workers: ["ended"],
  left: { reason: "out-of-money" },
};

const outputParts = new Map<Digest, Uint8Array>();
/** Links that give the parts of `outputOf`. */
export const outputs = { get: async (_node: unknown, name: Digest) => outputParts.get(name) };
export const outputOf = async (text: string) => ({
  ...(await aBundle(taskKeyOf(key, run.spec.salt), [{ files: { a: text } }], outputParts)),
  takenAt: 5,
});

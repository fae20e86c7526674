import { stopRun, trialsOf } from "@dekuper/client";
import { bytesToHex, type Hex } from "viem";
import { type Draft, sweepsOf, taskFileOf } from "../draft/draft.ts";
import type { Client } from "../market/client.ts";
import { readRuns } from "../market/paid-runs.ts";
import { keepEndReason } from "../watch/end-reasons.ts";
import { cancelOrder, isLeft, keepOrder, ORDER_PREFIX, readOrders } from "./orders.ts";
import { sealDraft } from "./sealed-drafts.ts";

export interface Wish {
  readonly draft: Draft;
  /** The most that each run may cost, in token base units per hour. */
  readonly ratePerHour: bigint;
  /** What to do if another run has the same name. Default: order nothing. */
  readonly namesake?: "replace" | "both";
}

export const newSalt = (): Hex => bytesToHex(crypto.getRandomValues(new Uint8Array(32)));

/**
 * Stores the orders of a draft, and returns the page that shows them. If the same draft runs or is being ordered, it returns that page.
 * `isTaken`: something else has the name, and `path` leads there.
 */
export function placeOrder(
  client: Client,
  { draft, ratePerHour, namesake }: Wish,
): Promise<{ path: string; isTaken?: true }> {
  const { market, key, store } = client;
  const consumer = key.account.address;
  const registry = market.network.deployment.taskRegistry;
  return navigator.locks.request("dekuper.place", async () => {
    await store.all(); // throws if a newer app has data here
    const sweep = `${ORDER_PREFIX}${Date.now().toString(36)}`;
    const isSweep = sweepsOf(draft).length > 0;
    const trials = trialsOf(sweepsOf(draft)).map((values, at) => ({
      id: isSweep ? `${sweep}-${String(at + 1).padStart(3, "0")}` : sweep,
      name: taskFileOf(draft, isSweep ? at + 1 : undefined).name,
      trial: isSweep ? { sweep, number: at + 1, values } : undefined,
    }));
    const pathOf = (id: string): string => (isSweep ? "/runs" : `/runs/${id}`);
    const isNamesake = ({ name }: { name: string }): boolean => trials.some((trial) => trial.name === name);
    const sealed = await sealDraft(key, draft);
    const orders = (await readOrders(consumer, registry)).filter(isNamesake);
    const runs = (await readRuns(market, key)).filter(isNamesake);
    const running = runs.filter(({ state }) => state === "running");
    const current = orders.filter((order) => {
      const run = runs.find(({ taskId }) => taskId === order.taskId);
      // An RPC that lags does not show a new run yet.
      return run
        ? run.state === "running"
        : order.state === "open" || (order.state === "ordered" && !isLeft(order));
    });
    const same = current.find((order) => order.draft === sealed);
    if (same !== undefined) return { path: pathOf(same.id) };
    const other = running[0]?.taskId ?? current[0]?.id;
    if (other !== undefined && namesake === undefined) return { path: pathOf(other), isTaken: true };
    if (namesake === "replace") {
      for (const { id, taskId } of current)
        if (!running.some((run) => run.taskId === taskId) && !(await cancelOrder(id)))
          return { path: pathOf(id), isTaken: true };
      const why = { reason: "requested", by: "app" };
      for (const { taskId } of running) keepEndReason(taskId, why);
      await Promise.all(running.map((run) => stopRun({ ...client, run, why })));
    }
    for (const trial of trials)
      await keepOrder({
        ...trial,
        consumer,
        registry,
        draft: sealed,
        ratePerHour,
        salt: newSalt(),
        state: "open",
        touchedAt: Date.now(),
      });
    return { path: pathOf(sweep) };
  });
}

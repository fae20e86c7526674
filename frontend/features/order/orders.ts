import type { TrialValues } from "@dekuper/client";
import type { ErrorCode } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { browserStore } from "../storage/browser-store.ts";

/** A click on Run. It is stored before anything else happens, so any tab of this browser can finish it. */
export interface Order {
  readonly id: string;
  readonly consumer: Address;
  /** The market's TaskRegistry. */
  readonly registry: Address;
  readonly name: string;
  /** Names the sealed draft. Equal drafts have the same name. */
  readonly draft: Hex;
  readonly trial?:
    | { readonly sweep: string; readonly number: number; readonly values: TrialValues }
    | undefined;
  /** The price on the button, in token base units per hour. */
  readonly ratePerHour: bigint;
  /** With the same salt, a provider goes on with its preparation. */
  readonly salt: Hex;
  readonly state: "open" | "ordered" | "failed" | "cancelled";
  /** Set before a transaction is sent. From then on, only the chain can tell whether there is a run. */
  readonly taskId?: Hex | undefined;
  /** Unix time until which that transaction can be mined. */
  readonly orderBefore?: number | undefined;
  readonly doing?: string | undefined;
  readonly error?: { readonly code: ErrorCode; readonly message: string; readonly hint: string } | undefined;
  /** When a page last worked on it, Unix milliseconds. */
  readonly touchedAt: number;
}

/** An order that was left for longer goes on only after a click, in milliseconds. */
const LEFT_MS = 10 * 60_000;
export const ORDER_PREFIX = "order-";

const store = browserStore<Order>("drafts");
const CHANNEL = "dekuper.orders";

export const isLeft = ({ touchedAt }: Order): boolean => Date.now() - touchedAt > LEFT_MS;
export const readOrder = (id: string): Promise<Order | undefined> => store.get(id);

export async function readOrders(consumer: Address, registry: Address): Promise<Order[]> {
  const byId = new Map((await store.startingWith(ORDER_PREFIX)).map((order) => [order.id, order]));
  return [...byId.values()].filter((order) => order.consumer === consumer && order.registry === registry);
}

export async function keepOrder(order: Order): Promise<void> {
  await store.put(order.id, order);
  const channel = new BroadcastChannel(CHANNEL);
  channel.postMessage(order);
  channel.close();
}

/** Changes an open order if `may` agrees, while no other tab can. Returns whether it did. */
export function changeOrder(
  id: string,
  change: Partial<Order>,
  may: (order: Order) => boolean = () => true,
): Promise<boolean> {
  return navigator.locks.request(`dekuper.change.${id}`, async () => {
    const order = await store.get(id);
    if (order?.state !== "open" || !may(order)) return false;
    await keepOrder({ ...order, touchedAt: Date.now(), ...change });
    return true;
  });
}

/** Returns false if it is too late. */
export const cancelOrder = (id: string): Promise<boolean> =>
  changeOrder(id, { state: "cancelled" }, ({ taskId }) => taskId === undefined);

/** Tells of each change, in any tab. Returns a function that ends the subscription. */
export function onOrder(listener: (order: Order) => void): () => void {
  const channel = new BroadcastChannel(CHANNEL);
  channel.onmessage = ({ data }) => listener(data);
  return () => channel.close();
}

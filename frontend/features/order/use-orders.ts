import { useEffect, useState } from "react";
import { useKey } from "../key/key-provider.tsx";
import { useNetwork } from "../network/network-provider.tsx";
import { type Order, onOrder, readOrders } from "./orders.ts";

/** The orders of this browser's key, oldest first. Undefined while they are read. */
export function useOrders(): readonly Order[] | undefined {
  const consumer = useKey().key?.account.address;
  const { taskRegistry } = useNetwork().deployment;
  const [orders, setOrders] = useState<readonly Order[]>();
  useEffect(() => {
    if (consumer === undefined) return setOrders([]);
    const read = () => void readOrders(consumer, taskRegistry).then(setOrders);
    read();
    return onOrder(read);
  }, [consumer, taskRegistry]);
  return orders;
}

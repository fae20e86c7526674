import { PAYMENT_FORMAT, type PaymentStore } from "@dekuper/client/internal/account";
import type { Network } from "@dekuper/protocol";
import { requestLock } from "./browser-locks.ts";
import { deleteStoredRecord, readStoredRecord, storeRecord } from "./kept-record.ts";
import { storageKeysStartingWith } from "./kept-text.ts";

/** Stores a market's unfinished payments for all tabs. */
export function browserPaymentStore({ deployment }: Network): PaymentStore {
  const prefix = `dekuper.payment.${deployment.deploymentBlockHash}.${deployment.taskRegistry}.`;
  return {
    list: () =>
      storageKeysStartingWith(prefix)
        .filter((slot) => !slot.endsWith(".backup"))
        .sort()
        .flatMap((slot) => readStoredRecord(PAYMENT_FORMAT, slot) ?? []),
    save: (payment) => storeRecord(PAYMENT_FORMAT, prefix + payment.id, payment),
    delete: (id) => deleteStoredRecord(PAYMENT_FORMAT, prefix + id),
    tryLock: (id) => requestLock(`payment ${id}`, { ifAvailable: true }),
  };
}

import { existsSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { PAYMENT_FORMAT, type PaymentStore } from "../chain/payments.ts";
import { FileLocks } from "./host/locks.ts";
import { readRecord, writeRecord } from "./record-file.ts";

/** Stores a market's unfinished payments for all processes of this machine. `runsFolder` is the market's folder. */
export function paymentFolder(runsFolder: string): PaymentStore {
  const folder = join(runsFolder, "payments");
  const locks = new FileLocks(runsFolder);
  const pathOf = (id: string): string => join(folder, `${id}.json`);
  return {
    list: () =>
      (existsSync(folder) ? readdirSync(folder) : [])
        .filter((name) => name.endsWith(".json"))
        .flatMap((name) => readRecord(PAYMENT_FORMAT, join(folder, name)) ?? []),
    save: (payment) => writeRecord(PAYMENT_FORMAT, pathOf(payment.id), payment),
    delete: (id) => rmSync(pathOf(id), { force: true }),
    tryLock: (id) => {
      const held = new AbortController();
      return locks
        .take(`payment ${id}`, { signal: held.signal, onHeld: () => held.abort() })
        .catch((error: unknown) => (held.signal.aborted ? undefined : Promise.reject(error)));
    },
  };
}

import type { LeaseRef } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { fromJson } from "./json.ts";
import type { LeaseRecord, LeaseSecrets, StoredLeaseState } from "./lease-record.ts";
import { decryptText } from "./sealed.ts";
import type { Row } from "./tables.ts";

/** Decodes rows of the `leases` table. Every request reads all open leases, so each record is cached until its row changes. */
export class RecordReader {
  private readonly secret: Uint8Array;
  private readonly open = new Map<string, { readonly row: Row; readonly record: LeaseRecord }>();

  /** `secret` is the 32-byte key that encrypts the task keys. */
  constructor(secret: Uint8Array) {
    this.secret = secret;
  }

  read(row: Row): LeaseRecord {
    const name = leaseCacheKey({ taskId: row.task_id as Hex, index: row.lease_index as number });
    const known = this.open.get(name);
    const record = known !== undefined && isSameRow(known.row, row) ? known.record : this.decode(row);
    if (!record.isClosed) this.open.set(name, { row, record });
    return record;
  }

  /** Removes a lease's record, including the decrypted task key, from the cache. */
  forget(lease: LeaseRef): void {
    this.open.delete(leaseCacheKey(lease));
  }

  private decode(row: Row): LeaseRecord {
    const { steps, ...facts } = fromJson<StoredLeaseState>(row.facts as string);
    const terms = fromJson<Pick<LeaseRecord, "order" | "envelope" | "protocol">>(row.terms as string);
    return {
      taskId: (row.task_id as string).replace(/-\d+$/, "") as Hex,
      index: row.lease_index as number,
      consumer: row.consumer as Address,
      createdAt: row.created_at as number,
      isClosed: row.over_at !== null,
      ...(row.over_at !== null && { closedAt: row.over_at as number }),
      ...terms,
      ...facts,
      steps: new Set(steps),
      ...(row.sealed_key === null
        ? {}
        : { key: fromJson<LeaseSecrets>(decryptText(this.secret, row.sealed_key as Hex)) }),
    };
  }
}

const leaseCacheKey = ({ taskId, index }: LeaseRef): string => `${taskId}/${index}`;

const isSameRow = (a: Row, b: Row): boolean =>
  a === b || Object.keys(a).every((column) => a[column] === b[column]);

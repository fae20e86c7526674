import { mkdirSync, writeFileSync } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Envelope } from "@dekuper/protocol";
import { toHex } from "viem";
import { savedPinPrefixOfKind } from "../../oracle/src/storage/chunks/pins.ts";
import { DiskAllocator } from "../../oracle/src/storage/disk/disk-capacity.ts";
import { requiredDiskBytes } from "../../oracle/src/storage/disk/reservations.ts";
import { Database } from "../../oracle/src/storage/journal/database.ts";
import { LeaseJournal } from "../../oracle/src/storage/journal/leases.ts";
import { aLease } from "../../oracle/test/storage/journal/builders.ts";
import { openStore } from "../../oracle/test/stores.ts";
import { cpuMsOf, describeLoad } from "../daemon-meter.ts";
import { markdownTable, type Report, rounded } from "../report.ts";

const TB = 1e12;
const OFFERS = 2_000;
/** Eight pins for a lease, and for each of ten ended ones. */
const PINS_PER_LEASE = 88;

function envelopeOf(storageBytes: number, inputBytes = 0, workers = 1): Envelope {
  const { envelope } = aLease();
  return {
    ...envelope,
    workers,
    inputBytes,
    resources: { ...envelope.resources, storageMiB: Math.ceil(storageBytes / 2 ** 20) },
  };
}

/** Calculates what a large run reserves, and measures how an offer's disk check grows with the node's leases. */
export async function measureReservations(): Promise<Report> {
  const reservedTb = rounded(requiredDiskBytes(envelopeOf(5 * TB + (2 * TB) / 8, 5 * TB, 8)) / TB);
  const [few, many] = [await measureOffers(50), await measureOffers(500)];
  const rowOf = (name: string, value: number, baseline: number) => [
    name,
    rounded(value),
    rounded(baseline),
    rounded(value / baseline),
  ];
  const table = markdownTable(
    ["", "value", "baseline", "ratio"],
    [
      rowOf(
        "TB reserved for 8 workers / their 5 TB of inputs and two 1 TB saves (calculated)",
        reservedTb,
        7,
      ),
      rowOf("CPU ms of an offer's disk check, at 500 leases / at 50", many.accepted, few.accepted),
      rowOf("the same for a refusal", many.refused, few.refused),
      rowOf("the same just after a lease has changed", many.changed, few.changed),
    ],
  );
  const method = `The real journal and store hold ${PINS_PER_LEASE} empty pins per lease. After a change, the journal rereads its leases, once for all readers. ${describeLoad()}`;
  return {
    figures: { reservations: { reservedTb, offerRatio: rounded(many.accepted / few.accepted), few, many } },
    section: { title: "Disk reservations", table, method },
  };
}

async function measureOffers(leases: number): Promise<Record<"accepted" | "refused" | "changed", number>> {
  await using stack = new AsyncDisposableStack();
  const { path: dir } = stack.use(await mkdtempDisposable(join(tmpdir(), "dekuper-offers-")));
  const db = stack.adopt(new Database(dir), (opened) => opened.close());
  const journal = new LeaseJournal(db, new Uint8Array(32), Date.now);
  mkdirSync(join(dir, "pins"));
  db.transaction(() => {
    for (let task = 1; task <= leases; task++) {
      const lease = journal.prepare({
        ...aLease({ taskId: toHex(task, { size: 32 }) }),
        envelope: envelopeOf(1),
      });
      journal.recordOrder(lease, 1);
      const prefix = savedPinPrefixOfKind(lease, "output").replaceAll("/", "_");
      for (let pin = 0; pin < PINS_PER_LEASE; pin++) writeFileSync(join(dir, "pins", prefix + pin), "");
    }
  });
  const blobs = stack.adopt(await openStore(dir), (store) => store.close());
  const allocator = new DiskAllocator({
    blobs,
    journal,
    overcommit: () => 1,
    now: Date.now,
    freeCaches: async () => undefined,
    onEvicted: () => undefined,
  });
  const cpuMs = (): number => cpuMsOf("/proc/self") + cpuMsOf(`/proc/${blobs.pid}`);
  const costOf = async (envelope: Envelope, offers = OFFERS, change?: () => void): Promise<number> => {
    const before = cpuMs();
    for (let count = 0; count < offers; count++) {
      change?.();
      await allocator.refusalOf(envelope);
      await allocator.spareStorageOf(envelope);
    }
    return (cpuMs() - before) / offers;
  };
  const [small, huge] = [envelopeOf(1), envelopeOf(1_000 * TB)];
  for (const envelope of [small, huge]) await costOf(envelope); // lets the JIT compiler settle
  const change = (): void => journal.recordNote(aLease({ taskId: toHex(1, { size: 32 }) }), "changed");
  return {
    accepted: await costOf(small),
    refused: await costOf(huge),
    changed: await costOf(small, 100, change),
  };
}

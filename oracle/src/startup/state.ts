import { join } from "node:path";
import type { Deployment } from "@dekuper/protocol";
import { readKeystore, type Secret } from "@dekuper/protocol/node";
import { hkdf } from "@noble/hashes/hkdf.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { type Hex, hexToBytes } from "viem";
import { type PrivateKeyAccount, privateKeyToAccount } from "viem/accounts";
import { systemClock } from "../base/clock.ts";
import type { Lifetime } from "../base/lifetime.ts";
import type { OracleLog } from "../base/log.ts";
import { findOrBuildStoreBinary } from "../config/go-binary.ts";
import { readKeystorePassword } from "../config/node-access.ts";
import type { OracleConfig } from "../config/schema.ts";
import { MeshKeys } from "../peers/mesh/keys.ts";
import type { BlobStore } from "../storage/chunks/blob-store.ts";
import { createBlobStore } from "../storage/chunks/blob-store.ts";
import { Database } from "../storage/journal/database.ts";
import { DeletionJournal } from "../storage/journal/deletions.ts";
import { LeaseJournal } from "../storage/journal/leases.ts";
import { TicketJournal } from "../storage/journal/tickets.ts";
import { TransactionJournal } from "../storage/journal/transactions.ts";
import type { LogStore } from "../storage/logs/log-store.ts";
import { createLogStore } from "../storage/logs/log-store.ts";
import { migrateChunkRowsToPins } from "../storage/older-formats/chunk-rows.ts";
import { salesTables } from "../storage/sales/tables.ts";
import { applyStagedBackup } from "../storage/state-folder/restore.ts";
import { deploymentIdOf, openStateFolder, requireDeployment } from "../storage/state-folder/state-folder.ts";
import { VolumeStore, volumeTables } from "../storage/volumes/volume-store.ts";

/** Everything that the daemon keeps on disk, and the operator's key. */
export interface DaemonState {
  readonly instanceId: string;
  readonly key: Secret;
  readonly account: PrivateKeyAccount;
  /** Derives a 32-byte secret from the operator key. Each value of `use` gives a different secret. */
  readonly secretFor: (use: string) => Uint8Array;
  readonly leases: LeaseJournal;
  readonly deletions: DeletionJournal;
  readonly tickets: TicketJournal;
  readonly transactions: TransactionJournal;
  readonly sales: Database;
  readonly volumes: VolumeStore;
  readonly blobs: BlobStore;
  readonly logs: LogStore;
  readonly linkKeys: MeshKeys;
}

interface StateHooks {
  /** Called once the folder is locked, and before any database is opened or migrated. */
  readonly onLocked?: () => Promise<unknown>;
  readonly onStep?: ((step: string) => void) | undefined;
}

/** Locks the state folder and decrypts the operator key. Throws `STATE_LOCKED`, `KEYSTORE_INVALID` or `CHAIN_CHANGED`. */
export async function openState(
  config: OracleConfig,
  deployment: Deployment,
  life: Lifetime,
  log: Pick<OracleLog, "warn">,
  { onLocked, onStep }: StateHooks = {},
): Promise<DaemonState> {
  const { stateDir } = config;
  const folder = openStateFolder(stateDir, () => applyStagedBackup(config));
  life.onStop(() => folder.release());
  await onLocked?.();
  const key = await readKeystore(config.keystore, readKeystorePassword(config));
  const secret = key.reveal() as Hex;
  const db = new Database(stateDir);
  life.onStop(() => db.close());
  bindToDeployment(db, deployment);
  const sales = new Database(stateDir, salesTables);
  life.onStop(() => sales.close());
  const volumes = new Database(stateDir, volumeTables);
  life.onStop(() => volumes.close());
  const dir = join(stateDir, "blobs");
  const blobs = await createBlobStore({
    dir,
    program: await findOrBuildStoreBinary(config),
    onProblem: (words) => log.warn({ words }, "store-problem"),
  });
  life.onStop(() => blobs.close());
  const { now } = systemClock;
  const secretFor = (use: string): Uint8Array =>
    hkdf(sha256, hexToBytes(secret), undefined, new TextEncoder().encode(`dekuper ${use}`), 32);
  const logs = createLogStore({ dir: join(stateDir, "logs"), secret: secretFor("logs") });
  life.onStop(() => logs.close());
  const leases = new LeaseJournal(db, secretFor("journal"), now, onStep);
  await migrateChunkRowsToPins({ blobs, dir, leases, journal: db, volumes });
  return {
    instanceId: folder.instanceId,
    key,
    account: privateKeyToAccount(secret),
    leases,
    deletions: new DeletionJournal(db, secretFor("journal"), now),
    tickets: new TicketJournal(db),
    transactions: new TransactionJournal(db, now),
    sales,
    volumes: new VolumeStore(volumes),
    blobs,
    secretFor,
    logs,
    linkKeys: new MeshKeys(secretFor("links")),
  };
}

function bindToDeployment(db: Database, deployment: Deployment): void {
  db.run("INSERT OR IGNORE INTO meta (key, value) VALUES ('deployment', ?)", deploymentIdOf(deployment));
  requireDeployment(String(db.get("SELECT value FROM meta WHERE key = 'deployment'")?.value), deployment);
}

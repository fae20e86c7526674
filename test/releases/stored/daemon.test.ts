/** What the daemons and agents of each release have stored, opened as the checkout's daemon does at its start. */
import assert from "node:assert/strict";
import { createReadStream, existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { buffer } from "node:stream/consumers";
import { after, before, describe, it } from "node:test";
import {
  type Digest,
  type KeptVolume,
  type LeaseRef,
  type ReadPart,
  sealBundle,
  sealedSalt,
} from "@dekuper/protocol";
import { readKeystore } from "@dekuper/protocol/node";
import { type Address, bytesToHex, type Hex } from "viem";
import { privateKeyToAddress } from "viem/accounts";
import { Lifetime } from "../../../oracle/src/base/lifetime.ts";
import { loadConfig, networkOf } from "../../../oracle/src/config/load.ts";
import { readKeystorePassword } from "../../../oracle/src/config/node-access.ts";
import type { OracleConfig } from "../../../oracle/src/config/schema.ts";
import { type DaemonState, openState } from "../../../oracle/src/startup/state.ts";
import { readablePinPrefix } from "../../../oracle/src/storage/chunks/pins.ts";
import type { LeaseRecord } from "../../../oracle/src/storage/journal/leases.ts";
import { readEarnings } from "../../../oracle/src/storage/sales/reports.ts";
import { databasesIn } from "../../../oracle/src/storage/state-folder/databases.ts";
import { stageBackup } from "../../../oracle/src/storage/state-folder/restore.ts";
import { storeProgram } from "../../../oracle/test/stores.ts";
import { type SpendingKey, taskKeyOf } from "../../../packages/client/src/model/keys.ts";
import { decodeRecord } from "../../../packages/client/src/model/record-format.ts";
import { volumeKeyOf } from "../../../packages/client/src/model/volume-keys.ts";
import { untouchedMembers } from "../../../packages/client/src/run/groups/member-store.ts";
import { groupText } from "../../../packages/client/src/run/groups/record.ts";
import {
  BRIEF_FORMAT,
  CONTROLLER_PATHS,
  keysOfBrief,
} from "../../../packages/client/src/run/managed/brief.ts";
import { decodeReport, REPORT_FILE } from "../../../packages/client/src/run/managed/report.ts";
import { recordText } from "../../../packages/client/src/run/record-format.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { type Fixture, openFixture } from "../fixture.ts";
import { isAtLeast, releases } from "../releases.ts";
import { contentOf, decrypt, keyOf } from "./files.ts";

/** The tables whose rows the chunk store's pins have replaced. */
const CHUNK_TABLES = ["lease_parts", "volume_parts"];

/** Returns the rows of each table in a state folder. */
function rowsIn(stateDir: string): Record<string, object[]> {
  const found: Record<string, object[]> = {};
  for (const { folder, tables } of databasesIn(stateDir)) {
    if (!existsSync(join(folder, tables.file))) continue;
    using db = new DatabaseSync(join(folder, tables.file), { readOnly: true });
    for (const { name } of db.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'").all())
      if (!CHUNK_TABLES.includes(`${name}`))
        found[`${tables.file} ${name}`] = db
          .prepare(`SELECT * FROM ${name}`)
          .all()
          .map((row) => ({ ...row }));
  }
  return found;
}

interface Listed {
  readonly name: string;
  readonly leases: readonly (LeaseRef & { readonly node: Address })[];
}

for (const release of releases)
  describe(`the providers' data of release ${release.version}`, () => {
    const since = (version: string) => (isAtLeast(release, version) ? it : () => undefined);
    const life = new Lifetime();
    const nodes: { stateDir: string; state: DaemonState; rows: Record<string, object[]> }[] = [];
    let fixture: Fixture;
    let config: OracleConfig;
    let key: SpendingKey;

    async function open(folder: string): Promise<DaemonState> {
      const links = { ...config.links, program: await storeProgram() };
      const { deployment } = networkOf(config);
      return openState({ ...config, ...filesIn(folder), links }, deployment, life, {
        warn: (_, event) => assert.fail(event),
      });
    }
    const filesIn = (folder: string) => ({
      stateDir: join(folder, "state"),
      keystore: join(folder, "keystore.json"),
      passwordFile: join(folder, "password"),
    });

    before(async () => {
      fixture = openFixture(release);
      key = keyOf(fixture);
      config = loadConfig(fixture.path("newNode", "node.yaml"), {});
      for (const name of readdirSync(fixture.path("nodes"))) {
        const folder = fixture.path("nodes", name);
        const { stateDir } = filesIn(folder);
        nodes.push({ stateDir, rows: rowsIn(stateDir), state: await open(folder) });
      }
    });
    after(() => life.stop());

    const stateOf = (node: Address): DaemonState =>
      nodes.find(({ state }) => state.account.address === node)?.state ?? assert.fail();

    /** Reads only the chunks that a node would send to this consumer. */
    const readerOf =
      ({ blobs }: DaemonState, consumer = key.account.address): ReadPart =>
      (name) =>
        blobs.read(name, { prefix: readablePinPrefix(consumer) });

    /** Finds a run's last lease in the journal of its provider. */
    function leaseOf(run: string): { state: DaemonState; lease: LeaseRecord } {
      const [last] = fixture.answer<Listed[]>("list").find(({ name }) => name === run)?.leases ?? [];
      const state = stateOf(last?.node ?? assert.fail(run));
      return { state, lease: (last && state.leases.find(last)) ?? assert.fail(run) };
    }

    /** Decrypts a single tree, such as a volume's, and returns the folder with its files. */
    async function decryptTree(root: Digest, read: ReadPart): Promise<string> {
      const salt = sealedSalt(await read(root)) ?? assert.fail();
      const { name, bytes } = await sealBundle(taskKeyOf(key, salt), [{ tree: root }]);
      return join(await decrypt(key, name, async (one) => (one === name ? bytes : read(one))), "output");
    }

    it("keeps every row of every database", () => {
      for (const { stateDir, rows } of nodes) {
        const migrated = rowsIn(stateDir);
        for (const [table, before] of Object.entries(rows)) {
          assert.equal(migrated[table]?.length, before.length, table);
          assert.partialDeepStrictEqual(migrated[table], before, table);
        }
      }
    });

    it("gives the files and logs of each result, as the release has fetched them", async () => {
      const folders = { done: "done", "grid-1": "grid-sweep/grid-1", "grid-2": "grid-sweep/grid-2" };
      for (const [run, folder] of Object.entries(folders)) {
        const { state, lease } = leaseOf(run);
        const { delivery } = lease.result?.statement ?? assert.fail();
        const { output, log } = contentOf(await decrypt(key, delivery, readerOf(state), true));
        const fetched = contentOf(fixture.path("project", folder));
        assert.deepEqual({ output, log }, { output: fetched.output, log: fetched.log });
      }
    });

    it("has the key, checkpoint and log of an active run", async () => {
      const { state, lease } = leaseOf("active");
      assert.ok(state.leases.live().some(({ taskId }) => taskId === lease.taskId));
      const { seed, salt } = lease.key ?? assert.fail();
      assert.equal(seed, bytesToHex(taskKeyOf(key, salt).reveal()));
      // A run that has moved resumes from the consumer's checkpoint until its node has taken a newer one.
      const digest = lease.checkpoint?.digest ?? lease.key?.checkpoint ?? assert.fail();
      const folder = await decrypt(key, digest, (name) => state.blobs.read(name));
      assert.deepEqual(
        contentOf(join(folder, "output")),
        contentOf(fixture.path("project", "active-checkpoint/output")),
      );
      const log = `${await buffer(state.logs.whole({ ...lease, rank: 0 }))}`;
      assert.match(log, /^step 1 saved$/m);
      assert.ok(fixture.answer<{ logs: { log: string }[] }>("logs active").logs[0]?.log.endsWith(log));
    });

    since("0.2.0")("lists the same volumes, and has a volume's files", async () => {
      type Volume = KeptVolume & { node: Address; project: string; kind: "named"; name: string };
      const { volumes } = fixture.answer<{ volumes: Volume[] }>("volume list");
      for (const { node, id, root, bytes } of volumes)
        assert.partialDeepStrictEqual(stateOf(node).volumes.find(key.account.address, id), {
          bytes,
          ...(root && { root }),
        });
      const volume = volumes.find(({ kind }) => kind === "named") ?? assert.fail();
      const state = stateOf(volume.node);
      const { salt } = volumeKeyOf(key, volume.node, volume);
      const { root } = state.volumes.saves.linesOf({ consumer: key.account.address, id: salt }).at(-1) ?? {};
      assert.deepEqual(
        contentOf(await decryptTree(root ?? assert.fail(), readerOf(state))),
        contentOf(fixture.path("project", "second/output/data")),
      );
    });

    since("0.2.0")("reports the same earnings", () => {
      const lines = readEarnings(nodes[0]?.stateDir ?? "", { from: 0, until: 2 ** 32 });
      assert.deepEqual(
        lines.map(({ earned, fee, ...line }) => ({ ...line, earned: `${earned}`, fee: `${fee}` })),
        fixture.answer<{ lines: object[] }>("node earnings").lines,
      );
    });

    since("0.3.0")("has the brief and the report of each controller", async () => {
      const supervised: string[] = [];
      for (const { state } of nodes)
        for (const { key: secrets, checkpoint } of state.leases.live()) {
          if (secrets?.inputs === undefined) continue;
          const read: ReadPart = (name) => state.blobs.read(name);
          const isOwn = secrets.seed === bytesToHex(taskKeyOf(key, secrets.salt).reveal());
          const brief = isOwn && join(await decryptTree(secrets.inputs, read), CONTROLLER_PATHS.brief);
          if (!brief || !existsSync(brief)) continue;
          const decoded = decodeRecord(BRIEF_FORMAT, readFileSync(brief, "utf8"));
          const records = decoded.group
            ? untouchedMembers([groupText.decode(decoded.group)], [])
            : decoded.records.map((text) => recordText.decode(text));
          assert.equal(records[0]?.consumer, keysOfBrief(decoded)[0].account.address);
          const saved = await decrypt(key, checkpoint?.digest ?? assert.fail(), read);
          const report = decodeReport(readFileSync(join(saved, "output", REPORT_FILE), "utf8"));
          assert.deepEqual(report.records.map(({ id }) => id).sort(), records.map(({ id }) => id).sort());
          supervised.push(...records.map(({ name }) => name));
        }
      const roles = isAtLeast(release, "0.6.0") ? ["duo-server", "duo-trainer"] : [];
      assert.deepEqual(supervised.sort(), [...roles, "managed"]);
    });

    since("0.3.0")("restores a node from its backup", async (t) => {
      const { state, rows } = nodes[0] ?? assert.fail();
      const folder = scratchFolder();
      await stageBackup(filesIn(folder), createReadStream(fixture.path("nodeBackup")), t.signal);
      const restored = await open(folder);
      assert.equal(restored.account.address, state.account.address);
      // A backup leaves out the caches.
      const found = rowsIn(filesIn(folder).stateDir);
      for (const table of [
        "oracle.sqlite leases",
        "logs.sqlite logs",
        "sales.sqlite payments",
        "volumes.sqlite saves",
      ])
        assert.partialDeepStrictEqual(found[table], rows[table] ?? assert.fail(table));
      assert.deepEqual(await restored.blobs.partsOf(["saved/"]), await state.blobs.partsOf(["saved/"]));
    });

    it("reads the settings and the key that `node init` wrote", async () => {
      const made = fixture.answer<{ node: Address; owner: Address }>(
        "node init --dir node --name frozen --region Berlin --gpu-rate 2.5 --cpu-rate 0.05 --address 127.0.0.1",
      );
      assert.partialDeepStrictEqual(config, { provider: "frozen", region: "Berlin", owner: made.owner });
      const secret = await readKeystore(config.keystore, readKeystorePassword(config));
      assert.equal(privateKeyToAddress(secret.reveal() as Hex), made.node);
    });
  });

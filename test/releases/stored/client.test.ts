/** What the command of each release has stored: its state folder, its results, and its orders on the chain. */

import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { after, before, describe, it, mock } from "node:test";
import { readKeyFile } from "@dekuper/client";
import { connect, type NodeDekuper, readTaskFile } from "@dekuper/client/node";
import { specDigest } from "@dekuper/protocol";
import type { Hex } from "viem";
import { findNetwork } from "../../../cli/src/context/network-file.ts";
import { restoreDataForLease } from "../../../packages/client/src/data/restore.ts";
import { findSavedWork } from "../../../packages/client/src/lease/resume/find-saved.ts";
import { resumeTask } from "../../../packages/client/src/lease/resume/resume-task.ts";
import { hasFirstFormatSaves } from "../../../packages/client/src/model/older-formats/save-format.ts";
import type { Run } from "../../../packages/client/src/model/run.ts";
import { decodeRun, encodeRun } from "../../../packages/client/src/model/stored-run.ts";
import { readInputs } from "../../../packages/client/src/node/inputs.ts";
import { readInputsCopy } from "../../../packages/client/src/node/inputs-copy.ts";
import { readOutputCopy } from "../../../packages/client/src/node/output-copy.ts";
import { openArchive } from "../../../packages/client/src/node/provenance/archive.ts";
import {
  archivePathIn,
  readRecordFile,
  recordPathIn,
} from "../../../packages/client/src/node/provenance/record-files.ts";
import { fullAccountOf } from "../../../packages/client/src/run/account-view.ts";
import { budgetOf } from "../../../packages/client/src/run/budget.ts";
import { compareWork } from "../../../packages/client/src/run/namesakes.ts";
import type { RunRecord } from "../../../packages/client/src/run/record.ts";
import { recordText } from "../../../packages/client/src/run/record-format.ts";
import { copiesOf } from "../../../packages/client/src/run/saved-work.ts";
import { revealRecord } from "../../../packages/client/src/run/secrets.ts";
import {
  encryptSpecForOrder,
  type PreparedTask,
  prepareTask,
} from "../../../packages/client/src/task/task.ts";
import { jsonHere } from "../../kit/in-process.ts";
import { startOwnChain } from "../chain.ts";
import { type Fixture, openFixture, TOKEN } from "../fixture.ts";
import { assertKeepsKeys } from "../json-keys.ts";
import { isAtLeast, releases } from "../releases.ts";
import { contentOf, decrypt, keyOf } from "./files.ts";
import { connectOnlyTo, relocate } from "./relocate.ts";

interface Listed {
  readonly name: string;
  readonly taskId: Hex;
  readonly order: { readonly specDigest: Hex };
  readonly leases: readonly { readonly job?: number }[];
}

/** Returns the values of some keys of an object, or of each object in a list. */
const pick = (value: unknown, ...keys: string[]): unknown =>
  Array.isArray(value)
    ? value.map((item) => pick(item, ...keys))
    : Object.fromEntries(Object.entries(value as object).filter(([key]) => keys.includes(key)));

for (const release of releases)
  describe(`a consumer's data of release ${release.version}`, () => {
    const since = (version: string) => (isAtLeast(release, version) ? it : () => undefined);
    const cleanUp = new AsyncDisposableStack();
    let fixture: Fixture;
    let dekuper: NodeDekuper;
    let records: RunRecord[];
    let active: RunRecord;

    before(async () => {
      fixture = openFixture(release);
      const { rpcUrl } = cleanUp.use(await startOwnChain(fixture.path("chain")));
      relocate(fixture, rpcUrl);
      cleanUp.use(connectOnlyTo(rpcUrl));
      // Local copies and endorsements expire.
      mock.timers.enable({ apis: ["Date"], now: fixture.frozenAt });
      cleanUp.defer(() => mock.timers.reset());
      const stateFolder = fixture.path("state");
      const { network } = await findNetwork(undefined, { DEKUPER_STATE: stateFolder });
      dekuper = cleanUp.use(await connect({ network, key: keyOf(fixture), stateFolder }));
      records = await fullAccountOf(dekuper).host.store.all(true);
      active = records.find(({ name }) => name === "active") ?? assert.fail();
    });
    after(() => cleanUp.disposeAsync());

    /** Returns the release's answer to a command line, and the checkout's. */
    async function answersTo<Value>(line: string, words = line.split(" ")): Promise<[Value, Value]> {
      return [fixture.answer(line), await jsonHere({ stateDir: fixture.path("state") }, ...words)];
    }

    /** Builds today's task from one of the release's task files. */
    async function taskOf(name: string, salt?: Hex): Promise<PreparedTask> {
      const { market, key } = dekuper.account.access();
      const file = await readTaskFile(fixture.path("project", `${name}.yaml`));
      const [inputs, token] = await Promise.all([readInputs(file, fixture.path("project")), market.token()]);
      return prepareTask({
        file,
        inputs,
        network: market.network,
        token,
        key,
        salt,
        env: { TOKEN },
        project: "p",
      });
    }

    it("has a record of each run, with the spec that was ordered", () => {
      // A record stores no secret in the clear.
      const digestOf = ({ spec }: Run): Hex =>
        specDigest({ ...spec, env: { ...spec.env, ...("TOKEN" in spec.env && { TOKEN }) } });
      const listed = fixture.answer<Listed[]>("list").filter(({ leases }) => leases.length > 0);
      const runs = new Map(records.flatMap(({ name, run }) => (run ? [[`${name} ${run.taskId}`, run]] : [])));
      assert.deepEqual([...runs.keys()].sort(), listed.map(({ name, taskId }) => `${name} ${taskId}`).sort());
      // An order has the digest of only the first job on its machine.
      for (const { name, taskId, order } of listed.filter(({ leases }) => !leases[0]?.job))
        assert.equal(digestOf(runs.get(`${name} ${taskId}`) ?? assert.fail()), order.specDigest, name);
    });

    since("0.3.0")("knows the budget of each managed run, also once its record is rewritten", () => {
      const managed = records.filter(({ controller }) => controller !== undefined);
      assert.notEqual(managed.length, 0);
      for (const record of records) {
        const rewritten = recordText.decode(recordText.encode(record));
        const defaultBudget = record.budget?.isDefault ? BigInt(record.budget.amount) : undefined;
        const budget = managed.includes(record) ? 1_000_000n : defaultBudget;
        assert.deepEqual([budgetOf(record), budgetOf(rewritten)], [budget, budget], record.name);
        assert.equal(Object.hasOwn(rewritten.run ?? {}, "budget"), false);
      }
    });

    since("0.4.0")("rebuilds each group from its members, and stores it with its next change", async () => {
      const { groups, host } = fullAccountOf(dekuper);
      const byName = Map.groupBy(records, ({ trial }) => trial?.sweep);
      for (const name of isAtLeast(release, "0.6.0") ? ["grid", "duo"] : ["grid"]) {
        const members = (byName.get(name) ?? []).toSorted(
          (one, other) => (one.trial?.number ?? 0) - (other.trial?.number ?? 0),
        );
        const id = members[0]?.trial?.sweepId ?? assert.fail(name);
        await groups.update(id, (group) => group && { ...group });
        const kind = name === "duo" ? "roles" : "sweep";
        assert.partialDeepStrictEqual(await host.store.groups.load(id), {
          name,
          kind,
          members: members.map(({ id }) => ({ id })),
        });
      }
      assert.deepEqual(
        (await dekuper.findGroup("grid")).members.map(({ values }) => values),
        [{ LR: "1" }, { LR: "2" }],
      );
    });

    since("0.3.0")("decrypts the secrets of an active run", async () => {
      assert.notEqual(active.run?.spec.env.TOKEN, TOKEN);
      assert.equal((await revealRecord(active, keyOf(fixture))).run?.spec.env.TOKEN, TOKEN);
    });

    it("knows where an active run is, and where its result goes", () => {
      const { folder } = fixture.answer<{ folder: string }>("run --detach --to active");
      const { node } = fixture.answer<{ node: Hex }>(
        isAtLeast(release, "0.2.0") ? "move active" : "run --detach --to active",
      );
      assert.deepEqual(
        [active.folder, active.run?.leases.map((lease) => lease.node), active.isClosed ?? false],
        [folder, [node], false],
      );
    });

    it("has the copy of an active run's checkpoint", async () => {
      const copies = fullAccountOf(dekuper).host.files.checkpoints(active)(0);
      const { digest } = (await copies.newest()) ?? assert.fail();
      const folder = await decrypt(keyOf(fixture), digest, (name) => copies.read(name));
      assert.deepEqual(
        contentOf(join(folder, "output")),
        contentOf(fixture.path("project", "active-checkpoint/output")),
      );
    });

    it("knows the format of each run's saves, also after writing the record again", () => {
      const runs = records.flatMap(({ run }) =>
        run ? [run, decodeRun(encodeRun(run)) ?? assert.fail()] : [],
      );
      assert.deepEqual([...new Set(runs.map(hasFirstFormatSaves))], [!isAtLeast(release, "0.2.0")]);
    });

    it("orders a stored spec again without the needs that a node would decline", async () => {
      for (const { spec } of records.flatMap(({ run, task }) => [run ?? [], task ?? []].flat())) {
        const { needs: _, ...rest } = spec;
        assert.deepEqual((await encryptSpecForOrder(keyOf(fixture), spec, 60)).spec, rest);
      }
    });

    it("recognizes the task of a finished run, and no other", async () => {
      const done = records.find(({ name }) => name === "done");
      const task = await taskOf("done");
      const other = { ...task, spec: { ...task.spec, command: ["true"] } };
      assert.equal(await compareWork(fullAccountOf(dekuper), done, task), "same");
      assert.equal(await compareWork(fullAccountOf(dekuper), done, other), "changed");
    });

    it("resumes an active run from the local copies, with each file in its folder", async () => {
      const { market, key } = dekuper.account.access();
      const run = active.run ?? assert.fail();
      const saved =
        (await findSavedWork({
          key,
          run,
          ...copiesOf(fullAccountOf(dekuper), { ...active, folder: fixture.path("project", "active") }),
        })) ?? assert.fail();
      const { task, facts } = await resumeTask({
        market,
        key,
        saved,
        task: await taskOf("active", saved.salt),
      });
      assert.deepEqual([task.spec.needs, facts.changedInputs], [undefined, []]);
      const { checkpoint, output, parts } = await restoreDataForLease(task, 0);
      const read = (name: Hex) => (parts.find((part) => part.name === name) ?? assert.fail()).seal();
      for (const [bundle, folder] of [
        [checkpoint, "active-checkpoint"],
        [output, "active"],
      ] as const)
        assert.deepEqual(
          contentOf(join(await decrypt(key, bundle ?? assert.fail(), read), "output/model")),
          contentOf(fixture.path("project", folder, "output/model")),
        );
      assert.deepEqual(
        task.restore?.outputs[0]?.index.files.filter(({ work }) => work),
        [],
      );
    });

    since("0.2.0")("has the copy of an active run's inputs", async () => {
      const [folder = ""] = globSync(
        fixture.path("state", "runs/*/inputs", active.task?.inputs ?? active.id),
      );
      const { files } = (await readInputsCopy(folder)) ?? assert.fail();
      assert.deepEqual(files.map(({ path }) => path).sort(), ["data/bytes", "words.txt"]);
      for (const file of files)
        assert.deepEqual(
          Buffer.from(await file.read(0, file.size)),
          readFileSync(fixture.path("project", file.path)),
        );
    });

    it("recognizes each file of a result folder as the run's own", async () => {
      const { files, edited } = (await readOutputCopy(fixture.path("project", "done"))) ?? assert.fail();
      const delivered = fixture.answer<{ files: object[] }>("run --to done").files;
      const sorted = files.toSorted((one, other) => one.path.localeCompare(other.path));
      assert.deepEqual([pick(sorted, "path", "size"), edited], [delivered, []]);
    });

    it("reads the task files", async () => {
      const paths = globSync(fixture.path("project", "*.yaml"));
      assert.notEqual(paths.length, 0);
      for (const path of paths)
        assert.equal((await readTaskFile(path)).name, basename(path, ".yaml").replace("saved", "plain"));
    });

    it("lists the same runs, leases, payments and balance", async () => {
      const [stopped, current] = await answersTo<Listed[]>("list");
      // The jobs without a lease were cancelled only after the state folder was copied.
      const released = stopped.map((run) => (run.leases.length > 0 ? run : { ...run, state: "waiting" }));
      const keys = ["name", "taskId", "state", "paid", "leases", "order", "orderedAt", "allowance"];
      assert.equal(current.length, released.length);
      assert.partialDeepStrictEqual(current, pick(released, ...keys));
      assertKeepsKeys("list", released, current);
      const [before, now] = await answersTo("account show");
      assert.deepEqual(pick(now, "address", "free", "tokens"), pick(before, "address", "free", "tokens"));
    });

    since("0.7.0")("has each job of a list, also those that shared an order or never started", async () => {
      for (const name of ["ended", "open"]) {
        const { trials } = fixture.answer<{ trials: { id: Hex; name: string; values: object }[] }>(
          `show ${name}`,
        );
        const { members } = await dekuper.findGroup(name);
        assert.deepEqual(
          members.map(({ run, values }) => ({ id: run.id, name: run.name, values })),
          pick(trials, "id", "name", "values"),
        );
      }
      const ended = await dekuper.findGroup("ended");
      assert.equal(`${ended.cost}`, fixture.answer<{ cost: string }>("show ended").cost);
      const waiting = records.find(({ name }) => name === "open-3");
      assert.match(waiting?.task?.spec.command.join(" ") ?? "", /echo third/);
    });

    since("0.7.0")("knows that a deleted run is gone", async () => {
      assert.ok(records.find(({ name }) => name === "gone")?.deletion);
      await assert.rejects(dekuper.attach("gone"), { code: "NOT_FOUND" });
    });

    since("0.7.0")("finds that an interrupted withdrawal went through", async () => {
      const { payments } = dekuper.account.access().market;
      const [payment = assert.fail(), ...others] = payments.unfinished();
      assert.deepEqual([payment.kind, payment.amount, others], ["withdrawal", "250000", []]);
      assert.equal(await payments.check(payment), "paid");
    });

    since("0.7.0")("has a run's record, and its files in the state folder and in its result", async () => {
      const folder = fixture.path("project", "done");
      const record = JSON.parse(readFileSync(recordPathIn(folder), "utf8"));
      assert.partialDeepStrictEqual(await readRecordFile(folder), pick(record, "id", "command", "uploads"));
      const stored = globSync(fixture.path("state", "runs/*/sources/*.zip"));
      assert.equal(stored.length, 1);
      for (const path of [...stored, archivePathIn(folder)]) {
        const { files, read } = await openArchive(path);
        assert.deepEqual(files.map(({ path }) => path).sort(), ["data/bytes", "words.txt"]);
        for (const file of files)
          assert.deepEqual(Buffer.from(await read(file)), readFileSync(fixture.path("project", file.path)));
      }
    });

    since("0.3.0")("lists the same allowances, and opens their key files", async () => {
      const [released, current] = await answersTo<{ name: string; address: Hex }[]>("allowance list --all");
      assert.partialDeepStrictEqual(current, released);
      const { account } = readKeyFile(readFileSync(fixture.path("project", "ci.key"), "utf8"));
      assert.equal(account.address, released.find(({ name }) => name === "ci")?.address);
    });

    since("0.4.0")("verifies a result by its receipt", async () => {
      const [released, current] = await answersTo("verify done", ["verify", fixture.path("project", "done")]);
      assert.partialDeepStrictEqual(current, { isVerified: true });
      assert.partialDeepStrictEqual(current, pick(released, "verified", "results"));
      assertKeepsKeys("verify", released, current);
    });

    since("0.5.0")("has the same trust policy and endorsements", async () => {
      const [released, current] = await answersTo("trust show");
      assert.partialDeepStrictEqual(current, pick(released, "exists", "endorsers", "nodes"));
      const [endorsed, found] = await answersTo("endorsement list");
      assert.partialDeepStrictEqual(found, endorsed);
    });

    since("0.6.0")("has the same approvals", async () => {
      const [released, current] = await answersTo<object[]>("approve --list");
      assert.notEqual(released.length, 0);
      assert.partialDeepStrictEqual(current, pick(released, "approved"));
    });
  });

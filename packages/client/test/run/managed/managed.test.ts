import { deepEqual, doesNotMatch, equal, match, ok, rejects, throws } from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { cp } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { connect } from "@dekuper/client";
import {
  costOf,
  type DekuperError,
  type Digest,
  digestOf,
  MAX_RUN_SECONDS,
  type RequestOf,
} from "@dekuper/protocol";
import { type Hex, stringToBytes } from "viem";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import type { CheckpointStore } from "../../../src/data/checkpoint.ts";
import type { ResultSink } from "../../../src/data/sink.ts";
import { bytesFile } from "../../../src/data/sources.ts";
import { newSpendingKey } from "../../../src/model/keys.ts";
import { decodeRecord } from "../../../src/model/record-format.ts";
import { leaseKey } from "../../../src/model/run.ts";
import { openCheckpointStore } from "../../../src/node/checkpoint-folder.ts";
import { ControllerDisk } from "../../../src/node/controller-disk.ts";
import { folderSink } from "../../../src/node/folder-sink.ts";
import { checkpointsFolder } from "../../../src/node/host/copy-folders.ts";
import { exportControllerCopies, importControllerCopies } from "../../../src/node/host/held-copies.ts";
import { readOutputCopy } from "../../../src/node/output-copy.ts";
import { BRIEF_FORMAT, CONTROLLER_PATHS, controllerInputsOf } from "../../../src/run/managed/brief.ts";
import { expectedOrders, planGas } from "../../../src/run/managed/gas.ts";
import { hasOutlivedRuns } from "../../../src/run/managed/lost.ts";
import { requireManageable } from "../../../src/run/managed/manageable.ts";
import {
  controllerTime,
  proposeManaged,
  requireDistinctLabels,
  trustedNodes,
} from "../../../src/run/managed/proposal.ts";
import {
  decodeReport,
  encodeReport,
  encodeReportedRecord,
  refundAddressAfter,
  withControllerReport,
  withReport,
} from "../../../src/run/managed/report.ts";
import { overviewOf } from "../../../src/run/overview.ts";
import { newRecord } from "../../../src/run/phase.ts";
import { planRequest, planRun } from "../../../src/run/plan.ts";
import type { RunRecord, RunRequest } from "../../../src/run/record.ts";
import { cliTaskSettings } from "../../../src/task/hiring-task.ts";
import { encryptSpecForOrder, type PreparedTask } from "../../../src/task/task.ts";
import { address, aNetwork, aRun, aSpec, busybox } from "../../builders.ts";

const [NOW, HOUR] = [1_000, 3_600];
const run = aRun();
const controller = { allowance: "managed.0a1b2c3d", runs: 1 };
const aRecord = (change: Partial<RunRecord>): RunRecord =>
  newRecord({ id: run.taskId, consumer: run.consumer, name: "train", createdAt: 0, controller, ...change });
const aTask = (change: Partial<PreparedTask> = {}) =>
  ({ spec: aSpec(), budget: 5_000_000n, ...change }) as PreparedTask;

describe("a task that is to be managed", () => {
  const refused: Record<string, Partial<PreparedTask>> = {
    budget: { budget: undefined },
    keep: { spec: aSpec({ keep: 60 }) },
    volumes: { spec: aSpec({ volumes: ["data"] }) },
    "output.to": { copyTo: "s3://bucket/results" },
    inputs: { sources: [{ from: "run://earlier/model" }] },
  };
  for (const [field, change] of Object.entries(refused))
    it(`is refused for its ${field}`, () => {
      requireManageable(aTask(), [address(1)]);
      throws(() => requireManageable(aTask(change), [address(1)]), { code: "USAGE", details: { field } });
    });

  it("needs a named provider, or a closed market", () => {
    const [named, only, listed] = [[address(1)], [address(2)], [address(3)]];
    const [closed, chosen] = [aNetwork({ providers: listed }), aTask({ choice: { only } })];
    deepEqual(
      [trustedNodes(closed, chosen, named), trustedNodes(closed, chosen), trustedNodes(closed, aTask(), [])],
      [named, only, listed],
    );
    deepEqual(trustedNodes(aNetwork(), aTask()), []);
  });

  it("reports all missing flags at once", () => {
    throws(() => requireManageable(aTask({ budget: undefined }), []), {
      message: /needs a `budget`.*\n.*could take the budget, and read the data/,
      hint: /--budget.*\n.*--controller/,
    });
  });

  it("is refused if the chain could not tell its trials apart", () => {
    const namesOf = (length: number) => [1, 2].map((trial) => `${"a".repeat(length)}-${trial}`);
    requireDistinctLabels(namesOf(30));
    throws(() => requireDistinctLabels(namesOf(31)), { code: "USAGE" });
  });
});

describe("a controller's size", () => {
  it("has an hour or a day to wait, time for trials in a row and for replacements, and no more than 30 days", () => {
    deepEqual(controllerTime(8 * HOUR, 1, false), { seconds: 11 * HOUR, waitSeconds: HOUR });
    deepEqual(controllerTime(8 * HOUR, 1, true), { seconds: 34 * HOUR, waitSeconds: 24 * HOUR });
    deepEqual(controllerTime(HOUR, 11, true), { seconds: 36 * HOUR, waitSeconds: 34 * HOUR });
    deepEqual(controllerTime(MAX_RUN_SECONDS, 1, true), { seconds: MAX_RUN_SECONDS, waitSeconds: 600 });
  });

  /** Two trusted nodes with this much disk. The run prefers the first. */
  async function proposed(
    diskMiB: number,
    {
      free = 10n ** 9n,
      duration = HOUR,
      coin = 10n ** 18n,
      mibHour = 0n,
      settings = {},
      interruptible = false,
      budget = 5_000_000n,
      maxDuration = Infinity,
    } = {},
  ) {
    const [key, token] = [newSpendingKey(), { symbol: "USDC", decimals: 6 }];
    const nodes = [1, 2].map((number) => ({
      ...{ address: address(number), paid: 1n, isRetired: false },
      offer: {
        ...{ name: `provider${number}`, addresses: [], region: "", isolation: "user-namespace" },
        machines: [{ gpus: 0, vCpus: 8, memoryMiB: 8_192, storageMiB: diskMiB, count: 1 }],
        ...(interruptible && number === 2 && { interruptible: { noticeSeconds: 120 } }),
        rates: { gpuHour: 0n, vCpuHour: 36_000n * BigInt(number) },
      },
    }));
    const network = aNetwork({ images: { dekuper: busybox }, providers: nodes.map((node) => node.address) });
    const market = {
      network,
      nodes: async () => nodes,
      token: async () => token,
      coinFor: async (orders: number) => BigInt(orders) * 1_000n,
      funds: async () => ({ coin }),
      requireRevision: async () => undefined,
    };
    const ask = async (node: Hex, _: string, { envelope }: RequestOf<"offer">) =>
      envelope.duration > maxDuration
        ? { refused: { reason: "too-long" } }
        : {
            workers: 1,
            ratePerHour: 36_000n * BigInt(node) + mibHour * BigInt(envelope.resources.storageMiB),
            hasImage: true,
          };
    const spec = aSpec({ duration, resources: { ...aSpec().resources, storageMiB: 2 ** 20 } });
    const task = aTask({
      ...(await encryptSpecForOrder(key, spec, HOUR)),
      budget,
      choice: { interruptible },
    });
    const signer = { key, market, links: { ask, isSilent: () => false } } as never;
    return proposeManaged(signer, task, settings, async (own) => {
      const offers = nodes.flatMap(({ address: node }) =>
        own.choice?.never?.includes(node) ? [] : ({ node, ratePerHour: 1_200_000n } as never),
      );
      return {
        task: own,
        offers,
        hires: 1,
        ways: [],
        declined: [],
        token,
        trials: 1,
        account: { free, leases: [] },
        problem: undefined as DekuperError | undefined,
      };
    });
  }

  it("never goes to an interruptible node, although its run may", async () => {
    const { controller, task } = await proposed(2 ** 22, { interruptible: true });
    deepEqual([controller?.node, task.choice?.interruptible], [address(1), true]);
    const named = await proposed(2 ** 22, { interruptible: true, settings: { controller: [address(2)] } });
    match(named.problem?.message ?? "", /provider2: its owner could preempt the controller\.$/);
  });

  it("holds two copies of a terabyte where disk is free, at another provider than the run, and adds its price to the budget", async () => {
    const { controller: own, task, problem } = await proposed(2 ** 22);
    deepEqual([own?.roomBytes, own?.warnings, problem], [2 * 2 ** 40, [], undefined]);
    deepEqual([own?.node, task.choice?.never], [address(2), [address(2)]]);
    equal(own?.total, 5_000_000n + 20n * BigInt((own?.seconds ?? 0) + 600));
  });

  it("takes less disk if no provider has that, and warns of that and of its 30 days", async () => {
    const { controller: own } = await proposed(2 ** 13, { duration: MAX_RUN_SECONDS });
    equal(own?.roomBytes, 6 * 2 ** 30);
    match(own?.warnings.join(" ") ?? "", /about 3.0 GiB.*ends after 30d/);
  });

  it("is small where disk costs money, unless the user sets it", async () => {
    const withDisk = (controllerDisk?: string) =>
      proposed(2 ** 22, { mibHour: 1n, settings: { controllerDisk } });
    const [usual, set] = [(await withDisk()).controller, (await withDisk("200Gi")).controller];
    deepEqual([usual?.roomBytes, set?.roomBytes, set?.warnings], [12 * 2 ** 30, 200 * 2 ** 30, []]);
    match((await withDisk("9Ti")).problem?.hint ?? "", /lower --controller-disk/);
    await rejects(withDisk("200"), { code: "USAGE", message: /such as 200Gi/ });
  });

  it("has gas for each trial, provider and day, at ten times the fee", () => {
    const orders = [
      expectedOrders({ duration: HOUR }, 1),
      expectedOrders({ duration: HOUR }, 256),
      expectedOrders({ duration: MAX_RUN_SECONDS, providers: 2 }, 1),
    ];
    deepEqual(
      orders.map((count) => planGas(count, 1n, 10_000n).coin),
      [50n, 5_150n, 650n],
    );
    equal(planGas(5, 0n, 0n).coin, 0n, "a chain without fees");
  });

  it("raises no warning with the default disk, and any gas that a deposit leaves as it is", async () => {
    for (const coin of [10_000n, 20_000n])
      deepEqual(
        (await proposed(2 ** 22, { coin, mibHour: 1n, duration: 8 * HOUR })).controller?.warnings,
        [],
      );
  });

  it("has as much overtime for preemptions as budget, balance, provider and the snapshot's week allow", async () => {
    const hoursWith = async (change: Parameters<typeof proposed>[1]): Promise<number> => {
      const { controller: own, problem } = await proposed(2 ** 22, { interruptible: true, ...change });
      ok(own !== undefined && problem === undefined);
      equal(own.seconds, 3 * HOUR + 600 + own.overtimeSeconds);
      equal(own.atMost, costOf(own.ratePerHour, own.seconds + 600));
      return own.overtimeSeconds / HOUR;
    };
    // The run and a move cost 1.50, the controller 0.12 without overtime, and each further hour 0.036.
    equal(await hoursWith({ budget: 1_860_000n }), 10);
    equal(await hoursWith({ budget: 1_400_000n }), 0);
    equal(await hoursWith({ free: 5_120_000n }), 0);
    equal(await hoursWith({ budget: 10n ** 8n }), 168);
    equal(await hoursWith({ budget: 10n ** 8n, maxDuration: 72 * HOUR }), 42);
    equal(await hoursWith({ interruptible: false }), 0);
  });

  it("warns if a long run has gas only for a smaller rise, and is a problem if it lacks today's", async () => {
    const { controller: own, problem } = await proposed(2 ** 22, { coin: 23_000n, duration: 48 * HOUR });
    deepEqual([own?.coin, own?.feeHeadroom, problem], [9_000n, 1.5, undefined]);
    match(own?.warnings.join() ?? "", /fees rise more than 1.5 times.* to 0x/);
    equal((await proposed(2 ** 22, { coin: 9_999n })).problem?.code, "INSUFFICIENT_GAS");
  });

  it("is a problem if the balance lacks it, or no trusted provider takes it", async () => {
    equal((await proposed(2 ** 22, { free: 5_000_000n })).problem?.code, "INSUFFICIENT_FUNDS");
    match((await proposed(100)).problem?.message ?? "", /No provider that you trust takes the controller/);
  });
});

describe("a managed run's plan", () => {
  const facts = { taken: new Set<string>(), canDeliver: true };
  const here = { ...controller, isHere: true };

  it("hires only where the controller is, or once it is gone", () => {
    const kinds = [controller, here, { ...controller, goneAt: 1 }].map(
      (one) => planRun(aRecord({ controller: one }), facts, NOW).kind,
    );
    deepEqual(kinds, ["wait", "hire", "hire"]);
  });

  it("orders nothing while an order of a forgotten record may be on its way, but stops", () => {
    const record = aRecord({ controller: here, unsureUntil: NOW });
    deepEqual(
      [NOW - 1, NOW].map((now) => planRun(record, facts, now).kind),
      ["wait", "catch-up"],
    );
    const wishes: RunRequest[] = [
      { id: "a", kind: "extend", seconds: 60 },
      { id: "b", kind: "stop", now: true, why: { reason: "requested" } },
    ];
    deepEqual(
      wishes.map((request) => planRequest({ ...record, run }, request, NOW - 1).kind),
      ["wait", "stop"],
    );
  });

  it("gives up the wait while the controller could still see the run to its end", () => {
    const record = aRecord({ controller: { ...here, waitsUntil: NOW }, terms: { waits: true } });
    deepEqual(
      [NOW, NOW + 1].map((now) => planRun(record, facts, now).kind),
      ["hire", "conclude"],
    );
  });
});

describe("a controller's report", () => {
  it("keeps a run active whose order this machine's RPC does not know yet", () => {
    const known = { key: newSpendingKey(), tasks: [], record: aRecord({ run }) };
    const isActive = (supervisor: object | undefined) => overviewOf({ ...known, supervisor }, NOW).isActive;
    deepEqual([isActive({ isController: true }), isActive(undefined)], [true, false]);
  });

  const task = { spec: aSpec(), prepaid: HOUR, notify: "https://example.org/hook" };

  it("has no task and no secrets, and changes no path or task of the machine that reads it", () => {
    const theirs = aRecord({ run, task, secrets: "0x5ec2e7", folder: "/etc", isDelivered: true });
    const text = encodeReport({ at: 1, records: [encodeReportedRecord(theirs)] });
    doesNotMatch(text, /example\.org|5ec2e7/);
    const { folder, isDelivered, task: own, run: told } = withReport(aRecord({ folder: "/got" }), theirs);
    deepEqual([folder, isDelivered, own, told], ["/got", undefined, undefined, run]);
    equal(decodeReport(text).records[0]?.run?.taskId, run.taskId);
  });

  it("is refused if it is damaged, newer, or has an id that could name another file", () => {
    const sly = (change: Partial<RunRecord>) =>
      encodeReport({ at: 1, records: [encodeReportedRecord(aRecord(change))] });
    for (const text of [
      "",
      "{}",
      sly({ id: "../../key" as Hex }),
      sly({ run: { ...run, taskId: "../x" as Hex } }),
    ])
      throws(() => decodeReport(text), { code: "MESSAGE_INVALID" });
    throws(() => decodeReport('{"version":3}'), { code: "VERSION_UNSUPPORTED" });
  });

  it("neither settles nor postpones a stop that this machine has recorded", () => {
    const stop: RunRequest = { id: "a", kind: "stop", now: true, why: { reason: "requested" } };
    const retries = { "wish a": { tries: 1, againAt: 2 * NOW, error: {} as never } };
    const reported = aRecord({ wishes: [{ ...stop, settledAt: NOW }], retries, isClosed: true });
    const merged = withControllerReport(aRecord({ wishes: [stop] }), reported, true);
    deepEqual([merged.wishes, planRequest(merged, stop, NOW).kind], [[stop], "stop"]);
  });

  it("has the newest key as its refund address, whichever machine asked last", () => {
    const [first, second, third] = [address(1), address(2), address(3)];
    const rotations = [{ from: [first, second], to: third }, { from: [first], to: second }, undefined];
    const refundTo = rotations.reduce(refundAddressAfter, first);
    equal(decodeReport(encodeReport({ at: 1, records: [], refundTo })).refundTo, third);
  });

  it("that closes the last run leaves the controller twenty minutes to end", () => {
    const closed = aRecord({ isClosed: true, controller: { ...controller, runs: 2, toldAt: NOW * 1_000 } });
    deepEqual(
      [1_200, 1_201].map((seconds) => hasOutlivedRuns([closed, closed], NOW + seconds)),
      [false, true],
    );
    for (const runs of [[], [closed], [closed, aRecord({})]]) ok(!hasOutlivedRuns(runs, NOW + HOUR));
  });

  it("leaves a wish that the controller lacks, and an answer that it has forgotten", () => {
    const [first, second] = ["a", "b"].map((id): RunRequest => ({ id, kind: "extend", seconds: 60 })) as [
      RunRequest,
      RunRequest,
    ];
    const wishes = [{ ...first, settledAt: NOW }, second];
    deepEqual(withReport(aRecord({ wishes }), aRecord({ wishes: [first] })).wishes, wishes);
  });
});

describe("a controller's files", () => {
  it("are whole in its own pod, whatever ranks and names the run's inputs have", async () => {
    const files = [{ ...bytesFile("brief.json", stringToBytes("mine")), rank: 1, mode: 0o755 }];
    const brief = {
      allowance: "",
      key: "0x",
      parent: address(1),
      records: [],
      waitSeconds: 0,
      roomBytes: 0,
    } as const;
    const laid = controllerInputsOf(brief, { files }).files;
    deepEqual(
      laid.map(({ path, rank }) => [path, rank]),
      [
        [CONTROLLER_PATHS.brief, undefined],
        [CONTROLLER_PATHS.page(0), undefined],
        [CONTROLLER_PATHS.file(0, 0), undefined],
      ],
    );
    const listed = JSON.parse(Buffer.from((await laid[1]?.read(0, 1_000)) ?? []).toString());
    deepEqual(listed.files, [{ path: "brief.json", mode: 0o755, mtime: 0, rank: 1 }]);
  });

  it("keep each role's inputs apart", async () => {
    const brief = {
      allowance: "",
      key: "0x",
      parent: address(1),
      records: [],
      waitSeconds: 0,
      roomBytes: 0,
    } as const;
    const folderOf = (name: string) => ({ files: [bytesFile(name, stringToBytes(name))] });
    const inputs = new Map([
      ["0x01", folderOf("trainer.py")],
      ["0x02", folderOf("server.py")],
    ] as const);
    const laid = controllerInputsOf(brief, inputs).files;
    const read = async (path: string) =>
      Buffer.from((await laid.find((file) => file.path === path)?.read(0, 1_000)) ?? []).toString();
    const text = await read(CONTROLLER_PATHS.brief);
    deepEqual(decodeRecord(BRIEF_FORMAT, text).pagesOfRoles, { "0x01": [0, 1], "0x02": [1, 2] });
    equal(await read(CONTROLLER_PATHS.file(1, 0)), "server.py");
  });

  async function save(store: CheckpointStore, fill: number, size: number): Promise<Digest> {
    const bytes = new Uint8Array(size).fill(fill);
    const digest = digestOf(bytes);
    await store.expect?.(new Set([digest]), size);
    await store.save(digest, bytes);
    await store.commit({ digest, size, takenAt: fill, parts: [{ name: digest, size }] });
    return digest;
  }

  it("stay within its storage: the older checkpoint gives way, and one that is too large is refused", async () => {
    const folder = scratchFolder();
    const store = new ControllerDisk(folder, 25_000).limitStore(openCheckpointStore(folder), "train");
    const [first, , third] = [
      await save(store, 1, 10_000),
      await save(store, 2, 10_000),
      await save(store, 3, 10_000),
    ];
    equal(await store.size(first), undefined);
    await rejects(save(store, 4, 20_000), { code: "DISK_FULL" });
    equal((await store.newest())?.digest, third);
  });

  it("share its disk between the outputs and checkpoints that are copied at the same time", async () => {
    const folder = scratchFolder();
    const disk = new ControllerDisk(folder, 25_000);
    const store = disk.limitStore(openCheckpointStore(join(folder, "saves")), "first");
    const sink = disk.limitSink(await folderSink(join(folder, "result")), "second");
    await sink.reserve?.(20_000);
    await rejects(save(store, 1, 10_000), { code: "DISK_FULL" });
    await sink.abort();
    await save(store, 1, 10_000);
    await rejects(async () => sink.reserve?.(20_000), { message: /^The output needs 19.5 KiB/ });
  });

  it("name the market's RPCs, and not the user's own", async () => {
    const network = aNetwork({ images: { dekuper: busybox }, rpcUrls: ["https://own.example/secret"] });
    const dekuper = await connect({
      network,
      key: newSpendingKey(),
      publicRpcUrls: ["https://public.example"],
    });
    const { prelude } = cliTaskSettings(dekuper.account.access().market.network, "/state");
    await dekuper.close();
    match(prelude, /"rpcUrls":\["https:..public.example"\]/);
    doesNotMatch(prelude, /own\.example/);
  });

  it("become the copies of its user's machine if the run has lost its provider", async () => {
    const [pod, held, home] = [scratchFolder(), scratchFolder(), scratchFolder()];
    const vacancies = { [leaseKey(run.leases[0] as never)]: { kind: "lost", until: NOW } as const };
    const record = aRecord({ run, folder: join(pod, "result") });
    const digest = await save(openCheckpointStore(join(checkpointsFolder(pod, record), "0")), 1, 100);
    const sink = await folderSink(join(pod, "result"));
    await sink.begin(run.spec.salt);
    const file = await sink.file({ path: "output/model", size: 1, mode: 0o644, mtime: 0, content: digest });
    await file.write(stringToBytes("w")).then(file.close);
    await sink.commit();
    await exportControllerCopies(pod, record, held);
    ok(!existsSync(join(held, "result")), "a provider that works has all");
    await exportControllerCopies(pod, { ...record, vacancies }, held);
    // A download gives the files other dates.
    const fetch = (to: ResultSink) =>
      cp(held, join((to as typeof sink).folder, "own"), { recursive: true }).then(() => "own");
    await importControllerCopies(home, record, join(home, "got"), fetch);
    equal((await openCheckpointStore(join(checkpointsFolder(home, record), "0")).newest())?.digest, digest);
    const { files = [], edited } = (await readOutputCopy(join(home, "got"))) ?? {};
    deepEqual([files.map(({ onDisk = "" }) => readFileSync(onDisk, "utf8")), edited], [["w"], []]);
  });
});

import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { describe, it } from "node:test";
import { findOffers, isSameWork, warningsOf, whyNotKept } from "@dekuper/client";
import {
  type AnswerOf,
  type Envelope,
  lowestRateOf,
  misfitOf,
  type PricedMachine,
  parseTaskFile,
  type RequestOf,
  type TaskSpec,
} from "@dekuper/protocol";
import type { Address } from "viem";
import { DEFAULT_CPU_TASK_SIZE } from "../../../../protocol/src/task/default-resources.ts";
import type { MarketNode } from "../../../src/chain/nodes.ts";
import { noProviderError } from "../../../src/lease/order/no-provider.ts";
import { newSpendingKey } from "../../../src/model/keys.ts";
import { listPriceOf } from "../../../src/model/list-price.ts";
import type { Run } from "../../../src/model/run.ts";
import { sizedSpec, withStorageFor } from "../../../src/model/sizing.ts";
import { cudaInConfig, cudaOfImage } from "../../../src/task/image-cuda.ts";
import { asFirstRelease } from "../../../src/task/older-formats/first-release.ts";
import { type PreparedTask, prepareTask } from "../../../src/task/task.ts";
import { address, aNetwork, aRun } from "../../builders.ts";
import { anOffer } from "../../operator.ts";

const GIB = 1024;
const token = { symbol: "USDC", decimals: 6, address: address(14) };
const settings = { network: aNetwork(), token, key: newSpendingKey() };
const rates = { gpuHour: 2_000_000n, vCpuHour: 50_000n };

/** Memory and storage are in GiB. */
function machine(gpus: number, vCpus: number, memory: number, storage: number, more = {}): PricedMachine {
  const sizes = { vCpus, memoryMiB: memory * GIB, storageMiB: storage * GIB };
  return { gpus, gpuModel: "H100", ...sizes, count: 4, gpuHour: rates.gpuHour, ...more };
}
const LARGE = machine(8, 192, 2000, 14_000);
const SMALL = machine(1, 4, 16, 50);

interface Provider {
  readonly machines: PricedMachine[];
  /** What is free now. Default: all. */
  readonly free?: PricedMachine[];
  /** The storage that the node's own disk allows, in GiB. It offers half. */
  readonly disk?: number;
}

function answerOf(
  { machines, free = machines, disk }: Provider,
  { resources, workers }: Envelope,
): AnswerOf<"offer"> {
  if (misfitOf(resources, workers, { isolation: "container", machines: free }))
    return { refused: { reason: "busy" } };
  const spare = disk === undefined ? {} : { spareStorageMiB: (disk * GIB) / 2 };
  if (resources.storageMiB > (disk ?? Infinity) * GIB) return { refused: { reason: "disk" }, ...spare };
  const ratePerHour = lowestRateOf({ rates, machines: free }, resources, workers);
  return { workers, ratePerHour, hasImage: true, links: { door: ["a.example:1"] }, ...spare };
}

const taskOf = (fields: string, imageCuda?: string): Promise<PreparedTask> =>
  prepareTask({
    ...settings,
    imageCuda,
    file: parseTaskFile(`name: x\ntemplate: batch\ncommand: ls\nduration: 50m\n${fields}`),
  });

async function search(wanted: string | PreparedTask, ...providers: Provider[]) {
  const task = typeof wanted === "string" ? await taskOf(wanted) : wanted;
  const nodes = providers.map(({ machines }, at): MarketNode => {
    const keys = { publicKey: "0x", owner: address(99), isRetired: false } as const;
    return {
      address: address(at),
      seenAt: 1,
      paid: 1n,
      ...keys,
      offer: anOffer({ name: `p${at}`, machines, rates }),
    };
  });
  let requests = 0;
  const ask = async (node: Address, kind: string, { envelope }: RequestOf<"offer">) => {
    if (kind === "measure") return { bytesPerSecond: 1e8, roundTripMs: 1 };
    requests++;
    return answerOf(providers[Number(node)] as Provider, envelope);
  };
  const market = { nodes: async () => nodes, token: async () => token };
  const found = await findOffers({ market, links: { isSilent: () => false, ask } as never, task });
  const hired = found.offers.slice(0, found.hires);
  const spec = sizedSpec(task, hired);
  return { ...found, spec, size: sizeIn(spec), warnings: warningsOf(task, hired), requests };
}

const sizeIn = ({ resources: { vCpus, memoryMiB, storageMiB } }: TaskSpec) => [
  vCpus,
  memoryMiB / GIB,
  storageMiB / GIB,
];
const kinds = ({ warnings }: Awaited<ReturnType<typeof search>>) => warnings.map(({ kind }) => kind);

describe("what a task with GPUs leaves out", () => {
  it("follows its GPUs, as does the output's limit, and costs one request", async () => {
    const found = await search("gpu: 8x H100", { machines: [LARGE] });
    deepEqual([found.size, found.warnings, found.requests], [[64, 256, 800], [], 1]);
    equal(found.spec.output.maxBytes, 800 * 2 ** 30);
    deepEqual(sizeIn((await taskOf("gpu: 8x H100")).spec), [64, 256, 800]);
  });

  it("is divided among the jobs on a GPU, which only tasks with a single one can share", async () => {
    const found = await search("gpu: H100\nperGpu: 4", { machines: [LARGE] });
    deepEqual([found.size, found.warnings], [[2, 8, 25], []]);
    deepEqual((await search("gpu: H100\nperGpu: 4", { machines: [SMALL] })).size, [1, 3, 10]);
    equal((await taskOf("gpu: 2\nperGpu: 1")).spec.perGpu, undefined);
    await rejects(taskOf("perGpu: 2"), /perGpu.*expected 1 in a task with no GPU/);
    await rejects(taskOf("gpu: 2\nperGpu: 2"), /expected 1 in a task with 2 GPUs/);
    await rejects(taskOf("gpu: 1\nworkers: 2\nperGpu: 2"), /with several workers/);
  });

  it("makes one GPU cost its list price, on large, tiny and mixed machines", async () => {
    const other = { ...SMALL, gpuModel: "L4" };
    for (const machines of [
      [LARGE],
      [SMALL],
      [machine(8, 4, 4, 50)],
      [LARGE, SMALL],
      [LARGE, other],
    ] as const) {
      const [quote] = (await search("gpu: H100", { machines: [...machines] })).offers;
      deepEqual(listPriceOf(machines[0], { machines, rates }), {
        ratePerHour: quote?.ratePerHour,
        size: quote?.fit?.size,
      });
    }
  });

  it("leaves alone what the file sets, and a task without GPUs", async () => {
    const found = await search("gpu: 2\nmemory: 5Gi\noutput: { maxSize: 1Gi }", { machines: [LARGE] });
    deepEqual([found.size, found.spec.output.maxBytes], [[16, 5, 200], 2 ** 30]);
    deepEqual((await search("", { machines: [LARGE] })).size, [1, 1, 2]);
  });

  it("fits each provider of a mixed market, at the list price of its GPUs", async () => {
    const { offers } = await search("gpu: 1", { machines: [LARGE] }, { machines: [SMALL] });
    deepEqual(
      offers.map(({ fit, ratePerHour }) => [fit?.size, ratePerHour]),
      [
        [{ vCpus: 3, memoryMiB: 12 * GIB, storageMiB: 40 * GIB }, 2_150_000n],
        [{ vCpus: 8, memoryMiB: 32 * GIB, storageMiB: 100 * GIB }, 2_400_000n],
      ],
    );
  });

  it("is the same at all providers of one run", async () => {
    const found = await search("gpu: 1\nproviders: 2", { machines: [LARGE] }, { machines: [SMALL] });
    deepEqual([found.hires, found.size], [2, [3, 12, 40]]);
  });

  it("finds an offer wherever the values of releases up to 0.2.0 do, within `rate` and `budget`", async () => {
    const dear = machine(8, 192, 2000, 14_000, { gpuHour: 2_300_000n });
    const markets: Provider[][] = [
      [{ machines: [LARGE] }, { machines: [dear] }],
      [{ machines: [machine(1, 1, 1, 2)] }],
      [{ machines: [LARGE], free: [machine(1, 1, 1, 2)] }],
      [{ machines: [LARGE], disk: 2 }],
      [{ machines: [LARGE, dear], free: [dear] }],
    ];
    const limits = ["", "rate: 2.05", "rate: 2.35", "budget: 2.05", "budget: 2.4", "rate: 2"];
    const hired = async (task: PreparedTask, providers: Provider[]) =>
      (await search(task, ...providers)).offers.map(({ provider, workers }) => provider + workers).sort();
    for (const more of [...limits, "providers: 2\nrate: 4.4", "workers: 1-4\nrate: 6.2"]) {
      const today = await taskOf(`gpu: 1\n${more}`);
      const before = await taskOf(`gpu: 1\ncpu: 1\nmemory: 1Gi\nstorage: 2Gi\n${more}`);
      for (const [at, providers] of markets.entries())
        deepEqual(await hired(today, providers), await hired(before, providers), `${more} in market ${at}`);
    }
  });

  it("has the processors that the limits pay for, and says if they are few", async () => {
    deepEqual((await search("gpu: 8\nrate: 18", { machines: [LARGE] })).size, [40, 256, 800]);
    deepEqual((await search("gpu: 8\nbudget: 18.05", { machines: [LARGE] })).size, [21, 256, 800]);
    const tight = await search("gpu: 8\nrate: 16.1", { machines: [LARGE] });
    match(tight.warnings[0]?.message ?? "", /leaves only `cpu: 2` for 8 GPUs/);
  });

  it("takes the storage that a node's own disk can spare", async () => {
    deepEqual((await search("gpu: 8", { machines: [LARGE], disk: 400 })).size, [64, 256, 200]);
    deepEqual((await search("gpu: 8", { machines: [LARGE], disk: 1000 })).size, [64, 256, 500]);
  });

  it("hires a nearly full machine last, although it is cheapest, and then warns", async () => {
    const full = { machines: [LARGE], free: [machine(1, 2, 4, 500, { gpuHour: 1_000_000n })] };
    equal((await search("gpu: 1", full, { machines: [LARGE] })).offers[0]?.provider, "p1");
    deepEqual(kinds(await search("gpu: 1", full)), ["small-machine"]);
  });

  it("holds /dev/shm, and saved files of a terabyte with their next copy", async () => {
    equal((await search("gpu: 1\nshm: 64Gi", { machines: [LARGE] })).size[1], 128);
    const task = withStorageFor(await taskOf("gpu: 8"), 2 ** 40);
    const found = await search(task, { machines: [machine(8, 64, 512, 1500)] }, { machines: [LARGE] });
    deepEqual([found.offers.length, found.size[2]], [1, 2048]);
  });

  it("is no larger at a run's next provider, and smaller only if no other has room", async () => {
    const task = await taskOf("gpu: 1");
    const before = { vCpus: 4, memoryMiB: 16 * GIB, storageMiB: 50 * GIB };
    const next = { ...task, sizing: task.sizing && { ...task.sizing, before } };
    deepEqual((await search(next, { machines: [SMALL] }, { machines: [LARGE] })).size, [4, 16, 50]);
    deepEqual((await search(next, { machines: [SMALL] })).size, [3, 12, 40]);
  });

  it("is at least the default of SkyPilot, in its files", async () => {
    const text = "resources: { accelerators: 'H100:2', image_id: 'docker:busybox', cpus: 3 }\nrun: ls";
    const task = await prepareTask({
      ...settings,
      file: parseTaskFile(text, "x.yaml", "x", { duration: "1h" }),
    });
    deepEqual((await search(task, { machines: [LARGE] })).size, [3, 64, 200]);
    deepEqual((await search(task, { machines: [machine(2, 8, 32, 100)] })).size, [3, 32, 100]);
  });
});

describe("a run whose size has followed its provider", async () => {
  const task = await taskOf("gpu: 1\nkeep: 10m");
  const runAt = async (provider: PricedMachine): Promise<Run> => {
    const { spec, offers } = await search(task, { machines: [provider] });
    return { ...aRun({ fit: offers[0]?.fit }), inputs: undefined, spec, sizing: task.sizing };
  };
  const { resources } = task.spec;
  const spec = {
    ...task.spec,
    resources: { ...resources, ...DEFAULT_CPU_TASK_SIZE },
    output: { maxBytes: 2 ** 31 },
  };
  const released = { ...aRun(), inputs: undefined, spec };

  it("is the work of its file on any machine, as is a run of release 0.2.0 or 0.1.0", async () => {
    const oldest = { ...released, spec: { ...spec, output: { maxBytes: 2 ** 30 } } };
    for (const run of [await runAt(LARGE), await runAt(SMALL), released]) ok(await isSameWork(run, task));
    ok(await isSameWork(oldest, asFirstRelease(task, oldest)));
    equal(await isSameWork(await runAt(SMALL), await taskOf("gpu: 1\nkeep: 10m\nmemory: 64Gi")), false);
  });

  it("keeps its machine for the same file, unless the files have outgrown its disk", async () => {
    const run = await runAt(SMALL);
    deepEqual([whyNotKept(run, task), whyNotKept(released, task)], [undefined, undefined]);
    equal(whyNotKept(run, await taskOf("gpu: 1\nkeep: 10m\ncpu: 16")), "resources");
    equal(whyNotKept(run, withStorageFor(task, 41 * 2 ** 30, "volumesMiB")), "resources");
  });
});

describe("a setting that raises the price", () => {
  const machines = [machine(8, 40, 24, 250)];

  it("is named with a value that costs the list price", async () => {
    const { warnings, offers } = await search("gpu: 1\ncpu: 1\nmemory: 8Gi", { machines });
    const message =
      "A worker with 8Gi of memory pays for 2.67 GPUs at p0, not 1. Up to `memory: 3Gi` costs the list price.";
    deepEqual([warnings, offers[0]?.ratePerHour], [[{ kind: "raised-price", message }], 5_383_333n]);
    const cheap = await search("gpu: 1\ncpu: 1\nmemory: 3Gi", { machines });
    deepEqual([cheap.warnings, cheap.offers[0]?.ratePerHour], [[], 2_050_000n]);
  });

  it("is only explained if a recipe has sized the worker", async () => {
    const { warnings } = await search("gpu: 1\ncpu: 1\nmemory: 8Gi\nenv: {RECIPE: chat, DATA_VERSION: abc}", {
      machines,
    });
    const message = "A worker with 8Gi of memory pays for 2.67 GPUs at p0, not 1. The price includes this.";
    deepEqual(warnings, [{ kind: "raised-price", message }]);
  });
});

describe("the CUDA version of an image", async () => {
  const task = await taskOf("gpu: 1", "13.1");
  const driver = (cuda?: string, gpuHour = 2_000_000n) => ({ ...LARGE, cuda, gpuHour });
  const old = { machines: [driver("12.8", 1_000_000n)] };

  it("is read from a tag, the network file, or the image's configuration", () => {
    for (const [named, version] of [
      ["pytorch/pytorch:2.7.1-cuda12.8-cudnn9-runtime", "12.8"],
      [`nvcr.io/nvidia/cuda:13.0.1-base@sha256:${"a".repeat(64)}`, "13.0"],
      ["a.example/pytorch-training:2.5.1-gpu-py311-cu124", "12.4"],
      ["torch", "12.6"],
      ["nvcr.io/nvidia/pytorch:25.03-py3", undefined],
      ["cuda12.example/python:3.13", undefined],
    ] as const)
      equal(cudaOfImage(named, { imageCuda: { torch: "12.6" } }), version, named);
    const history = [{ created_by: "RUN |2 CUDA_VERSION=12.1.1 /bin/sh -c true" }];
    equal(cudaInConfig(JSON.stringify({ history })), "12.1");
    equal(cudaInConfig(JSON.stringify({ history, config: { Env: ["CUDA_VERSION=12.8.1"] } })), "12.8");
  });

  it("puts a cheaper provider with too old a driver last, and warns if it is the only one", async () => {
    for (const other of ["13.0", undefined]) {
      const found = await search(task, old, { machines: [driver(other)] });
      deepEqual(
        [found.offers[0]?.provider, found.warnings, found.spec.resources.cuda],
        ["p1", [], undefined],
      );
    }
    deepEqual(kinds(await search(task, old)), ["old-driver"]);
    deepEqual(kinds(await search(await taskOf("gpu: 1\ncuda: 12.0", "13.1"), old)), []);
  });

  it("chooses among a provider's machines", async () => {
    const { spec } = await search(task, { machines: [driver("12.8"), driver("13.0")] });
    equal(spec.resources.cuda, "13.0");
    ok(await isSameWork({ spec, sizing: task.sizing }, task));
  });

  it("keeps a run from going on at a provider with too old a driver", async () => {
    const next = { ...task, sizing: task.sizing && { ...task.sizing, before: DEFAULT_CPU_TASK_SIZE } };
    equal((await search(next, old)).declined[0]?.words, "needs CUDA 13.0, the node names 12.8");
  });
});

describe("a task without a GPU", () => {
  const defaults = "cpu: 2\nmemory: 8Gi\nstorage: 10Gi";

  it("learns the real price of one GPU, if that is lower", async () => {
    const provider = { machines: [machine(8, 40, 24, 250)] };
    const [{ cheaperGpu }, { offers }] = [await search(defaults, provider), await search("gpu: 1", provider)];
    ok(cheaperGpu);
    equal(cheaperGpu.ratePerHour, offers[0]?.ratePerHour);
    equal((await search(defaults, { machines: [LARGE] })).cheaperGpu, undefined);
  });
});

it("blames a budget that is too low, even if the market also has strangers", async () => {
  const { declined } = await search("gpu: 1\nbudget: 1", { machines: [LARGE] });
  const stranger = {
    node: address(9),
    provider: "",
    words: "",
    isForNow: false,
    distrust: "stranger",
  } as const;
  const { message, hint } = noProviderError({ budget: 1n }, [stranger, ...declined]);
  match(`${message} ${hint}`, /^The task's budget is too low: p0 may cost .* raise `budget`\.$/);
});

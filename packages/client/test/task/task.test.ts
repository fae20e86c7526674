import { deepEqual, equal, notEqual, ok, rejects, throws } from "node:assert/strict";
import { describe, it } from "node:test";
import { isSameWork } from "@dekuper/client";
import {
  type Digest,
  decodeSpec,
  HAND_OVER_SECONDS,
  type Network,
  openIndex,
  openRoot,
  parseTaskFile,
  specDigest,
  type TaskSpec,
  type TreePart,
} from "@dekuper/protocol";
import { stringToBytes, zeroHash } from "viem";
import { bytesFile } from "../../src/data/sources.ts";
import { sendTask } from "../../src/lease/upload/inputs.ts";
import { newSpendingKey, runName, taskKeyOf } from "../../src/model/keys.ts";
import { imageOf, type PreparedTask, prepareTask } from "../../src/task/task.ts";
import { address, aNetwork, busybox } from "../builders.ts";
import { folderOf } from "../bundle-builder.ts";

const key = newSpendingKey();
const hello = `
name: hello
template: batch
command: echo hello > /output/greeting
resources:
  duration: 10m
`;

function prepare(text: string, inputs: Readonly<Record<string, string>> = {}, more: object = {}) {
  return prepareTask({
    file: parseTaskFile(text),
    network: aNetwork(),
    token: { symbol: "USDC", decimals: 6 },
    key,
    inputs: folderOf(inputs),
    ...more,
  });
}

describe("prepareTask", () => {
  it("fills in what the file leaves out", async () => {
    const { spec, order, rateCap, budget } = await prepare(hello);
    equal(spec.image, busybox);
    deepEqual(spec.command, ["sh", "-c", "echo hello > /output/greeting"]);
    deepEqual(spec.resources, {
      gpus: 0,
      gpuModel: "",
      vCpus: 1,
      memoryMiB: 1024,
      storageMiB: 2048,
      shmMiB: 0,
      isolation: "container",
    });
    deepEqual([spec.duration, spec.idle, spec.output.maxBytes], [600, 0, 2 * 1024 ** 3]);
    deepEqual([spec.workers, spec.grace, spec.inputBytes], [1, 30, 0]);
    deepEqual([rateCap, budget], [undefined, undefined]);
    // A short run is paid ahead as a whole.
    deepEqual([order.duration, order.prepaid], [600 + HAND_OVER_SECONDS, 600 + HAND_OVER_SECONDS]);
  });

  it("takes the number of workers, their time to end and the size of /dev/shm", async () => {
    const text = hello.replace("10m", "10m\n  shm: 512Mi");
    const { spec } = await prepare(`${text}workers: 8\ngrace: 1m\n`);
    deepEqual([spec.workers, spec.grace, spec.resources.shmMiB], [8, 60, 512]);
    await rejects(prepare(text.replace("512Mi", "2Gi")), /resources\.shm: .*expected at most the memory/);
  });

  it("runs lines as a script that ends at the first mistake, and arguments as they are", async () => {
    const commandOf = async (command: string) =>
      (await prepare(hello.replace("echo hello > /output/greeting", command))).spec.command;
    deepEqual(await commandOf('["pip install x", "python a.py"]'), [
      "sh",
      "-c",
      "set -e\npip install x\npython a.py",
    ]);
    deepEqual(await commandOf('[echo, "a b"]'), ["echo", "a b"]);
  });

  it("lets the output be as large as the storage, unless the file says otherwise", async () => {
    const text = `${hello}  storage: 40Gi\n`;
    equal((await prepare(text)).spec.output.maxBytes, 40 * 1024 ** 3);
    equal((await prepare(`${text}output: { maxSize: 1Mi }\n`)).spec.output.maxBytes, 1024 ** 2);
  });

  it("needs a provider that knows `output.exclude` only if it excludes something", async () => {
    const specOf = async (list: string) =>
      (await prepare(`template: batch\ncommand: ls\nduration: 1h\noutput: { exclude: ${list} }`)).spec;
    const [some, none] = [await specOf("[data/]"), await specOf("[]")];
    deepEqual(some.output.exclude, ["data/"]);
    equal(none.output.exclude, undefined);
  });

  it("takes a setup, and has none by itself", async () => {
    equal((await prepare(`${hello}setup: pip install x\n`)).spec.setup, "pip install x");
    equal((await prepare(`${hello}setup: [one, two]\n`)).spec.setup, "one\ntwo");
    ok(!("setup" in (await prepare(hello)).spec));
  });

  it("takes limits from the file, and hides the run's name in the order", async () => {
    const { order, rateCap, budget, spec } = await prepare(
      `${hello.replace("10m", "6h")}budget: 40 USDC\nrate: 1.5\nprepaid: 2h\nidle: 30m\n`,
    );
    deepEqual([budget, rateCap, order.prepaid, spec.idle], [40_000_000n, 1_500_000n, 7_200, 1_800]);
    equal(runName(key, order), "hello");
    notEqual(runName(newSpendingKey(), order), "hello");
  });

  it("gives nodes sealed parts, which the task's key opens: the spec, and the tree of the inputs", async () => {
    const { spec, sealedSpec, inputs } = await prepare(hello, { "data/a": "x".repeat(200_000), empty: "" });
    const taskKey = taskKeyOf(key, spec.salt);
    deepEqual(decodeSpec(await taskKey.open(await sealedSpec.seal()), specDigest(spec)), spec);
    const { root, parts } = (await inputs?.sealed()) ?? { root: sealedSpec.name, parts: [] };
    const read = async (name: string) =>
      (await parts.find((part) => part.name === name)?.seal()) ?? new Uint8Array();
    const { files } = await openIndex(taskKey, await openRoot(taskKey, root, read), read);
    deepEqual(
      files.map((file) => [file.path, file.size]),
      [
        ["data/a", 200_000],
        ["empty", 0],
      ],
    );
    ok(spec.inputBytes >= 200_000);
  });

  it("reads no input before it is sent, and then once", async () => {
    let reads = 0;
    const file = bytesFile("a", stringToBytes("data"));
    const counting = {
      ...file,
      read: (offset: number, length: number) => {
        reads++;
        return file.read(offset, length);
      },
    };
    const { sealedSpec, inputs } = await prepare(hello, {}, { inputs: { files: [counting] } });
    equal(reads, 0);
    const arrived = new Map<Digest, Uint8Array>();
    const put = async (_: unknown, __: unknown, { name, seal }: TreePart) =>
      void arrived.set(name, await seal());
    await sendTask({ put }, address(1), { taskId: zeroHash, index: 0 }, { sealedSpec, inputs });
    equal(reads, 1);
    const tree = await inputs?.sealed();
    deepEqual(
      new Set(arrived.keys()),
      new Set([sealedSpec.name, ...(tree?.parts ?? []).map(({ name }) => name)]),
    );
    equal(reads, 1);
  });

  it("knows the same work again, although each task has a salt of its own", async () => {
    const [one, two, other] = await Promise.all([
      prepare(hello, { a: "1" }),
      prepare(hello, { a: "1" }),
      prepare(hello, { a: "2" }),
    ]);
    notEqual(one.order.specDigest, two.order.specDigest);
    equal(await isSameWork(one, two), true);
    equal(await isSameWork(one, other), false);
    // A run may have fewer workers than its task allows.
    const [across, any] = await Promise.all([
      prepare(`${hello}workers: 8\nproviders: 2-4\n`),
      prepare(`${hello}workers: 8\nproviders: any\n`),
    ]);
    const isSame = (task: PreparedTask, spread: Partial<TaskSpec>) =>
      isSameWork(task, { ...task, spec: { ...task.spec, ...spread } });
    equal(await isSame(across, { workers: 4, providers: 2 }), true);
    equal(await isSame(across, { workers: 2, providers: 2 }), false);
    equal(await isSame(any, { workers: 8, providers: 4 }), true);
    equal(await isSameWork(across, any), false);
  });

  it("spreads the workers evenly over providers, and says what would fit", async () => {
    const spreadOf = async (text: string) => {
      const { workers, providers, minProviders } = (await prepare(hello + text)).spec;
      return [workers, providers, minProviders];
    };
    deepEqual(await spreadOf("providers: 3\n"), [3, 3, undefined]);
    deepEqual(await spreadOf("workers: 8\nproviders: 1-4\n"), [8, 4, 1]);
    deepEqual(await spreadOf("workers: 8\nproviders: any\n"), [8, undefined, 64]);
    await rejects(
      spreadOf("workers: 3\nproviders: 2\n"),
      /workers: got 3, expected a multiple of 2, the number of providers, such as 4/,
    );
    await rejects(spreadOf("workers: 2-4\nproviders: 2\n"), /workers: got 2-4, expected one number/);
  });

  it("takes a bare variable's value from the environment of the command", async () => {
    const text = `${hello}env: [WANDB_KEY, "A=1=2"]\n`;
    const { spec } = await prepare(text, {}, { env: { WANDB_KEY: "secret" } });
    deepEqual(spec.env, { WANDB_KEY: "secret", A: "1=2" });
    await rejects(prepare(text), { code: "ENV_MISSING" });
  });

  it("refuses an amount in another token, and a file that is a folder too", async () => {
    await rejects(prepare(`${hello}budget: 40 DAI\n`), /budget: got 40 DAI, expected an amount in USDC/);
    await rejects(prepare(hello, { a: "1", "a/b": "2" }), /inputs: got a as a file and as a folder/);
  });

  it("refuses a task without image or command", async () => {
    const bare = "name: x\nresources: { duration: 1m }\n";
    await rejects(prepare(bare), /image: got nothing/);
    await rejects(prepare(`${bare}template: batch\n`), /command: got nothing/);
  });
});

describe("imageOf", () => {
  const imageFrom = (text: string, network: Network) => imageOf(parseTaskFile(text), network);

  it("refuses a tag, and names the images that the network knows", () => {
    const tagged = hello.replace("template: batch", "image: python:3");
    throws(() => imageFrom(tagged, aNetwork()), /got "python:3".*\(busybox\)/);
  });

  it("refuses a local image on another network", () => {
    throws(() => imageFrom(hello, aNetwork({ local: false })), { code: "IMAGE_INVALID" });
  });
});

describe("a task that asks for CUDA or RDMA", () => {
  const withResources = (lines: string) => prepare(`${hello}${lines}`);

  it("keeps the version as it is written", async () => {
    const { spec } = await withResources("  gpu: 8\n  cuda: 12.10\ninterconnect: rdma\n");
    deepEqual([spec.resources.cuda, spec.resources.interconnect], ["12.10", "rdma"]);
    for (const [written, read] of [
      ["13", "13.0"],
      ["12.4.1", "12.4"],
      ["12.4+", "12.4"],
    ])
      equal((await withResources(`  gpu: 1\n  cuda: ${written}\n`)).spec.resources.cuda, read);
  });

  it("may come with a compute capability, or a range of them", async () => {
    for (const [written, read] of [
      ["7.5", "7.5"],
      ["8.0", "8.0"],
      ["12+", "12.0"],
      ["5 - 9.0", "5.0-9.0"],
    ])
      equal((await withResources(`  gpu: 1\n  capability: ${written}\n`)).spec.resources.capability, read);
    for (const written of ["75", "sm_80", "9.0-7.0", "8.10"])
      await rejects(
        async () => withResources(`  gpu: 1\n  capability: "${written}"\n`),
        /capability such as 7.5/,
      );
    await rejects(withResources("  capability: 8\n"), /because the task has `capability`/);
  });

  it("is refused without GPUs, or with a version that is none", async () => {
    await rejects(withResources("  cuda: 12.4\n"), /resources.gpu.*because the task has `cuda`/);
    await rejects(async () => withResources("  gpu: 1\n  cuda: cu124\n"), /a version such as 12.4/);
  });
});

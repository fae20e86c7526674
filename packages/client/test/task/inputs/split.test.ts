import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { warningsOf } from "@dekuper/client";
import {
  envelopeOf,
  leaseInputBytes,
  parseTaskFile,
  type SourceFolder,
  type TreePart,
} from "@dekuper/protocol";
import { zeroAddress, zeroHash } from "viem";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { sendTask } from "../../../src/lease/upload/inputs.ts";
import { newSpendingKey } from "../../../src/model/keys.ts";
import { pinBucketInput } from "../../../src/node/bucket/inputs.ts";
import { readInputs, summariseInputs } from "../../../src/node/inputs.ts";
import { copyInputs, readInputsCopy } from "../../../src/node/inputs-copy.ts";
import { layOutPicked } from "../../../src/task/picked-inputs.ts";
import { hubSource } from "../../../src/task/sources/hub.ts";
import { pinInputs } from "../../../src/task/sources/pin.ts";
import type { InputSource } from "../../../src/task/sources/source.ts";
import { type PreparedTask, prepareTask } from "../../../src/task/task.ts";
import { aNetwork } from "../../builders.ts";
import { newHome, Project } from "../../project-folder.ts";

newHome();
const settings = { network: aNetwork(), token: { symbol: "USDC", decimals: 6 }, key: newSpendingKey() };
const SPLIT = { from: "sets/data", split: true };
const SIZES = { a: 50_000, b: 30_000, "c/1": 20_000, "c/2": 20_000, d: 10_000, e: 10_000 };
const texts = Object.fromEntries(
  Object.entries(SIZES).map(([name, size]) => [`sets/data/${name}`, name.padEnd(size)]),
);
const project = new Project({ ...texts, "train.py": "print()" });

const fileOf = (fields: object) =>
  parseTaskFile(JSON.stringify({ name: "a", template: "batch", command: "ls", duration: "1m", ...fields }));
async function load(fields: object, from = project) {
  const file = fileOf(fields);
  const inputs = await readInputs(file, from.folder);
  return { inputs, task: await prepareTask({ ...settings, file, inputs }) };
}
const ranksIn = (entries: SourceFolder["files" | "links"] = []) =>
  Object.fromEntries(entries.map(({ path, rank }) => [path.replace("sets/data/", ""), rank]));

describe("an input with `split`", () => {
  const ranks = { a: 0, b: 1, "c/1": 1, "c/2": 0, d: 1, e: 1 };

  it("gives each worker whole files of about the same bytes, on a disk and in a browser alike", async () => {
    const fields = { workers: 2, inputs: ["train.py", SPLIT] };
    const { inputs } = await load(fields);
    assert.deepEqual(ranksIn(inputs.files), { ...ranks, "train.py": undefined });
    assert.deepEqual(summariseInputs(inputs)?.shares, [
      { files: 2, bytes: 70_000 },
      { files: 4, bytes: 70_000 },
    ]);
    const picked = Object.entries({ ...texts, "train.py": "" }).map(([path, text]) => ({
      path,
      blob: new Blob([text]),
    }));
    assert.deepEqual(
      ranksIn((await layOutPicked(fileOf(fields), picked.reverse(), [])).files),
      ranksIn(inputs.files),
    );
  });

  it("deals files of one size in turn, also the matches of a pattern", async () => {
    const { inputs } = await load(
      { workers: 3, inputs: [{ from: "*.tar", split: true }] },
      new Project([..."01234"].map((at) => `${at}.tar`)),
    );
    assert.deepEqual(
      inputs.files.map(({ rank }) => rank),
      [0, 1, 2, 0, 1],
    );
  });

  it("holds beside `.`, takes the links at its second place along, and spares a file that is named by itself", async () => {
    const { inputs } = await load({ workers: 2, inputs: [".", SPLIT, "sets/data/e"] });
    assert.deepEqual(ranksIn(inputs.files), { ...ranks, e: undefined, "train.py": undefined });
    const links = ranksIn(inputs.links);
    assert.deepEqual([links["data/a"], links["data/b"], links["data/e"]], [0, 1, undefined]);
  });

  it("counts only the largest share for `storage` and all for the node's disk", async () => {
    const [whole, split, alone] = [
      (await load({ workers: 2, inputs: [{ from: "sets/data", to: "d" }] })).task.spec,
      (await load({ workers: 2, inputs: [{ ...SPLIT, to: "d" }] })).task.spec,
      (await load({ inputs: [{ ...SPLIT, to: "d" }] })).task.spec,
    ];
    assert.deepEqual([whole.inputBytes, split.inputBytes], [43 * 4096, 23 * 4096]);
    assert.deepEqual([whole.shareBytes, alone.shareBytes], [undefined, undefined]);
    assert.ok(leaseInputBytes(envelopeOf(split)) >= whole.inputBytes);
  });

  it("sends each provider only its own workers' parts, also one that takes over a site", async () => {
    const { task } = await load({ workers: 4, providers: 2, inputs: ["train.py", SPLIT] });
    const sentTo = async (one: PreparedTask, index: number) => {
      const sent: TreePart[] = [];
      await sendTask(
        { put: async (_node, _lease, part) => void sent.push(part) },
        zeroAddress,
        { taskId: zeroHash, index },
        one,
      );
      return sent.flatMap(({ rank, size }) => (rank === undefined ? [] : `${rank}: ${size - 81}`)).sort();
    };
    assert.deepEqual(await sentTo(task, 0), ["0: 50000", "1: 30000"]);
    assert.deepEqual(await sentTo(task, 1), ["0: 30000", "1: 30000"]);
    assert.deepEqual(await sentTo({ ...task, spec: { ...task.spec, site: 1 } }, 0), ["0: 30000", "1: 30000"]);
  });

  it("keeps its shares in the copy from which a run moves", async () => {
    const [{ inputs }, folder] = [await load({ workers: 2, inputs: [SPLIT] }), scratchFolder()];
    await copyInputs(inputs, folder);
    const copy = await readInputsCopy(folder);
    assert.deepEqual([ranksIn(copy?.files), ranksIn(copy?.links)], [ranks, ranksIn(inputs.links)]);
  });

  it("is refused where a worker would lack its share, or nobody would read one", async () => {
    const inputs = [SPLIT];
    await assert.rejects(
      load({ workers: "2-4", inputs }),
      /workers: got 2-4, expected one number with `split`/,
    );
    await assert.rejects(load({ providers: "2-3", inputs }), /providers: got 2-3, expected one number/);
    await assert.rejects(
      load({ workers: 7, inputs }),
      /6 files to split in sets\/data, expected at least one for each of the 7/,
    );
    await assert.rejects(
      load({ workers: 2, inputs: [{ from: "run://a/b", split: true }] }),
      /split only with files of your machine/,
    );
    const forTwo = (await load({ workers: 2, inputs })).inputs;
    await assert.rejects(
      prepareTask({ ...settings, file: fileOf({ workers: 3 }), inputs: forTwo }),
      /for 2 workers/,
    );
    assert.equal((await load({ workers: 2, providers: "any", inputs })).task.spec.workers, 2);
  });
});

describe("a remote input", () => {
  const commit = "0".repeat(40);
  const objects = Object.entries(SIZES).map(([key, size]) => ({ key, size, etag: "1" }));
  const store = {
    list: async () => objects,
    addressOf: () => "https://a.example/",
    linksTo: () => assert.fail(),
  };
  const bucketSource: InputSource = {
    pattern: /^s3:/,
    usage: "",
    pin: (input) => pinBucketInput(input, store, { name: "a", path: "", lister: "" }),
  };
  const hub: typeof fetch = async (url) =>
    Response.json({
      sha: commit,
      siblings: objects.map(({ key, size }) => ({
        rfilename: key,
        ...(`${url}`.endsWith("blobs=true") && { size }),
      })),
    });
  async function specOf(input: unknown, workers: number | string = 2, request = hub) {
    const file = fileOf({ workers, storage: "1Gi", inputs: ["train.py", input] });
    const pinned = await pinInputs([hubSource, bucketSource], { file, request });
    const { spec, inputs } = await prepareTask({
      ...settings,
      ...pinned,
      file,
      inputs: await readInputs({ ...file, inputs: [{ from: "train.py" }] }, project.folder),
    });
    return { ...spec, inputBytes: spec.inputBytes - (inputs?.room ?? 0) };
  }

  for (const from of ["s3://a", "hf://datasets/org/a", `hf://org/a@${commit}`])
    it(`counts in the task's size, with \`split\` as one share: ${from}`, async () => {
      const [whole, split] = [await specOf(from), await specOf({ from, split: true })];
      assert.deepEqual([whole.inputBytes, whole.shareBytes], [140_000, undefined]);
      assert.deepEqual(
        [split.inputBytes, split.shareBytes, split.remoteInputs?.[0]?.split],
        [70_000, 70_000, 2],
      );
      assert.equal((await specOf({ from, split: true }, 1)).remoteInputs?.[0]?.split, undefined);
      await assert.rejects(specOf({ from, split: true }, 7), /6 files to split/);
      await assert.rejects(specOf({ from, split: true }, "2-4"), /one number with `split`/);
    });

  it("works without its size if the Hub does not tell it", async () => {
    const request: typeof fetch = (url) =>
      `${url}`.includes("blobs") ? Promise.reject(new Error("too slow")) : hub(url);
    assert.equal((await specOf("hf://org/a", 2, request)).inputBytes, 0);
    assert.equal(
      (await specOf(`hf://org/a@${commit}`, 2, () => Promise.reject(new Error("offline")))).inputBytes,
      0,
    );
  });
});

it("a task gets a warning only if its checkpoint can be too large for a bucket's objects", async () => {
  const warningsWith = async (storage: string): Promise<string> => {
    const file = fileOf({ workers: 8, storage, checkpoints: "s3://a/b" });
    const task = await prepareTask({ ...settings, file, bucketHost: "s3.example" });
    return warningsOf(task, [{ provider: "one" }])
      .map(({ message }) => message)
      .join();
  };
  assert.equal(await warningsWith("300Gi"), "");
  assert.match(await warningsWith("1000Gi"), /one may not get a checkpoint of more than 5.3 TiB/);
});

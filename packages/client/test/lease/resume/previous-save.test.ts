import { deepEqual, equal } from "node:assert/strict";
import { describe, it } from "node:test";
import { findSavedWork, memorySink } from "@dekuper/client";
import { type BundleInfo, type Digest, LARGE_FILE_BYTES, sealBundle, sealTree } from "@dekuper/protocol";
import { downloadAndCommit } from "../../../src/data/download.ts";
import { openTrees, type SavedTrees } from "../../../src/data/saved-tree.ts";
import { bytesFile } from "../../../src/data/sources.ts";
import type { SavedWorkOptions } from "../../../src/lease/resume/find-saved.ts";
import { newestNumberedSave } from "../../../src/lease/resume/numbered-saves.ts";
import { filesIn, lastSaveTimeOf } from "../../../src/lease/resume/saves.ts";
import { newSpendingKey, taskKeyOf } from "../../../src/model/keys.ts";
import { briefRestartOf } from "../../../src/model/steps.ts";
import { aRun, aSpec } from "../../builders.ts";

const [key, run] = [newSpendingKey(), { ...aRun(), spec: aSpec() }];
const taskKey = taskKeyOf(key, run.spec.salt);
const chunks = new Map<Digest, Uint8Array>();
const read = async (name: Digest): Promise<Uint8Array> => chunks.get(name) ?? new Uint8Array();

/** Seals one list of entries per worker. `a@2` is a file written at time 2, and `a>b` a symlink. `.bin` files are large. */
async function aBundle(...workers: readonly string[]): Promise<BundleInfo> {
  const trees = [];
  for (const entries of workers) {
    const files = [...entries.matchAll(/(\S+)@(\d+)/g)].map(([, path = "", time]) => ({
      ...bytesFile(path, Buffer.alloc(path.endsWith(".bin") ? LARGE_FILE_BYTES : 1, 1)),
      mtime: Number(time),
    }));
    const links = [...entries.matchAll(/(\S+)>(\S+)/g)].map(([, path = "", target = ""]) => ({
      path,
      target,
    }));
    const { root, parts } = await sealTree(taskKey, { files, links });
    for (const part of parts) chunks.set(part.name, await part.seal());
    trees.push({ tree: root });
  }
  const { name, bytes } = await sealBundle(taskKey, trees);
  chunks.set(name, bytes);
  return { digest: name, size: 1, takenAt: 1 };
}

const treesOf = async (...workers: readonly string[]): Promise<SavedTrees> =>
  openTrees(taskKey, (await aBundle(...workers)).digest, read);

async function previousIn(sources: Partial<SavedWorkOptions>): Promise<string | undefined> {
  const saved = await findSavedWork({ key, run, previous: true, ...sources });
  if (saved === undefined) return undefined;
  const trees = [...saved.checkpoints.flat(), ...saved.outputs];
  return [
    ...filesIn(trees).map(({ path, mtime }) => `${path}@${mtime}`),
    ...trees.flatMap((tree) => tree?.index.links ?? []).map(({ path, target }) => `${path}>${target}`),
  ].join(" ");
}

const aSnapshot = async (entries: string, takenAt: number) => ({
  kind: "preferred",
  takenAt,
  output: await aBundle(entries),
});

const PLACES: Record<string, (newest: string, older: string) => Promise<Partial<SavedWorkOptions>>> = {
  "its provider": async (newest, older) => {
    const { output, ...snapshot } = await aSnapshot(newest, 2);
    const status = { phase: "over", snapshot, output, previous: await aSnapshot(older, 1) };
    return { links: { ask: async () => status, get: (_: unknown, name: Digest) => read(name) } as never };
  },
  "a bucket": async (newest, older) => {
    const snapshots = [await aSnapshot(older, 1), await aSnapshot(newest, 2)];
    const packs = [{ slot: 2, parts: [...chunks].map(([name, { length }]) => [name, length]) }];
    const slots: Uint8Array[] = [];
    for (const [sequence, snapshot] of snapshots.entries()) {
      const manifest = { version: 1, sequence, checkpoint: snapshot.output, snapshot, packs };
      slots.push((await taskKey.seal(Buffer.from(JSON.stringify(manifest)))).bytes);
    }
    slots.push(Buffer.concat([...chunks.values()]));
    const read = async (path: string, at: number, size: number) =>
      slots[Number(path.at(-1))]?.subarray(at, at + size);
    return { bucket: { read } as never };
  },
  "this machine's checkpoints": async (newest, older) => ({
    checkpoints: () => ({ newest: () => aBundle(newest), previous: () => aBundle(older), read }) as never,
  }),
};

describe("the previous save of a run", () => {
  for (const [place, sourcesOf] of Object.entries(PLACES))
    it(`comes from ${place}, and is never the newest save again`, async () => {
      for (const [newest, older, expected] of [
        ["a.log@3 last.pt@2", "a.log@1 last.pt@1", "a.log@1 last.pt@1"],
        ["a.log@3 last.pt@2", "a.log@2 last.pt@2", undefined],
        ["args@1 last.pt@2", "args@1", undefined],
        ["eval@3 last.bin@2", "eval@2 last.bin@2", undefined],
        ["c-2/a@2", "c-1/a@1 c-1/b@1", "c-1/a@1 c-1/b@1"],
        ["a.log@2 c-1/a@1 c-1/b@1 c-2/a@2", "a.log@1 c-1/a@1 c-1/b@1", "a.log@1 c-1/a@1 c-1/b@1"],
        ["c-1/a@1 c-1/b@1 c-2/a@3", "c-1/a@1 c-1/b@1 c-2/a@2", "c-1/a@1 c-1/b@1"],
        ["c-1@1 c-2@2 c-3@3 latest>c-3", "c-1@1", "c-1@1 c-2@2 latest>c-2"],
      ] as const)
        equal(await previousIn(await sourcesOf(newest, older)), expected, `${newest} after ${older}`);
    });

  it("comes from the result folder alone if the saves are numbered", async () => {
    const [output, { digest: bundle }] = [memorySink(), await aBundle("c-9/a@1 c-9/b@1 c-10/a@2")];
    await downloadAndCommit({ key, sink: output, bundles: new Map([[0, { bundle, read }]]), spec: run.spec });
    equal(await previousIn({ output }), "c-9/a@1 c-9/b@1");
  });
});

it("the newest numbered save is found with its missing files, and is no shard or data set", async () => {
  for (const [workers, paths, missing = ""] of [
    ["out/checkpoint-900/a@1 out/checkpoint-900/b@1 out/checkpoint-1000/a@2", "out/checkpoint-1000", "b"],
    [
      "meta_1.json@1 model_1.pt@1 optim_1.pt@1 meta_2.json@2 model_2.pt@2",
      "meta_2.json model_2.pt",
      "optim_1.pt",
    ],
    ["s1/rng_0@1 s1/rng_1@1 s2/rng_0@2 s2/rng_1@3", "s2"],
    ["s1/rng_0@1 s1/rng_1@1 s1/rng_2@1 s2/rng_0@2 s2/rng_1@3", "s2", "rng_2"],
    ["s1/__0_0.distcp@1 s2/__0_0.distcp@2|s1/__1_0.distcp@1", "s2", "__1_0.distcp"],
    ["rank0_step1@1 rank0_step2@2|rank1_step1@1 rank1_step2@2", "rank0_step2 rank1_step2"],
    ["version_0/epoch=1.ckpt@1 version_1/epoch=2.ckpt@2 version_1/epoch=3.ckpt@3", "version_1/epoch=3.ckpt"],
    ["gpt2_100.pt@1 gpt2_200.pt@2 gpt2_vocab@0", "gpt2_200.pt"],
    ["epoch=0-step=50.ckpt@1 epoch=0-step=100.ckpt@2", "epoch=0-step=100.ckpt"],
    ["loss0.9-e1.pt@1 loss0.4-e2.pt@2", "loss0.4-e2.pt"],
    ["weights.01.h5@1 weights.02.h5@2", "weights.02.h5"],
    ["model-00001-of-00002@1 model-00002-of-00002@2 rank_0.pt@1 rank_1.pt@2", ""],
    ["model_0.pt@1|model_1.pt@2", ""],
    ["data/1.bin@1 data/2.bin@2 last.bin@3", ""],
    ["last.bin@1 sample_1.png@2 sample_2.png@3", ""],
    ["run_1.log@1 run_2.log@2 checkpoint-1/a@1", ""],
  ] as const) {
    const save = newestNumberedSave({ checkpoint: [], output: await treesOf(...workers.split("|")) });
    deepEqual(
      [[...(save?.paths.keys() ?? [])].join(" "), save?.missing.join(" ") ?? ""],
      [paths, missing],
      workers,
    );
  }
});

it("the logs and settings that a script writes at its start are no save", async () => {
  const trees = await treesOf("last.bin@1 args.json@2 train.log@3");
  equal(lastSaveTimeOf({ checkpoint: trees, output: trees }), 1);
});

it("an attempt is a brief restart only if it had saved files, and soon ended without a step", () => {
  const [fresh, resumed] = [
    { isResumed: false, hasMoved: false },
    { isResumed: true, hasMoved: false },
  ];
  const brief = { attempt: 1, from: 10, to: 20 };
  const trained = { ...brief, steps: { first: 1, firstAt: 11, last: 2, lastAt: 12, stalled: 0 } };
  for (const [attempts, history, expected] of [
    [[brief], fresh, undefined],
    [[trained], resumed, undefined],
    [[{ ...brief, to: 900 }], resumed, undefined],
    [[brief], resumed, { from: 10, isSinceResume: true }],
    [[brief], { ...fresh, hasMoved: true }, { from: 10, isSinceResume: false }],
    [[trained, { attempt: 2, from: 20, to: 30 }], resumed, { from: 21, isSinceResume: false }],
  ] as const)
    deepEqual(briefRestartOf({ attempts: [...attempts], at: 999 }, history), expected);
});

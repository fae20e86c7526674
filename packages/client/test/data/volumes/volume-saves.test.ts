import { deepEqual, equal, ok } from "node:assert/strict";
import { describe, it } from "node:test";
import { fittedLineage, type TreeFile } from "@dekuper/protocol";
import { pad } from "viem";
import { conflictName, conflictsIn, describeConflict } from "../../../src/data/volumes/conflicts.ts";
import type { Replica, VolumeSnapshot } from "../../../src/data/volumes/history.ts";
import { VolumeMerger } from "../../../src/data/volumes/merge.ts";
import { type Files, indexWith, VolumeWorld, type WorldRun } from "../../volume-world.ts";

const copyOf = (path: string, { taskId }: WorldRun) => `${path}.conflict-${taskId.slice(0, 10)}`;

function aWorld(files: Files, released?: readonly number[]): VolumeWorld {
  const world = new VolumeWorld(released);
  world.start(1).save(files).end();
  return world;
}

for (const [where, other] of [
  ["one provider", 1],
  ["two providers", 2],
] as const)
  describe(`the saves of a volume at ${where}`, () => {
    it("keep what a writer saves, also if a reader saves its copy later", () => {
      const world = aWorld({ old: "1" });
      const writer = world.start(1).save({ state: "early" });
      const reader = world.start(other);
      writer.save({ state: "final", old: null }).end();
      reader.save().end();
      deepEqual(world.files(), { state: "final" });
      deepEqual(
        world.merge().equals.map(({ taskId }) => taskId),
        [writer.taskId],
      );
    });

    it("merge what parallel runs add, change and delete", () => {
      const world = aWorld({ a: "0", b: "0", c: "0", d: "0" });
      const [one, two] = [world.start(1), world.start(other)];
      one.save({ a: "1", c: null, one: "1" }).end();
      two.save({ b: "2", d: null, two: "2" }).end();
      deepEqual(world.files(), { a: "1", b: "2", one: "1", two: "2" });
    });

    it("keep a changed file that the other run has deleted", () => {
      const world = aWorld({ a: "0" });
      const [one, two] = [world.start(1), world.start(other)];
      one.save({ a: "1" }).end();
      two.save({ a: null }).end();
      deepEqual(world.files(), { a: "1" });
    });

    it("keep both sides of a conflict until a run deletes one, while the loser still saves", () => {
      const world = aWorld({ best: "0" });
      const [one, two] = [world.start(1), world.start(other)];
      one.save({ best: "1" });
      two.save({ best: "2" }).end();
      const both = { best: "2", [copyOf("best", one)]: "1" };
      deepEqual(world.files(), both);
      world.start(other).save().end();
      one.save({ log: "x" });
      deepEqual(world.files(), { ...both, log: "x" });
      world
        .start(1)
        .save({ [copyOf("best", one)]: null })
        .end();
      one.save({ log: "y" }).end();
      deepEqual(world.files(), { best: "2", log: "y" });
    });

    it("see no conflict in equal contents", () => {
      const world = aWorld({});
      for (const run of [world.start(1), world.start(other), world.start(other)])
        run.save({ data: "same" }).end();
      deepEqual(world.files(), { data: "same" });
    });

    it("keep a change of a running writer's file, after the save that it began with is gone", () => {
      const world = aWorld({});
      const writer = world.start(1).save({ a: "1", b: "1" });
      world.start(other).save({ a: "2", b: null }).end();
      world.start(other).save({ c: "3" }).end();
      writer.save({ d: "4" }).end();
      deepEqual(world.files(), { a: "2", c: "3", d: "4" });
    });
  });

describe("the history of a volume", () => {
  it("merges the saves of a lost provider that returns", () => {
    const world = aWorld({ a: "0" });
    world.start(2).save({ lost: "1" });
    world.silent.add(2);
    const replacement = world.start(3);
    deepEqual(replacement.files(), { a: "0" });
    replacement.save({ a: "2" }).end();
    world.silent.clear();
    deepEqual(world.files(), { a: "2", lost: "1" });
  });

  it("takes no save from a provider that is not hired any more, whatever it claims", () => {
    for (const released of [[], [2]]) {
      const world = aWorld({ a: "0" }, released);
      world.start(2).save({ a: "1" }).end();
      const [replica, { sides }] = [world.replicas.get(1) as Replica, world.history()];
      const parents = { [sides[0]?.replica ?? ""]: { lines: 2 ** 40, counts: {}, over: 2 ** 31 } };
      const forged = replica.saves.map((save) => ({ ...save, line: 9, savedAt: 2 ** 31, parents }));
      world.replicas.set(1, { ...replica, saves: forged });
      deepEqual(world.files(), { a: "1" });
    }
  });

  it("does not claim a save whose order the chain does not show yet", () => {
    const world = aWorld({ a: "0" });
    const replica = world.replicas.get(1) as Replica;
    world.replicas.set(1, {
      ...replica,
      saves: replica.saves.map((save) => ({ ...save, taskId: pad("0xff") })),
    });
    deepEqual(world.history(), { sides: [], saves: [], parents: {} });
  });

  it("goes through providers of release 0.2.0, and loses no writer to a reader there", () => {
    const world = aWorld({ a: "0", b: "0" }, [1, 3]);
    world.start(2).save({ a: null }).end();
    world.start(3).save({ b: "1" }).end();
    const writer = world.start(2).save({ state: "early" });
    const reader = world.start(1).save();
    writer.save({ state: "final" }).end();
    reader.end();
    deepEqual(world.files(), { b: "1", state: "final", [copyOf("state", reader)]: "early" });
  });

  it("stays small over a thousand runs, and forgets the oldest providers first", () => {
    const world = aWorld({});
    for (let run = 0; run < 1_000; run++)
      world
        .start(1 + (run % 3))
        .save({ a: `${run}` })
        .end();
    const { parents, saves } = world.history();
    deepEqual([JSON.stringify(parents).length < 300, saves.length, world.files()], [true, 3, { a: "999" }]);
    const replicas = Array.from({ length: 500 }, (_, over) => [
      `${over}`.padStart(16, "a"),
      { lines: 1, counts: {}, over },
    ]);
    const kept = Object.values(fittedLineage(Object.fromEntries(replicas))).map(({ over = 0 }) => over);
    deepEqual([kept.length > 100, Math.min(...kept)], [true, 500 - kept.length]);
  });

  it("has exactly the writes that no run has seen and replaced, in random histories with silent providers", () => {
    for (let seed = 1; seed <= 300; seed++) {
      let state = seed;
      const below = (most: number) => {
        state = (state * 48_271) % 2_147_483_647;
        return state % most;
      };
      const [world, running, alive] = [new VolumeWorld(), [] as WorldRun[], new Set<string>()];
      for (let step = 0; step < 60; step++) {
        const run = running[below(running.length + 1)];
        const path = `f${below(4)}`;
        if (run === undefined) {
          const node = 1 + below(3);
          if (below(3) === 0) world.silent.add(1 + (node % 3));
          running.push(world.start(node));
          world.silent.clear();
        } else if (below(4) === 0) running.splice(running.indexOf(run), 1)[0]?.end();
        else {
          const text = below(4) === 0 ? null : `${step}`;
          alive.delete(run.files()[path] ?? "");
          if (text !== null) alive.add(text);
          run.save({ [path]: text });
        }
      }
      const files = Object.entries(world.files());
      const texts = files.map(([, text]) => text);
      deepEqual(
        [...alive].filter((text) => !texts.includes(text)),
        [],
        `seed ${seed} has lost writes`,
      );
      const stale = files.filter(([path, text]) => !alive.has(text) && !path.includes(".conflict-"));
      deepEqual(stale, [], `seed ${seed} has brought old files back`);
    }
  });
});

describe("a merged tree", () => {
  const side = (line: number) =>
    ({
      replica: "0".repeat(16),
      line,
      number: 1,
      parents: {},
      taskId: pad(`0x${line}`, { dir: "right" }),
    }) as VolumeSnapshot;
  const file = (path: string, part: number, more: Partial<TreeFile> = {}): TreeFile => ({
    ...{ path, mode: 0o644, mtime: part, size: 5, parts: [[part, 0, 5]] },
    ...more,
  });
  const [x, y, z] = [pad("0xa"), pad("0xb"), pad("0xc")];

  it("names the parts of each side, and prefers those that the next provider has", () => {
    const [merge, by] = [new VolumeMerger(), `${"1".repeat(16)}.1.1`];
    merge.add(side(1), indexWith([file("a", 1), file("large", 0, { by })], { parts: [z, x] }));
    merge.add(side(2), indexWith([file("b", 0)], { parts: [y] }));
    merge.borrow(side(3), indexWith([file("large", 0, { by }), file("a", 0)], { parts: [pad("0xd")] }));
    const { index, sources } = merge.tree();
    const found = index.files.map(({ path, parts: [[part = 0] = []] }) => [
      path,
      index.parts[part],
      sources[part]?.line,
    ]);
    deepEqual(found.sort(), [
      ["a", x, 1],
      ["b", y, 2],
      ["large", pad("0xd"), 3],
    ]);
    equal(index.parts.length, 3);
  });

  it("leaves a name to a folder, and puts the other side's file or link beside it", () => {
    const merge = new VolumeMerger();
    merge.add(side(1), indexWith([file("out", 0)], { parts: [x], links: [{ path: "last", target: "out" }] }));
    merge.add(
      side(2),
      indexWith([file("out/deep/a", 0)], { parts: [y], folders: [{ path: "last", mode: 0o755 }] }),
    );
    const { index } = merge.tree();
    deepEqual(conflictsIn(index), [
      { path: "out", copy: "out.conflict-0x10000000" },
      { path: "last", copy: "last.conflict-0x10000000" },
    ]);
    deepEqual([index.files.length, index.folders.length], [2, 1]);
    ok(
      describeConflict("models", conflictsIn(index), "/m").includes(
        "/m/out has the later side, and /m/out.conflict-0x1",
      ),
    );
  });

  it("finds a free name for a copy that a file system takes", () => {
    const { taskId } = side(1);
    equal(
      conflictName("a", taskId, (path) => !path.endsWith("-2")),
      "a.conflict-0x10000000-2",
    );
    equal(Buffer.byteLength(conflictName(`d/${"ä".repeat(127)}`, taskId, () => false)), 2 + 254);
  });
});

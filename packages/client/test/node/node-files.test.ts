import { deepEqual, equal, rejects } from "node:assert/strict";
import { readdir, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { runFolder } from "@dekuper/client/node";
import { digestOf } from "@dekuper/protocol";
import { stringToBytes } from "viem";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { openCheckpointStore } from "../../src/node/checkpoint-folder.ts";
import { connect } from "../../src/node/connect.ts";
import { isLog } from "../../src/node/result-files.ts";
import { aRun } from "../builders.ts";

const folder = scratchFolder();

describe("runFolder", () => {
  it("keeps runs that only their owner can read, and skips damaged ones", async () => {
    const store = runFolder(join(folder, "runs"));
    deepEqual(await store.all(), []);
    await store.save(aRun());
    const run = aRun({ ratePerHour: 7n });
    await store.save(run);
    deepEqual(await store.load(run.taskId), run);
    const [name = ""] = await readdir(join(folder, "runs"));
    equal((await stat(join(folder, "runs", name))).mode & 0o077, 0);
    await writeFile(join(folder, "runs", `0x${"13".repeat(32)}.json`), "{");
    equal((await store.all()).length, 1);
  });
});

describe("checkpointFolder", () => {
  it("keeps the parts of the last two checkpoints, and of the one that is on its way", async () => {
    const store = openCheckpointStore(join(folder, "checkpoints"));
    const save = async (text: string) => {
      const bytes = stringToBytes(text);
      const part = { name: digestOf(bytes), size: bytes.length };
      await store.save(part.name, bytes);
      return part;
    };
    equal(await store.newest(), undefined);
    const [one, two] = [await save("one"), await save("two")];
    const first = { digest: two.name, size: 6, takenAt: 5, parts: [one, two] };
    await store.commit(first);
    const [three, stray] = [await save("three"), await save("stray")];
    await store.retain(new Set([three.name]));
    equal(await store.size(stray.name), undefined);
    deepEqual(await store.newest(), first);
    deepEqual([await store.size(one.name), await store.size(three.name)], [3, 5]);
    await store.commit({ ...first, digest: three.name, parts: [two, three] });
    await store.retain(new Set());
    deepEqual([await store.previous?.(), await store.size(one.name)], [first, 3]);
    await store.commit({ ...first, digest: stray.name, parts: [three] });
    await store.retain(new Set());
    equal(await store.size(one.name), undefined);
    equal(`${Buffer.from(await store.read(two.name))}`, "two");
  });
});

it("a public copy of a result knows the logs of earlier starts and providers too", () => {
  const logs = [
    "log",
    "logs/worker-1",
    "earlier-1/log",
    "earlier-2/logs/worker-1",
    "earlier-logs/1/worker-0",
  ];
  const all = [...logs, "output/log", "output/logs/a", "earlier-1/output/log"];
  deepEqual(
    all.filter((path) => isLog({ absolute: "", path: path.split("/"), size: 0 })),
    logs,
  );
});

it("connect names a network file that is missing", () =>
  rejects(
    connect({ network: "/absent/network.json", key: "key" }),
    /network file \/absent\/network.json cannot be read/,
  ));

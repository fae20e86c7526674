import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { watchRun } from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import type { Digest, RunStatus } from "@dekuper/protocol";
import { fetchCheckpoint } from "../../src/lease/resume/fetch-checkpoint.ts";
import type { RunEvent } from "../../src/lease/watch/watch-options.ts";
import { openCheckpointStore } from "../../src/node/checkpoint-folder.ts";
import { address } from "../builders.ts";
import { copyCheckpoint } from "../memory-stores.ts";
import { asRoot, smallDisk } from "../small-disk.ts";
import { key, linksOf, marketOf, outputOf, outputs, over, run, running } from "../watch-builders.ts";

const MIB = 2 ** 20;
const saveOf = (letter: string, size: number) => outputOf(letter.repeat(size * MIB));

describe("a full disk of this machine", asRoot, () => {
  const copy = async (
    store: ReturnType<typeof openCheckpointStore>,
    letter: string,
    size: number,
    links = outputs,
  ) =>
    copyCheckpoint({
      ...{ links: links as never, key, node: address(1), store, mostBytes: 99 * MIB },
      ...{ checkpoint: await saveOf(letter, size), signal: new AbortController().signal },
    });

  it("costs the checkpoint before the last only if the next one fits then, and never the last", async (t) => {
    const { folder } = smallDisk(t, 9);
    const store = openCheckpointStore(folder);
    for (const letter of "abc") await copy(store, letter, 2);
    const held = [await store.newest(), await store.previous?.()];
    equal(held[0]?.digest, (await saveOf("c", 2)).digest);
    await rejects(copy(store, "d", 4), {
      code: "DISK_FULL",
      message: new RegExp(`^The checkpoint needs 8.0 MiB in ${folder}, whose disk has [45].\\d MiB free`),
    });
    deepEqual([await store.newest(), await store.previous?.()], held);
  });

  it("leaves a result folder as it was, also if it fills up during the download", async (t) => {
    const disk = smallDisk(t, 8);
    const fetch = async (letter: string, size: number, onPart = (): void => undefined) => {
      const get = async (node: unknown, name: Digest) => {
        const part = await outputs.get(node, name);
        if ((part?.length ?? 0) > MIB) onPart();
        return part;
      };
      const links = linksOf([{ ...running, checkpoint: await saveOf(letter, size) }], { get });
      return fetchCheckpoint({ links, key, run, sink: await folderSink(join(disk.folder, "got")) });
    };
    await fetch("a", 1);
    await rejects(fetch("b", 6), { code: "DISK_FULL", message: /needs 10.0 MiB in .*got, /, hint: /--to/ });
    await rejects(fetch("b", 2, disk.fill), { code: "DISK_FULL", message: /needs 2.0 MiB in .*got, / });
    equal(readFileSync(join(disk.folder, "got/output/a"), "utf8")[0], "a");
    deepEqual(readdirSync(join(disk.folder, "got/.dekuper")), ["state.json"]);
    disk.free();
    await fetch("b", 2);
    equal(readFileSync(join(disk.folder, "got/output/a"), "utf8")[0], "b");
  });

  it("is told once and confirms no copy, and the follower catches up when there is room", async (t) => {
    const disk = smallDisk(t, 8);
    disk.fill();
    const checkpoint = await saveOf("a", 1);
    let status: RunStatus = { ...running, checkpoint };
    const asked: string[] = [];
    const ask = async (_: unknown, kind: string) => asked.push(kind) && status;
    const [market, store] = [marketOf(), openCheckpointStore(join(disk.folder, "0"))];
    const notices: (RunEvent & { kind: "notice" })[] = [];
    const links = linksOf([], { ...outputs, ask });
    for await (const event of watchRun({ market, links, key, run, checkpoints: () => store })) {
      if (event.kind !== "notice" || notices.push(event) > 1) continue;
      ok(!asked.includes("kept"));
      disk.free();
      status = { ...over, checkpoint };
      market.complete();
    }
    deepEqual(
      notices.map(({ notice }) => notice),
      ["disk-full", "copied"],
    );
    match(notices[0]?.words ?? "", /needs .* in .*The run continues.*`dekuper copies`/);
    equal((await store.newest())?.digest, checkpoint.digest);
  });
});

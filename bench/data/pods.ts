import { mkdirSync, writeFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestMarket } from "../../test/kit/market.ts";
import { openLocalMarket } from "../local-market.ts";
import { markdownTable, type Report, rounded } from "../report.ts";

const FILES = 100_000;
const FOLDERS = 100;
const FILE_BYTES = 1024;

/** Measures how fast many small files are uploaded into a pod. */
export async function measurePods(): Promise<Report> {
  await using network = await openLocalMarket({ providers: 1 });
  const smallFiles = { seconds: await measureSmallFiles(network) };
  const table = markdownTable(
    ["", "measured"],
    [[`${FILES.toLocaleString("en")} files of 1 KiB: from the folder into the pod, s`, smallFiles.seconds]],
  );
  const method =
    "One paid run through the SDK, over loopback. The clock stops when the task has counted the files.";
  return { figures: { smallFiles }, section: { title: "Small files", table, method } };
}

/** From the first look at the folder to the first word of a command that finds all files. */
async function measureSmallFiles(network: TestMarket): Promise<number> {
  const folder = await mkdtemp(join(tmpdir(), "dekuper-small-"));
  try {
    const content = crypto.getRandomValues(new Uint8Array(FILE_BYTES));
    for (let index = 0; index < FOLDERS; index++) {
      mkdirSync(join(folder, `${index}`));
      for (let file = 0; file < FILES / FOLDERS; file++) {
        content.set([index, file, file >> 8]);
        writeFileSync(join(folder, `${index}`, `${file}`), content);
      }
    }
    const begun = performance.now();
    const run = await network.start({
      script: "find /input -type f | wc -l",
      resources: { memory: "256Mi", storage: "2Gi" },
      more: { inputs: [{ from: folder, to: "" }] },
    });
    await network.untilLogged(run, `${FILES}\n`);
    return rounded((performance.now() - begun) / 1_000);
  } finally {
    await rm(folder, { recursive: true });
  }
}

import { join } from "node:path";
import { formatBytes } from "@dekuper/protocol";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { root } from "../../test/lib/run-suite.ts";
import { markdownTable, numberIn, type Report, rounded } from "../report.ts";

/** Measures what the manifest for a receipt adds to the pod agent's snapshots of an output. */
export async function measureReceipts(rounds = 11): Promise<Report> {
  const only = ["-run=^$", "-bench=^BenchmarkManifest$", `-benchtime=${rounds}x`];
  const text = await runCommand("go", ["test", ...only, "./internal/sealed"], { cwd: join(root, "agent") });
  const receipts = [...text.matchAll(/^BenchmarkManifest\/(\d+)x(\d+).*ratio$/gm)].map(
    ([line, files, size]) => ({
      files: Number(files),
      size: Number(size),
      firstRatio: rounded(numberIn(line, /([\d.]+) first-ratio/)),
      nextRatio: rounded(numberIn(line, /([\d.]+) next-ratio/)),
    }),
  );
  const table = markdownTable(
    ["CPU time with a manifest / without", "all files are new", "no file has changed"],
    receipts.map(({ files, size, firstRatio, nextRatio }) => [
      `${files.toLocaleString("en")} × ${formatBytes(size)}`,
      firstRatio,
      nextRatio,
    ]),
  );
  const method = `The agent's code snapshots one output folder with and without a manifest. The ratios compare the medians of ${rounds} alternating rounds. The files are in the page cache and the chunks are discarded, so neither disk nor network dilutes the ratio. Checkpoints and volumes have no manifest.`;
  return { figures: { receipts }, section: { title: "The cost of a receipt", table, method } };
}

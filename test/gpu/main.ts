/** `npm run test:gpu`: runs the local market on this machine's GPUs, and writes a report. See docs/providers/gpus.md. */
import { resolve } from "node:path";
import { offerRealGpus } from "@dekuper/kubernetes";
import { isImageByDigest } from "@dekuper/protocol";
import { Command, Option } from "commander";
import type { ModeFlags } from "../../devnet/market/src/mode.ts";

const program = new Command("npm run test:gpu --")
  .description("Runs the local market on this machine's GPUs, and writes a report to paste into a bug.")
  .option("--light", "use a light market, even where Kubernetes can run")
  .option("--kubernetes", "use the embedded Kubernetes, or fail")
  .addOption(
    new Option("--image <reference>", "try this PyTorch image on Kubernetes, as HOST/NAME@sha256:…")
      .conflicts("light")
      .implies({ kubernetes: true }),
  )
  .option("--report <file>", "where the report goes", "gpu-report.txt")
  .parse();
const { image, report, ...flags } = program.opts<ModeFlags & { image?: string; report: string }>();
if (image !== undefined && !isImageByDigest(image))
  program.error(`--image: got ${image}, expected HOST/NAME@sha256:DIGEST.`, { exitCode: 2 });

const notes: string[] = [];
const gpus = await offerRealGpus({ onNote: (line) => notes.push(line) });
if (gpus === undefined) {
  console.log(notes[0] ?? "This machine has no NVIDIA GPU, or DEKUPER_REAL_GPUS is none.");
  process.exit(1);
}
const { testOnGpus } = await import("./steps.ts");
const stop = new AbortController();
for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => stop.abort());
const reportFile = resolve(process.env.INIT_CWD ?? "", report);
const hasPassed = await testOnGpus({
  ...flags,
  gpus: gpus.count,
  device: "cuda",
  image,
  reportFile,
  signal: stop.signal,
});
console.log(`\n${hasPassed ? "All has passed" : "The test has failed"}. Its report is ${reportFile}`);
process.exitCode = hasPassed ? 0 : 1;

/** `npm run test:gpu`: runs the local market on this machine's GPUs, and writes a report. See docs/providers/gpus.md. */
import { spawnSync } from "node:child_process";
import { resolve } from "node:path";
import { offerRealGpus } from "@dekuper/kubernetes";
import { isImageByDigest } from "@dekuper/protocol";
import { Command } from "commander";
import { DEFAULT_IMAGES } from "../../scripts/founding/default-images.ts";

const program = new Command("npm run test:gpu --")
  .description("Runs the local market on this machine's GPUs, and writes a report to attach to a bug.")
  .option("--image <reference>", "a PyTorch image for CUDA, as HOST/NAME@sha256:…", DEFAULT_IMAGES.torch)
  .option("--report <file>", "where the report goes", "gpu-report.txt")
  .parse();
const { image, report } = program.opts<{ image: string; report: string }>();
if (!isImageByDigest(image))
  program.error(`--image: got ${image}, expected HOST/NAME@sha256:DIGEST.`, { exitCode: 2 });

const gpus = await offerRealGpus({ onNote: console.log });
if (gpus === undefined) {
  console.log(
    spawnSync("nvidia-smi", ["-L"]).status === 0
      ? "Containers cannot get this machine's GPUs. Install NVIDIA's container toolkit, and run:\n  nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml"
      : "This machine has no NVIDIA GPU, or no driver for it: nvidia-smi fails.",
  );
  process.exit(1);
}
const { testOnGpus } = await import("./steps.ts");
const stop = new AbortController();
for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => stop.abort());
const reportFile = resolve(process.env.INIT_CWD ?? "", report);
const hasPassed = await testOnGpus({ gpus: gpus.count, image, reportFile, signal: stop.signal });
console.log(`\n${hasPassed ? "All has passed" : "The test has failed"}. Its report is ${reportFile}`);
process.exitCode = hasPassed ? 0 : 1;

import { stopRun } from "@dekuper/client";
import type { Run } from "../../packages/client/src/model/run.ts";
import { killWorker } from "../../test/kit/faults.ts";
import type { TestMarket } from "../../test/kit/market.ts";
import { jobOf, type Kubectl, openBareNamespace } from "../bare-jobs.ts";
import { openLocalMarket } from "../local-market.ts";
import { markdownTable, type Report, rounded, say } from "../report.ts";
import { uptimeMs } from "../uptime.ts";

const OUTPUT_MIB = 2048;

/** Measures how a training recovers, and how fast output leaves the pods. */
export async function measureOperations(): Promise<Report> {
  await using network = await openLocalMarket({ providers: 1, images: ["busybox", "torch"] });
  const kubectl = await openBareNamespace(network.record.providers[0]?.kubeconfig ?? "");
  const recovery = { workerSeconds: await measureRecovery(network) };
  const output = await measureOutput(network, kubectl, network.record.network.images.busybox ?? "");
  const table = markdownTable(
    ["", "measured"],
    [
      ["from killing a worker to the next training step, s", recovery.workerSeconds],
      [`${OUTPUT_MIB} MiB of /output, until encrypted and ready to fetch, MB/s`, output.mbPerSecond],
      ["the same / `tar` piped through `sha256sum` in a bare Job", output.ratio],
    ],
  );
  const method = "Each measurement is one paid run. Recovery uses `train-ddp`, whose checkpoints are tiny.";
  return {
    figures: { recovery, output },
    section: { title: "Restarting a worker, and saving output", table, method },
  };
}

/** Seconds from a killed pod to the first steps of the next attempt. */
async function measureRecovery(network: TestMarket): Promise<number> {
  const run = await network.startExample("train-ddp", { env: { OMP_NUM_THREADS: 1, STEPS: 100_000 } });
  await network.until(run, (event) => event.kind === "status" && event.status.checkpoint !== undefined);
  const killedAt = uptimeMs();
  await killWorker(network, run, 2);
  await untilLog(network, run, /resuming at step \d+\n[\s\S]*step \d+ {2}loss/);
  const seconds = (uptimeMs() - killedAt) / 1_000;
  await stopRun({ ...network.session, run });
  say(`the next step came ${seconds} s after a worker was killed`);
  return rounded(seconds);
}

async function measureOutput(network: TestMarket, kubectl: Kubectl, image: string) {
  const write = (folder: string) => `dd if=/dev/urandom of=${folder}/big bs=1M count=${OUTPUT_MIB} 2>&-`;
  const run = await network.start({
    script: `${write("/output")}; cat /proc/uptime`,
    resources: { memory: "256Mi", storage: "6Gi" },
    more: { output: { maxSize: "3Gi" } },
  });
  const written = uptimeMs((await untilLog(network, run, /^\d+\.\d\d .*$/m))[0]);
  await network.until(run, (event) => event.kind === "status" && event.status.result !== undefined);
  const ours = speed(uptimeMs() - written);

  const command = `${write("/tmp")}; cat /proc/uptime; tar -C /tmp -c . | sha256sum; cat /proc/uptime`;
  const job = jobOf("tar", { image, command: ["sh", "-c", command], memoryMiB: 256 });
  await kubectl(["create", "-f", "-"], JSON.stringify(job));
  await kubectl(["wait", "--for=condition=complete", "--timeout=600s", "job/tar"]);
  const [begun = "", ended = ""] = (await kubectl(["logs", "job/tar"])).match(/^\d+\.\d\d .*$/gm) ?? [];
  const tar = speed(uptimeMs(ended) - uptimeMs(begun));
  say(`output: ${ours} MB/s, tar and sha256sum: ${tar} MB/s`);
  return { mbPerSecond: ours, ratio: rounded(ours / tar) };
}

const speed = (milliseconds: number) => Math.round((OUTPUT_MIB * 2 ** 20) / 1_000 / milliseconds);

/** Waits until worker 0's log matches. */
async function untilLog(network: TestMarket, run: Run, pattern: RegExp): Promise<RegExpExecArray> {
  let log = "";
  let found: RegExpExecArray | null = null;
  await network.until(run, (event) => {
    if (event.kind === "log" && event.rank === 0) log += Buffer.from(event.bytes).toString();
    found = pattern.exec(log);
    return found !== null;
  });
  if (found === null) throw new Error(`The log has no ${pattern}.`);
  return found;
}

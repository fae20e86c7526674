import { type Run, stopRun } from "@dekuper/client";
import { NetworkFixture } from "../test/lib/network-fixture.ts";
import { jobOf, type Kubectl, openBareNamespace } from "./bare-jobs.ts";
import { markdownTable, type Report, rounded } from "./report.ts";
import { measureSpeed, ROUNDS, TURN_MS, TURNS } from "./training-turns.ts";
import { uptimeMs } from "./uptime.ts";

const OUTPUT_MIB = 2048;
const GANG = 32;

/** Measures training on several workers: its speed, how it recovers, how output leaves the pods, and how a large gang starts. */
export async function measureTraining(): Promise<Report> {
  await using network = await NetworkFixture.open({
    providers: 1,
    images: ["busybox", "torch"],
    isUnhurried: true,
  });
  const kubectl = await openBareNamespace(network.record.providers[0]?.kubeconfig ?? "");
  const { busybox = "", torch = "" } = network.record.network.images;
  const json = {
    ddp: await measureSpeed(network, kubectl, torch),
    recovery: { workerSeconds: await measureRecovery(network) },
    output: await measureOutput(network, kubectl, busybox),
    gang: await measureGang(network),
  };
  const { ddp, recovery, output, gang } = json;
  const table = markdownTable(
    ["", "measured", "aim"],
    [
      ["steps per second of 4 workers, ours / a bare Job", ddp.ratio, "at least 0.98"],
      ["its standard error", ddp.standardError, ""],
      ["what the daemon uses meanwhile, % of a core", ddp.daemonPercent, ""],
      ["a killed worker to the next training step, s", recovery.workerSeconds, "under 30"],
      [`${OUTPUT_MIB} MiB of /output to sealed and fetchable, MB/s`, output.mbPerSecond, ""],
      ["the same / `tar` piped through `sha256sum`", output.ratio, "at least 0.5"],
      [`${GANG} pods: from the order to all commands running, s`, gang.seconds, "under 30"],
      ["the same from the plan on, which makes the pods, s", gang.planSeconds, ""],
    ],
  );
  const note = `The trainings had ${TURNS} turns of ${TURN_MS} ms each, ${ROUNDS} times with new pods. All pods and their agents share one core; the daemon, Kubernetes and a client that follows status and log have room beside it. Agents and daemon work in our turns only. So the ratio does not hold for a small machine where all of them compete for the same two cores: there it was 0.93 at commit 73be38f. The checkpoints are tiny.`;
  return { name: "training", title: "Training on several workers", table: `${table}\n\n${note}`, json };
}

/** Seconds from a killed pod to the first steps of the next attempt. */
async function measureRecovery(network: NetworkFixture): Promise<number> {
  const run = await network.startExample("train-ddp", { env: { OMP_NUM_THREADS: 1, STEPS: 100_000 } });
  await network.until(run, (event) => event.kind === "status" && event.status.checkpoint !== undefined);
  const killedAt = uptimeMs();
  await network.killWorker(run, 2);
  await untilLog(network, run, /going on at step \d+\n[\s\S]*step \d+ {2}loss/);
  const seconds = (uptimeMs() - killedAt) / 1_000;
  await stop(network, run);
  note(`the next step came ${seconds} s after a worker was killed`);
  return rounded(seconds);
}

async function measureOutput(network: NetworkFixture, kubectl: Kubectl, image: string) {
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
  note(`output: ${ours} MB/s, tar and sha256sum: ${tar} MB/s`);
  return { mbPerSecond: ours, ratio: rounded(ours / tar) };
}

const speed = (milliseconds: number) => Math.round((OUTPUT_MIB * 2 ** 20) / 1_000 / milliseconds);

/** The pods are made before the order: `seconds` counts from the order's block, `planSeconds` from the beginning. */
async function measureGang(network: NetworkFixture) {
  const begun = uptimeMs();
  const run = await network.start({
    script: "sleep 300",
    resources: { memory: "32Mi", storage: "16Mi" },
    more: { workers: GANG },
  });
  await network.until(
    run,
    (event) => event.kind === "status" && event.status.workers.every((state) => state === "running"),
  );
  const planSeconds = (uptimeMs() - begun) / 1_000;
  const { startedAt = Number.NaN } = (await network.session.market.task(run.taskId)) ?? {};
  const seconds = Date.now() / 1_000 - startedAt;
  await stop(network, run);
  note(`${GANG} pods: ${planSeconds} s from the plan, ${seconds} s from the order`);
  return { seconds: rounded(seconds), planSeconds: rounded(planSeconds) };
}

/** Waits until worker 0's log matches. */
async function untilLog(network: NetworkFixture, run: Run, pattern: RegExp): Promise<RegExpExecArray> {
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

function stop({ session: { market, links } }: NetworkFixture, run: Run): Promise<void> {
  return stopRun({ market, links, run });
}

function note(words: string): void {
  process.stderr.write(`${words}\n`);
}

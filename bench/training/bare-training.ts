import { setTimeout as sleep } from "node:timers/promises";
import { jobOf, type Kubectl } from "../bare-jobs.ts";

const WORKERS = 4;
const MASTER = "/tmp/master";

/** Each pod waits for the address of the first, which a bare cluster without DNS does not tell. */
const COMMAND = `
printf '%s' "$SCRIPT" > /tmp/train.py; cd /tmp
until [ -s ${MASTER} ]; do sleep 0.1; done
export PET_MASTER_ADDR=$(cat ${MASTER}) PET_NODE_RANK=$JOB_COMPLETION_INDEX
exec torchrun train.py`;

/** Starts a training on a bare Indexed Job of four pods, without us. `log` returns what the first pod has printed. */
export async function startBareTraining(kubectl: Kubectl, image: string, script: string) {
  const name = "train";
  const env = {
    SCRIPT: script,
    OMP_NUM_THREADS: "1",
    PYTHONUNBUFFERED: "1",
    HOME: "/tmp",
    USER: "task",
    PET_NNODES: `${WORKERS}`,
    PET_NPROC_PER_NODE: "1",
    PET_MASTER_PORT: "29500",
  };
  const job = jobOf(name, { image, command: ["sh", "-c", COMMAND], env, workers: WORKERS, memoryMiB: 1024 });
  await kubectl(["create", "-f", "-"], JSON.stringify(job));
  const pods = await runningPods(kubectl, name);
  const master = pods.find(({ index }) => index === "0")?.address ?? "";
  for (const pod of pods) await kubectl(["exec", pod.name, "--", "sh", "-c", `echo ${master} > ${MASTER}`]);
  return {
    log: () => kubectl(["logs", pods.find(({ index }) => index === "0")?.name ?? ""]),
    [Symbol.asyncDispose]: async () => void (await kubectl(["delete", "job", name, "--cascade=foreground"])),
  };
}

async function runningPods(kubectl: Kubectl, job: string) {
  const index = ".metadata.labels.batch\\.kubernetes\\.io/job-completion-index";
  const path = `jsonpath={range .items[?(@.status.phase=="Running")]}{.metadata.name} {${index}} {.status.podIP}{"\\n"}{end}`;
  for (;;) {
    const text = await kubectl(["get", "pods", "--selector", `job-name=${job}`, "--output", path]);
    const pods = text
      .trim()
      .split("\n")
      .map((line) => line.split(" "))
      .filter(({ length }) => length === 3)
      .map(([name = "", index = "", address = ""]) => ({ name, index, address }));
    if (pods.length === WORKERS) return pods;
    await sleep(500);
  }
}

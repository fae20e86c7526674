/** Checkpoints on real pods: whatever ends a command, the next one finds one whole save. */

import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { podOf } from "../../devnet/market/src/demo/pod.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { killInPod, killWorker } from "../kit/faults.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { sized } from "../kit/sizes.ts";
import { until } from "../kit/until.ts";
import { packagesFor } from "./trainer-packages.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ providers: 1, images: ["busybox", "torch"] });
after(() => network[Symbol.asyncDispose]());

/** Kills alternate between a process and a pod. */
const KILLS = sized(2, 10);
const WORKERS = sized(2, 4);
/** torchrun gives its workers 30 seconds, and a client gives a silent provider 120. */
const SAVE_SECONDS = sized(35, 130);
const BEGAN = /(?:began after (\d+)|MIXED.*|PARTIAL.*)$/;
const small = { cpu: 1, memory: "128Mi", storage: "256Mi", duration: "30m" };

/** Waits for a checkpoint that is taken from now on. */
async function nextCheckpoint(run: FollowedRun) {
  const before = (await run.status()).checkpoint?.digest;
  await until("a checkpoint", async () => (await run.status()).checkpoint?.digest !== before);
}

/** Fetches the checkpoint, and returns its folder. */
async function fetched(run: FollowedRun, to: string) {
  return (await run.ask<{ path: string }>("fetch", ["--checkpoint", "--to", run.user.path(to)])).path;
}

/** Kills a worker's process or its pod at random moments. Each start must find a whole checkpoint that is newer than the last. */
async function killRepeatedly(run: FollowedRun) {
  let [from, killedAt, last] = [0, performance.now(), -1];
  for (let kills = 0; ; kills++) {
    const { text } = await run.line(BEGAN, from);
    const step = Number(BEGAN.exec(text)?.[1]);
    assert.ok(step > last, `after ${kills} kills and a start at ${last}: ${text}\n${run.command.tail()}`);
    if (kills === KILLS) return;
    // A provider gives up on a command that fails soon, and has spent most of its time starting.
    const stepping = sleep(kills % 3 === 2 ? 1.2 * (performance.now() - killedAt) : 0);
    await run.line(/step \d+$/);
    await Promise.all([stepping, nextCheckpoint(run)]);
    const [record, rank, delay] = [await run.record(), randomInt(WORKERS), randomInt(2_000)];
    const { podUid } = await podOf((await run.provider()).kubeconfig, record.taskId, rank);
    await sleep(delay);
    [from, killedAt, last] = [run.lines.length, performance.now(), step];
    await (kills % 2 === 0
      ? killInPod(podUid, /^[^\0]*python[^\0]*\0(-u\0)?\w+\.py\0/)
      : killWorker(network, record, rank));
    // Not a diagnostic, which is printed at the end: a silent suite counts as stuck.
    console.log(
      `began after ${step}; killed the ${kills % 2 ? "pod" : "process"} of worker ${rank} after ${delay} ms`,
    );
  }
}

describe("a restart finds a whole checkpoint", { concurrency: 4 }, () => {
  const from = join(import.meta.dirname, "checkpoints");
  const torch = { template: "pytorch", env: { OMP_NUM_THREADS: "1" } };
  const resources = { cpu: 1, memory: "1Gi", storage: "1Gi", duration: "1h" };

  it(`if ${WORKERS} workers with torch.distributed.checkpoint are killed at random moments`, async () => {
    const task = {
      ...torch,
      name: "sharded",
      command: "torchrun sharded.py",
      inputs: ["sharded.py"],
      workers: WORKERS,
      resources,
    };
    await using run = await FollowedRun.start(network, { task, from });
    await killRepeatedly(run);
  });

  for (const name of ["trainer", "accelerate", "lightning", "dcp"] as const)
    it(`if ${name} dies inside a save, twice`, async () => {
      const inputs = ["aimed.py", ...(name === "dcp" ? [] : [packagesFor(name)])];
      const command = `PYTHONPATH=$PWD/site:$PYTHONPATH python3 aimed.py ${name} || exit 1`;
      await using run = await FollowedRun.start(network, {
        task: { ...torch, name, command, inputs, resources },
        from,
      });
      await run.line(/^step 2$/, 0);
      await until("the second save", async () => (await run.status()).snapshot?.step === 2);
      await run.user.release(name);
      await run.command.output();
      const starts = run.lines.flatMap(({ text }) => BEGAN.exec(text)?.[0] ?? []);
      assert.deepEqual(starts, ["began after 0", "began after 2", "began after 2"]);
    });

  it("if a task saves faster than a copy takes, and over its last save", async () => {
    // Each byte of both files is the step's last digit.
    const command = `cd $CHECKPOINT_DIR; n=0
while :; do n=$((n+1))
  head -c 1048576 /dev/zero | tr '\\0' $((n % 10)) > /tmp/piece
  for file in model.pt optim.pt; do for i in $(seq 40); do cat /tmp/piece; echo $n $i $file; done > $file; done
  echo step $n; sleep 1
done`;
    await using run = await FollowedRun.start(network, {
      task: { name: "fast", template: "batch", command, resources: small },
    });
    await run.line(/^step 1$/, 0);
    for (const round of [1, 2, 3]) {
      await nextCheckpoint(run);
      const folder = await fetched(run, `fetched-${round}`);
      const texts = await Promise.all(
        ["model.pt", "optim.pt"].map((name) => readFile(join(folder, name), "latin1")),
      );
      const steps = texts
        .flatMap((text) => text.trim().split("\n"))
        .map((line) => line.slice(2 ** 20).split(" ")[0]);
      assert.deepEqual([steps.length, new Set(steps).size], [80, 1]);
    }
  });

  it("if a task dies in `torch.save`, under a launcher that outlives it", async () => {
    const files = {
      "dies.py": `import os, signal, subprocess, torch
path = os.environ["CHECKPOINT_DIR"] + "/last.pt"
if os.path.exists(path):
    print("began after", torch.load(path)["step"])
    raise SystemExit
torch.save({"step": 1, "weights": torch.zeros(2**20)}, path)
waiting = subprocess.Popen(["sleep", "900"])
print("saved", flush=True)
waiting.wait()
class Dying:
    file = open(path, "wb", buffering=0)
    flush = file.flush
    def write(self, data):
        if self.file.tell() > 2**20:
            os.kill(os.getpid(), signal.SIGKILL)
        return self.file.write(data)
torch.save({"step": 2, "weights": torch.ones(2**20)}, Dying())`,
    };
    const command = "torchrun dies.py || { sleep 35; exit 1; }";
    const task = { name: "dies", template: "pytorch", command, inputs: ["dies.py"] };
    await using run = await FollowedRun.start(network, {
      task: { ...task, resources: { ...small, memory: "1Gi" } },
      files,
    });
    await run.line(/^saved$/, 0);
    await until("a checkpoint", async () => (await run.status()).checkpoint);
    const { podUid } = await podOf((await run.provider()).kubeconfig, (await run.record()).taskId, 0);
    await killInPod(podUid, /^sleep\0+900/);
    await run.line(/^began after 1$/, 0);
  });

  it("which is that of a commit in Python, while the same call does nothing at home", async () => {
    const script = `import os, pathlib, time, dekuper
state = pathlib.Path(os.environ["CHECKPOINT_DIR"], "state")
if state.exists():
    print("began after", state.read_text())
    raise SystemExit
state.write_text("1")
dekuper.commit()
state.write_text("2")
time.sleep(8)
raise SystemExit(1)`;
    const task = {
      name: "commit",
      template: "pytorch",
      command: "python3 commit.py",
      inputs: ["commit.py"],
      resources: small,
    };
    await using run = await FollowedRun.start(network, { task, files: { "commit.py": script } });
    assert.equal((await run.line(BEGAN, 0)).text, "began after 1");
    assert.equal(await run.user.python("import dekuper; print(dekuper.commit())").output(), "None\n");
  });

  it("because `stop` waits for a long save under torchrun, if its `grace` allows that", async () => {
    const files = {
      "slow.py": `import os, signal, sys, time
def save(*_):
    with open(os.environ["CHECKPOINT_DIR"] + "/model.pt", "wb") as file:
        for _ in range(${SAVE_SECONDS}):
            file.write(os.urandom(65536)); file.flush(); os.fsync(file.fileno()); time.sleep(1)
    sys.exit()
signal.signal(signal.SIGTERM, save)
print("ready", flush=True)
time.sleep(900)`,
    };
    const task = {
      name: "slow",
      template: "pytorch",
      command: "torchrun slow.py",
      inputs: ["slow.py"],
      grace: "10m",
    };
    await using run = await FollowedRun.start(network, {
      task: { ...task, resources: { ...small, memory: "1Gi" } },
      files,
    });
    await run.line(/^ready$/, 0);
    await run.ask("stop");
    assert.equal(
      (await readFile(join(await fetched(run, "fetched"), "model.pt"))).length,
      SAVE_SECONDS * 65_536,
    );
  });
});

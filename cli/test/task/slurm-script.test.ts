import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { openFindings } from "../../../packages/client/src/model/findings.ts";
import { slurmHints } from "../../../packages/project/src/command/slurm-detection.ts";
import { SRUN_OPTIONS } from "../../../packages/project/src/slurm/srun.ts";
import { NOT_TEXT } from "../../../packages/protocol/test/encodings.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { findTask, type ScriptOptions } from "../../src/task/find-task.ts";
import { sweepWithArray, withSlurmFlag } from "../../src/task/slurm-script.ts";

const project = (files: Record<string, string | Buffer>) =>
  scratchFolder({ "pyproject.toml": "", "train.py": "", ...files });

async function job(directives: string, flags: ScriptOptions = {}, body = "srun python train.py") {
  const folder = project({ "job.sbatch": `#!/bin/bash -l\n#SBATCH ${directives}\n${body}\n`, "sub/x": "" });
  const { file = assert.fail(), array, inference } = await findTask(["job.sbatch"], flags, folder);
  const options = / --job-name=\S+ ?(.*) "\$/.exec(String(file.command))?.[1];
  const said = file.inferred?.warnings.map(({ message }) => message).join("\n") ?? "";
  return { ...file, ...file.resources, ...inference, array, options, said, folder };
}

describe("a Slurm script", () => {
  for (const [directives, wanted, flags] of [
    ["--gres=gpu", "1 | 1 |  |  | "],
    [
      "-N2 --gres gpu:a100:4 --ntasks-per-node=4 -c 3 --mem=64gb",
      "2 | 4x A100 | 12 | 64Gi | --ntasks-per-node=4 --cpus-per-task=3",
    ],
    [
      "-n 16 --gpus-per-task=1 --mem-per-gpu=1500",
      "2 | 8 |  | 12000Mi | --ntasks=16 --gpus-per-task=1 --mem-per-gpu=1500",
    ],
    ["--nodes=2-4 -G 4 --cpus-per-gpu=2", "2 | 2 | 4 |  | --cpus-per-gpu=2 --gpus=4"],
    [
      "-n6 --tasks-per-node 3 --mem-per-cpu=1G",
      "2 |  | 3 | 3Gi | --ntasks=6 --ntasks-per-node=3 --mem-per-cpu=1024",
    ],
    [
      "-N4 -n32 --gres=gpu:volta:8",
      "1 | H100:2 |  |  | --ntasks-per-node=2",
      { gpu: "H100:2", workers: "1" },
    ],
  ] as const)
    it(`with ${directives} gets its workers and tasks${flags ? " from the flags" : ""}`, async () => {
      const { workers = 1, gpu, cpu, memory, options } = await job(directives, flags);
      assert.equal([workers, gpu, cpu, memory, options].join(" | "), wanted);
    });

  it("may give its time in each of sbatch's formats", async () => {
    const times = {
      30: "30m",
      "30:01": "31m",
      "2:00:00": "2h",
      "1-12": "36h",
      "0-1:30": "90m",
      "2-00:00:00": "48h",
    };
    for (const [time, wanted] of Object.entries(times))
      assert.equal((await job(`-t ${time}`)).duration, wanted);
    assert.match((await job("-t 0")).said, /sets no time limit/);
    assert.equal((await job("-t TIME", { duration: "2h" })).said, "");
  });

  it("is read as sbatch reads it", async () => {
    const { name, duration, env, said } = await job(
      `-t 5 --job "My #1" # -t 6\n\n##SBATCH -t 7\n#SBATCH -t 8 --export=ALL,A='b c'\n #SBATCH -t 9\ndate\n#SBATCH -t 10`,
    );
    assert.deepEqual({ name, duration, env }, { name: "my-1", duration: "8m", env: ["A=b c"] });
    assert.match(said, /line 6, 8\./);
  });

  it("is refused with the directive that is wrong", async () => {
    for (const [directives, wanted] of Object.entries({
      "-t soon": /--time: got "soon"/,
      "--mem=1.5G": /--mem: got "1.5G"/,
      "--mem=1G --mem-per-cpu=1G": /exclude each other/,
      "-N $NODES": /--nodes: got "\$NODES"/,
      "-N 9999": /out of range for workers/,
      "-a 5-1": /--array: got "5-1"/,
      "-a 1-5:0": /--array: got/,
      "-J 'open": /line 2 has an unmatched quote/,
      "-N1 stray": /"stray": expected an option/,
      hetjob: /heterogeneous/,
      "--gres=gpu:volta:1": /1 of volta/,
    }))
      await assert.rejects(job(directives), { code: "USAGE", message: wanted });
  });

  it("turns its array into a sweep, unless flags choose the jobs", async () => {
    const { array, env } = await job("--array=0-15:4%2");
    assert.equal(array?.maxParallel, 2);
    assert.match(String(env), /COUNT=4,.*MIN=0,.*MAX=12,.*STEP=4$/);
    assert.deepEqual(sweepWithArray(array, { sweep: ["lr=1,2"] }), [
      "SLURM_ARRAY_TASK_ID=0,4,8,12",
      "lr=1,2",
    ]);
    assert.equal(sweepWithArray(array, { env: ["SLURM_ARRAY_TASK_ID=4"], resume: true }), undefined);
    assert.deepEqual(sweepWithArray(array, { resume: true }), sweepWithArray(array, {}));
    assert.throws(() => sweepWithArray(array, { previous: true }), /has #SBATCH --array/);
    assert.throws(() => sweepWithArray(array, { isSingleRun: true }), /several runs/);
    const large = await job("-a 0-10000");
    assert.throws(() => sweepWithArray(large.array, {}), /10,001 jobs, but a sweep has at most 10,000/);
  });

  it("gets its --signal, a minute early unless it says otherwise", async () => {
    for (const [value, signal] of [
      ["USR1@90", "SIGUSR1@90s"],
      ["B:SIGTERM@600", "B:SIGTERM@10m"],
      ["RB:10", "B:SIGUSR1@1m"],
      ["R:int@0", "SIGINT"],
    ]) {
      const made = await job(`--signal=${value}`);
      assert.equal(made.signal, signal);
      assert.doesNotMatch(made.said, /--signal/);
    }
  });

  it("has everything named that would silently differ from a cluster", async () => {
    const { said } = await job(
      "-N2 -p long -o x.out --signal=KILL@90 -d afterok:1 --licenses matlab --gres=gpu:1,nvme:9 -D /scratch",
      {},
      `module load cuda; source ~/env/bin/activate; pip install x; scontrol requeue $SLURM_JOB_END_TIME; sbatch next.sh
      srun --container-image=x --mpi=pmix python train.py --data=/scratch/me/data >/dev/null`,
    );
    const names =
      "--partition,--output,--signal,--after,--licenses,nvme,--chdir,`module`,bin/activate,pip install,END_TIME,mpirun,share no disk";
    for (const name of names.split(",")) assert.ok(said.includes(name), `${name} in ${said}`);
  });

  it("is stopped if it would start before its dependency, or leave workers idle", async () => {
    const stopsOf = async (...args: Parameters<typeof job>): Promise<string[]> =>
      openFindings((await job(...args)).inferred?.warnings ?? []).map(({ kind }) => kind);
    assert.deepEqual(await stopsOf("-d afterok:1"), ["setting-ignored"]);
    assert.deepEqual(await stopsOf("--begin=now+1hour", { after: "prepare" }), ["setting-ignored"]);
    assert.deepEqual(await stopsOf("-d afterok:1", { after: "prepare" }), []);
    assert.deepEqual(await stopsOf("-d singleton -N2 -p long --exclusive"), []);
    assert.deepEqual(await stopsOf("-N2", {}, "python train.py"), ["idle-gpus"]);
  });

  it("gets past the activation of its cluster's environments, and says so", async () => {
    const body = `set -eu; source ~/.bashrc; . "$(conda info --base)/etc/profile.d/conda.sh"
      eval "$(conda shell.bash hook)"; conda activate exp; source activate exp
      echo A=own >sub/activate; source sub/activate; echo $A; conda run x`;
    const { command, folder, said, network } = await job("-t 5", {}, body);
    assert.match(said, /^A pod .* skips .*conda activate exp.*$/);
    assert.equal(network, undefined);
    const { stdout, stderr, status } = spawnSync("sh", ["-c", String(command).replace(/^\S+ \S+/, "")], {
      cwd: folder,
      env: { HOME: folder, PATH: "/usr/bin:/bin" },
      encoding: "utf8",
    });
    assert.deepEqual([stdout, status], ["own\n", 127], stderr);
    assert.match(stderr, /Skipped conda activate exp/);
  });

  it("gets no warning for its project's environment and path, or for options of the scheduler", async () => {
    const folder = project({});
    const lines = [
      "#SBATCH -t 5",
      `cd ${folder}; source options.sh; source env/bin/activate`,
      `srun --gres-flags=allow-task-sharing --mail-type END -k -I5 python ${folder}/train.py`,
    ];
    writeFileSync(join(folder, "job.sbatch"), lines.join("\n"));
    const { file } = await findTask(["job.sbatch"], {}, folder);
    assert.deepEqual(file?.inferred?.warnings, []);
  });

  it("gets no warning for the usual lines", async () => {
    const body =
      "cd $SLURM_SUBMIT_DIR\nA=$(scontrol show hostnames $SLURM_NODELIST | head -n1)\nsrun -n 1 hostname";
    assert.equal((await job("-t 5", {}, body)).said, "");
  });

  it("starts in the user's folder or that of --chdir, with its arguments and without a login shell", async () => {
    assert.match(
      String((await job("-D sub")).command),
      /^cd sub && SLURM_SUBMIT_DIR=\/input dekuper-sbatch .*" \.\.\/job.sbatch$/,
    );
    const { file } = await findTask(
      ["jobs/a.slurm", "x y"],
      {},
      join(project({ "sub/jobs/a.slurm": "date" }), "sub"),
    );
    assert.match(String(file?.command), /^cd sub && dekuper-sbatch .* jobs\/a.slurm 'x y'$/);
  });

  it("with another name needs --slurm, and gets a hint without it", async () => {
    const text = "#SBATCH -G1\nsrun python train.py";
    const folder = project({ "job.sh": text });
    const inputs = { files: [{ path: "job.sh", size: text.length, read: async () => Buffer.from(text) }] };
    for (const words of [["job.sh"], ["bash", "job.sh"]])
      for (const slurm of [false, true]) {
        const { file } = await findTask(words, { slurm, afterDashes: words.length }, folder);
        assert.equal(file?.resources.gpu !== undefined, slurm);
        assert.equal((await slurmHints(String(file?.command), inputs as never)).length === 0, slurm);
      }
    const suggested = (...words: string[]) =>
      withSlurmFlag("dekuper run", words, [{ kind: "slurm-script", message: "" }]);
    assert.deepEqual(
      [suggested("bash", "job.sh"), suggested("task.yaml")],
      ["dekuper run --slurm", "dekuper run"],
    );
    await assert.rejects(findTask(["task.yaml"], { slurm: true }, folder), /needs a batch script/);
    await assert.rejects(findTask(["no.sbatch"], {}, folder), /There is no script no.sbatch/);
  });

  it("is checked against the options that the pod's srun has", () => {
    const source = readFileSync(new URL("../../../agent/internal/slurm/options.go", import.meta.url), "utf8");
    const lists = source.match(/(?<=Options = `)[^`]+/g) ?? [];
    assert.deepEqual(lists.join(" ").split(/\s+/), [...SRUN_OPTIONS.long, ...SRUN_OPTIONS.short]);
  });
});

it("a Slurm script may have a byte order mark and CRLF, and is refused if it is not UTF-8", async () => {
  const text = "#!/bin/bash\n#SBATCH -N2\nsrun python train.py\n";
  const find = (script: string | Buffer) => findTask(["job.sbatch"], {}, project({ "job.sbatch": script }));
  assert.equal((await find(`\ufeff${text.replaceAll("\n", "\r\n")}`)).file?.workers, 2);
  await assert.rejects(find(Buffer.from(`\ufeff${text}`, "utf16le")), /job.sbatch:1: .* script in UTF-16/);
  for (const { save, problem } of Object.values(NOT_TEXT))
    await assert.rejects(find(save(text)), problem("job.sbatch"));
});

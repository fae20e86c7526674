import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { describe, it } from "node:test";
import { parseTaskFile } from "../../../src/index.ts";

const read = (text: string) => parseTaskFile(text, "t.yaml", "t", { duration: "2h", workingFolder: ".." });
const sky = (more: string) => read(`run: python train.py\n${more}`);
const dstack = (more: string) => read(`type: task\ncommands: [python train.py]\n${more}`);

describe("a file of SkyPilot", () => {
  it("gives its GPUs, sizes, image and variables as they are written", () => {
    const { resources, image, workers, env, network, translated } = sky(`num_nodes: 2
envs: { PYTHON: 3.10, HF_TOKEN: , NNODES: 5 }
resources: { accelerators: [A100-80GB:8, H100:8, L4:1], memory: 32+, disk_size: 512, image_id: "docker:org/app:1", cloud: aws }`);
    assert.deepEqual(resources, {
      gpu: ["8x A100-80GB", "8x H100"],
      cpu: 32,
      memory: "32768Mi",
      storage: "512GB",
      duration: "2h",
    });
    assert.deepEqual([image, workers, env, network], ["org/app:1", "2", ["PYTHON=3.10", "HF_TOKEN"], ["*"]]);
    assert.deepEqual(translated, {
      tool: "SkyPilot",
      commandText: "python train.py",
      notes: ["Dekuper ignores cloud."],
      defaults: { cpu: "32" },
    });
  });

  it("has paths that begin where the user is, and that stay text", () => {
    const { inputs, setup } = sky(`workdir: src\nfile_mounts: { "~/a b; reboot": data, ./b: s3://bucket/b }`);
    assert.deepEqual(inputs, [
      { from: "../src", to: "" },
      { from: "../data", to: "mounts/1" },
      { from: "s3://bucket/b", to: "b" },
    ]);
    assert.match(String(setup), /ln -sfnT \/input\/mounts\/1 ~\/'a b; reboot'/);
  });

  it("takes the user's variables into its paths and its image, before its own", () => {
    const text = `run: ls\nenvs: { SET: small, TAG: }\nworkdir: $SET
file_mounts: { "in-$SET": ./$SET/$OTHER }\nresources: { image_id: "docker:app:$TAG" }`;
    const withEnv = (env: Record<string, string>) =>
      parseTaskFile(text, "t.yaml", "t", { duration: "1h", env });
    const { inputs, image } = withEnv({ SET: "large", TAG: "2" });
    assert.deepEqual(inputs, [
      { from: "large", to: "" },
      { from: "./large/$OTHER", to: "in-large" },
    ]);
    assert.equal(image, "app:2");
    assert.throws(() => withEnv({}), /image_id: Dekuper needs the value of TAG: give --env TAG=VALUE/);
  });

  it("spells truth values as SkyPilot does, and takes its server's secrets from the user", () => {
    const { env } = sky("envs: { A: true, B: 'true', C: off }\nsecrets: [secrets:personal.TOKEN]");
    assert.deepEqual(env, ["A=True", "B=true", "C=False", "TOKEN"]);
  });

  it("may have the line ends and spaces that our own files may have", () => {
    const text = "resources:\n  cpus: 3\nrun: |\n  a\n  b\n";
    for (const [from, to] of [
      ["\n", "\r"],
      ["\n", "\r\n"],
      [" ", "\u00a0"],
    ] as const)
      assert.deepEqual(read(text.replaceAll(from, to)), read(text), JSON.stringify(to));
  });

  it("keeps the letters of a name with accents, in both forms of Unicode", () => {
    for (const form of ["NFC", "NFD"])
      assert.equal(sky("name: Größe_Café".normalize(form)).name, "grosse-cafe");
  });

  it("needs a time limit, and keeps the meaning of 0.1.0 if it has one", () => {
    assert.throws(() => parseTaskFile("run: python train.py"), { hint: /--duration/ });
    const own = parseTaskFile("run: echo $SKYPILOT_NODE_RANK\nduration: 1h");
    assert.deepEqual([own.translated, own.network], [undefined, undefined]);
    assert.match(String(own.command), /^export SKYPILOT_NODE_RANK=\$NODE_RANK .*\necho/);
  });
});

describe("a file of dstack", () => {
  it("gives the least of each range", () => {
    for (const [gpu, wanted] of [
      ["24GB:1..2", "1x 24GB"],
      ["nvidia:A100,H100:80GB:8", ["8x A100 80GB", "8x H100 80GB"]],
      ["4..", "4"],
      ["H100:..8", "1x H100"],
      ["{ count: { min: 2, max: 4 }, total_memory: 160GB.. }", "2x 80GB"],
      ["{ name: [L4], memory: 24.., count: 2 }", "2x L4 24GB"],
    ] as const)
      assert.deepEqual(dstack(`resources:\n  gpu: ${gpu}`).resources.gpu, wanted, gpu);
    assert.equal(dstack("resources: { shm_size: 24GB }").resources.memory, "49152Mi");
  });

  it("ends at the first command that fails, as judged by its last line", () => {
    const { command } = read('type: task\ncommands: ["false\\necho a", "(exit 3) && echo b", "echo c"]');
    const { stdout, status } = spawnSync("bash", ["--norc", "-c", String(command)], {
      encoding: "utf8",
      stdio: "pipe",
    });
    assert.deepEqual([stdout, status], ["a\n", 3]);
  });

  it("puts files and repositories where dstack does", () => {
    const { inputs, setup } = dstack(
      `working_dir: /app\nfiles: [/etc/a.conf]\nrepos: ["..:code", "git@host:a/b.git"]`,
    );
    assert.deepEqual(inputs, [
      { from: "/etc/a.conf", to: "mounts/0" },
      { from: "..", to: "code" },
      { from: "git+ssh://git@host/a/b.git", to: "" },
    ]);
    assert.match(String(setup), /ln -sfnT \/input\/mounts\/0 '\/etc\/a.conf'.*ln -sT \/input '\/app'/s);
  });

  it("has a price for each machine", () => {
    assert.equal(dstack("nodes: 3\nmax_price: 0.1").rate, "0.3");
  });

  it("gets the PyTorch image and a note if it asks for nvcc", () => {
    const { template, translated } = dstack("nvcc: true");
    assert.equal(template, "pytorch");
    assert.match(String(translated?.notes), /^nvcc: /);
    for (const more of ["nvcc: False", "nvcc: true\nimage: org/cuda:1"])
      assert.deepEqual(dstack(more).translated?.notes, []);
  });

  it("keeps its compute capability", () => {
    for (const written of ["7.5", '"7.5"', "[7, 5]"])
      assert.equal(
        dstack(`resources: { gpu: { compute_capability: ${written} } }`).resources.capability,
        "7.5",
      );
  });

  it("brings its own time limit, and may have our budget", () => {
    const { resources, budget } = parseTaskFile("type: task\ncommands: [ls]\nmax_duration: 90\nbudget: 5");
    assert.deepEqual([resources.duration, budget], ["90s", "5"]);
  });
});

it("what Dekuper cannot do is refused in a sentence that names it", () => {
  for (const [task, message] of [
    [
      () => sky("service: { replicas: 2 }"),
      /^t.yaml: service: Dekuper runs tasks that end, and no service\.$/,
    ],
    [() => sky("resources: { accelerators: tpu-v2-8 }"), /no tpu-v2-8/],
    [() => sky("resources: { image_id: ami-1 }"), /resources.image_id/],
    [() => sky("file_mounts: { /data: gs://bucket }"), /cannot read gs:\/\/bucket/],
    [() => sky("file_mounts: { /ckpt: { source: s3://bucket } }"), /bucket for writing/],
    [() => sky("constructor: 1"), /constructor: Dekuper has nothing like it/],
    [() => read("type: dev-environment"), /no dev environment/],
    [() => sky("resources: [{ accelerators: H100 }]"), /resources: Dekuper expects a map/],
    [() => dstack("resources: { cpu: { arch: arm } }"), /ARM/],
    [() => dstack("repos: [{ local_path: ., branch: old }]"), /not at old/],
    [() => dstack("privileged: true"), /no privileged container/],
    [() => dstack("volumes: [/usr/lib:/mnt/lib]"), /folder of the machine/],
    [() => dstack("resources: { gpu: MI300X }"), /no MI300X/],
  ] as const)
    assert.throws(task, { code: "TASK_FILE_INVALID", message });
});

describe("restarts after a crash", () => {
  it("are SkyPilot's max_restarts_on_errors, and a strategy alone asks for none", () => {
    const recoveries = [
      "{ max_restarts_on_errors: 2, strategy: FAILOVER }",
      "{ strategy: FAILOVER }",
      "FAILOVER",
    ];
    const files = recoveries.map((recovery) => sky(`resources: { job_recovery: ${recovery} }`));
    assert.deepEqual(
      files.map(({ retries, translated }) => [retries, translated?.notes]),
      [2, undefined, undefined].map((retries) => [retries, []]),
    );
    const { retries, translated } = sky(
      "resources: { job_recovery: { max_restarts_on_errors: 999, recover_on_exit_codes: [33] } }",
    );
    assert.deepEqual([retries, translated?.notes.length], [100, 2]);
    assert.throws(
      () => sky("resources: { job_recovery: { max_restarts_on_errors: many } }"),
      /restarts from 0/,
    );
  });

  it("follow dstack's retry if it covers errors, unless the file names their number", () => {
    const policies = [
      "true",
      "{ duration: 2h }",
      "{ on_events: [no-capacity, error] }",
      "true\nretries: 7",
      "{ on_events: [no-capacity, interruption] }",
      "false",
    ];
    assert.deepEqual(
      policies.map((policy) => dstack(`retry: ${policy}`).retries),
      [3, 3, 3, 7, undefined, undefined],
    );
  });
});

it("turns dstack's utilization_policy into a minimum, unless no GPU can miss it", () => {
  const minimumOf = (fields: string) => dstack(`utilization_policy: { ${fields} }`).minUtilization;
  assert.deepEqual(minimumOf("min_gpu_utilization: 10, time_window: 1h"), { percent: 10, window: "1h" });
  assert.deepEqual(minimumOf("min_gpu_utilization: 5, time_window: 600"), { percent: 5, window: "600s" });
  assert.equal(minimumOf("min_gpu_utilization: 0, time_window: 1h"), undefined);
  assert.throws(() => minimumOf("min_gpu_utilization: 10"), /window/);
});

describe("spot machines", () => {
  it("make a task of SkyPilot interruptible, also as one of its alternatives", () => {
    const resources = [
      "use_spot: True",
      "any_of: [{ use_spot: false }, { use_spot: true }]",
      "use_spot: false",
      "cpus: 2",
    ];
    assert.deepEqual(
      resources.map((fields) => sky(`resources: { ${fields} }`).interruptible),
      [true, true, false, undefined],
    );
  });

  it("make a task of dstack interruptible, and the plan names a policy that it does not know", () => {
    const files = ["spot", "auto", "on-demand", "cheap"].map((policy) => dstack(`spot_policy: ${policy}`));
    assert.deepEqual(
      files.map(({ interruptible }) => interruptible),
      [true, true, false, false],
    );
    assert.deepEqual(
      files.map(({ translated }) => translated?.notes.length),
      [0, 0, 0, 1],
    );
  });
});

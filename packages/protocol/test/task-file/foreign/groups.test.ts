import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { describe, it } from "node:test";
import { parseTaskFile, type TaskFile } from "../../../src/index.ts";
import { fileOfRole, seatsOf } from "../../../src/task-file/roles.ts";

const read = (text: string) => parseTaskFile(text, "t.yaml", "t", { duration: "2h" });
const jobGroup = (header: string, ...tasks: string[]) =>
  read(["", `name: rl\nexecution: parallel\n${header}`, ...tasks].join("\n---\n"));
const nodeGroups = (more: string, ...groups: string[]) =>
  read(`type: task\n${more}\ngroups:\n${groups.map((group) => `  - ${group}`).join("\n")}`);

/** Runs a role's script as its worker of that rank would, and returns what it prints. */
function outputOf({ command }: TaskFile, rank = 0): string {
  const env = { PATH: process.env.PATH, NODE_RANK: `${rank}`, NNODES: "2", MASTER_ADDR: "worker-0" };
  return spawnSync("bash", ["--norc", "-c", String(command)], {
    encoding: "utf8",
    stdio: "pipe",
    env,
  }).stdout.trim();
}

describe("a job group of SkyPilot", () => {
  const SERVER = `name: Data_Server
num_nodes: 2
resources: { accelerators: L4, use_spot: true, infra: k8s, image_id: "docker:org/server:1" }
secrets: { DATA_TOKEN: swordfish }
run: python serve.py`;
  const TRAINER = "name: trainer\nresources: { cpus: 4+ }\nworkdir: src\nrun: python train.py";

  it("gives a role for each task, with the primary one as the lead", () => {
    const file = jobGroup("primary_tasks: [trainer]", SERVER, TRAINER);
    assert.equal(file.name, "rl");
    assert.deepEqual(
      seatsOf(file).map(({ name, workers }) => [name, workers]),
      [
        ["trainer", 1],
        ["data-server", 2],
      ],
    );
    const [trainer, server] = [fileOfRole(file, "trainer"), fileOfRole(file, "data-server")];
    assert.deepEqual(
      [trainer.template, trainer.resources.gpu, trainer.inputs, trainer.resources.duration],
      ["pytorch", undefined, [{ from: "src", to: "" }], "2h"],
    );
    assert.deepEqual(
      [server.image, server.resources.gpu, server.interruptible, server.network],
      ["org/server:1", "1x L4", true, ["*"]],
    );
  });

  it("keeps each task's secrets, script and notes from the other roles", () => {
    const file = jobGroup("", TRAINER, SERVER);
    assert.doesNotMatch(JSON.stringify(fileOfRole(file, "trainer")), /swordfish|serve\.py|infra/);
    const { env, translated } = fileOfRole(file, "data-server");
    assert.deepEqual([env, translated?.secrets], [["DATA_TOKEN=swordfish"], ["DATA_TOKEN"]]);
    assert.deepEqual([translated?.defaults?.cpu, translated?.notes.at(-1)], ["4", "Dekuper ignores infra."]);
  });

  it("translates host names in scripts and variables, also where a shell computes the number", () => {
    const file = jobGroup(
      "",
      `name: trainer
envs: { URL: "http://server-1.rl:80/server-1.rl-b" }
run: |
  echo $SKYPILOT_JOBGROUP_NAME trainer-0.rl:1 \${UNSET:-server-0.rl} my-server-0.$SKYPILOT_JOBGROUP_NAME
  for i in 0 1; do echo "http://server-\${i}.\${SKYPILOT_JOBGROUP_NAME}:8" server-$((1 - i)).rl; done`,
      "name: server\nnum_nodes: 2\nrun: serve",
      "name: my-server\nrun: serve",
    );
    const trainer = fileOfRole(file, "trainer");
    assert.deepEqual(trainer.env, ["URL=http://server-w1:80/server-1.rl-b"]);
    assert.equal(
      outputOf(trainer),
      "rl trainer:1 server my-server\nhttp://server:8 server-w1\nhttp://server-w1:8 server",
    );
    assert.match(String(trainer.translated?.notes), /own programs, write .* server-w1 for server-1\.rl/);
  });

  it("says that the run ends with its first task, and at once", () => {
    const { translated } = jobGroup("termination_delay: 30s", TRAINER, SERVER);
    assert.match(String(translated?.roles?.trainer?.deviations), /would end with trainer, even if /);
    assert.match(String(translated?.notes), /termination_delay: /);
  });

  it("takes Dekuper's settings for all tasks from the header, and for one from its document", () => {
    const file = jobGroup("budget: 5\nnetwork: pypi", TRAINER, `${SERVER}\nnetwork: example.org\nrate: 2`);
    const [trainer, server] = [fileOfRole(file, "trainer"), fileOfRole(file, "data-server")];
    assert.deepEqual(
      [file.budget, trainer.network, trainer.rate, server.network, server.rate],
      ["5", ["pypi"], undefined, ["example.org"], "2"],
    );
    assert.throws(() => jobGroup("", TRAINER, `${SERVER}\nbudget: 2`), /all roles share one budget/);
  });

  it("is an ordinary task if it has only one", () => {
    const file = jobGroup("", "name: a\nnum_nodes: 2\nrun: echo a-1.rl");
    assert.deepEqual(
      [file.name, file.roles, file.workers, outputOf(file)],
      ["rl", undefined, "2", "worker-1"],
    );
  });

  it("is refused in a sentence that names the task and what cannot be translated", () => {
    const other = (more: string) => () => jobGroup("", TRAINER, `name: b\n${more}`);
    for (const [task, message] of [
      [other("run: ls\nvolumes: { /shared: weights }"), /^t.yaml: b: volumes: Dekuper cannot reach/],
      [other("run: curl trainer-1.rl"), /b: run: Dekuper finds no node trainer-1.rl/],
      [other("run: curl $HOST.$SKYPILOT_JOBGROUP_NAME:80"), /written as TASK-NUMBER.GROUP/],
      [other("run: ls\nnum_nodes: 1e9"), /b: Dekuper expects 1 to 254 nodes/],
      [other("run: ls\nrun: ls"), /t.yaml:14/],
      [() => jobGroup("", TRAINER, "run: ls"), /name: Dekuper needs one/],
      [() => jobGroup("", TRAINER, "just text"), /document 3: Dekuper expects a map/],
      [() => jobGroup("", TRAINER, TRAINER), /different name for each task/],
      [() => jobGroup(""), /0 tasks/],
      [() => jobGroup("primary_tasks: [trainer, Data_Server]", TRAINER, SERVER), /name only that one/],
      [() => jobGroup("primary_tasks: [coach]", TRAINER, SERVER), /finds no task coach/],
      [() => jobGroup("resources: { cpus: 2 }", TRAINER, SERVER), /resources: Dekuper has nothing like it/],
      [() => read(`name: a\nexecution: serial\n---\n${TRAINER}`), /only in parallel/],
    ] as const)
      assert.throws(task, { code: "TASK_FILE_INVALID", message });
  });
});

describe("a task of dstack with node groups", () => {
  const HEAD = "{ name: head, commands: [serve], ports: [8265] }";
  const WORKERS = `{ name: workers, nodes: 2, resources: { gpu: "H100:8" }, commands: [work] }`;

  it("gives a role for each group, which shares the image and the variables, but not the resources", () => {
    const more = "name: ray\nimage: org/ray:1\nenv: [A=1]\nmax_price: 1.5\nresources: { gpu: L4 }";
    const file = nodeGroups(more, HEAD, WORKERS);
    assert.deepEqual(
      ["head", "workers"].map((role) => {
        const { image, env, rate, workers, resources } = fileOfRole(file, role);
        return [image, env, rate, workers, resources.gpu];
      }),
      [
        ["org/ray:1", ["A=1"], "1.5", undefined, undefined],
        ["org/ray:1", ["A=1"], "3", "2", "8x H100"],
      ],
    );
    assert.match(String(file.translated?.notes), /^resources: .*ports: /);
    assert.match(String(file.translated?.roles?.head?.deviations), /would end with its first group, head/);
  });

  it("numbers the nodes of all groups together, and fills in their addresses", () => {
    const variables = "$DSTACK_NODE_RANK $DSTACK_NODES_NUM $DSTACK_GPUS_NUM $DSTACK_GPUS_PER_NODE";
    const addresses = `$DSTACK_MASTER_NODE_IP $DSTACK_NODES_IPS \${{ groups[1].nodes[1].IP_ADDRESS }}:1`;
    const file = nodeGroups(
      "",
      "commands: [serve]",
      WORKERS.replace("[work]", `["echo ${variables} ${addresses}"]`),
    );
    assert.equal(
      outputOf(fileOfRole(file, "workers"), 1),
      "2 3 16 8 group-0 group-0 workers workers-w1 workers-w1:1",
    );
  });

  it("has one time limit, which a flag replaces, and ends as written if it ends with its master", () => {
    const text = `type: task\nmax_duration: 90\nstop_criteria: master-done\ngroups: [${WORKERS.replace("2", "1")}, ${HEAD}]`;
    assert.equal(fileOfRole(parseTaskFile(text), "head").resources.duration, "90s");
    assert.equal(fileOfRole(read(text), "head").resources.duration, "2h");
    assert.deepEqual(fileOfRole(read(text), "workers").translated?.notes, []);
  });

  it("is an ordinary task if it has only one", () => {
    const file = nodeGroups("", `{ nodes: 2, commands: ["echo \${{ groups[0].nodes[1].IP_ADDRESS }}"] }`);
    assert.deepEqual([file.roles, file.workers, outputOf(file)], [undefined, "2", "worker-1"]);
  });

  it("is refused in a sentence that names the group and what cannot be translated", () => {
    const other = (group: string) => () => nodeGroups("", HEAD, group);
    for (const [task, message] of [
      [other("{ image: a, commands: [ls] }"), /^t.yaml: groups\[1\]: image: Dekuper has nothing like it/],
      [other("nodes: 2"), /groups\[1\]: commands: /],
      [other(`commands: ["ping \${{ groups[0].nodes[1].IP_ADDRESS }}"]`), /finds no such node/],
      [other("commands: [mpirun --hostfile $DSTACK_MPI_HOSTFILE a]"), /processes on the nodes of another/],
      [() => nodeGroups("nodes: 2", HEAD, WORKERS), /nodes: Dekuper expects it in each/],
      [() => nodeGroups("stop_criteria: master-done", WORKERS, HEAD), /all nodes of its first group/],
      [() => read(`type: service\ngroups: [${HEAD}]`), /no service/],
    ] as const)
      assert.throws(task, { code: "TASK_FILE_INVALID", message });
  });
});

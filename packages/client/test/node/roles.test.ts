import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import type { Hex } from "viem";
import { writeFiles } from "../../../protocol/test/scratch.ts";
import { openFindings } from "../../src/model/findings.ts";
import type { AccessOptions } from "../../src/node/access/gate.ts";
import { loadTask, readTaskFile } from "../../src/node/task-file.ts";
import { replicasOf } from "../../src/task/roles.ts";
import { isSameWork } from "../../src/task/same-work.ts";
import type { PreparedTask } from "../../src/task/task.ts";
import { taskOfTrial } from "../../src/task/trials.ts";
import { aHome } from "./access/home.ts";

const GROUP: Hex = `0x${"1".repeat(64)}`;
const NODE = `0x${"2".repeat(40)}` as const;
const TOP = "name: rl\ntemplate: batch\nduration: 1m\ncommand: ls\n";

/** Loads all replicas of a task with these fields side by side. */
async function loadAll(
  { home, settings, env }: ReturnType<typeof aHome>,
  fields: string,
  {
    shell = {},
    access = { confirmAccess: async () => true } as AccessOptions,
    id = GROUP,
    network = settings.network,
  } = {},
): Promise<[PreparedTask, PreparedTask, ...PreparedTask[]]> {
  writeFiles(home, { "clone/task.yaml": `${TOP}${fields}\n` });
  const path = join(home, "clone/task.yaml");
  const loads = replicasOf(await readTaskFile(path), id).map(({ file }) =>
    loadTask({
      ...settings,
      network,
      path,
      file,
      env: { ...env, ...shell },
      access,
    }),
  );
  await Promise.allSettled(loads);
  return Promise.all(loads) as never;
}

const pathsOf = ({ inputs }: PreparedTask) => inputs?.folder.files.map(({ path }) => path).sort();
const warningsOf = ({ warnings = [] }: PreparedTask) =>
  warnings.flatMap(({ message }) => (message.startsWith("git cannot list") ? [] : message));

test("each replica is an ordinary task with its seat, and without the budget", async () => {
  const roles = "roles:\n  trainer: { workers: 2 }\n  rollout: { replicas: 1-2 }";
  const tasks = await loadAll(aHome(), `budget: 5\nnotify: https://example.org/hook\n${roles}`);
  const seats = [
    { name: "trainer", role: "trainer", workers: 2 },
    { name: "rollout-0", role: "rollout", workers: 1 },
    { name: "rollout-1", role: "rollout", workers: 1 },
  ];
  for (const [seat, { spec, budget, notify }] of tasks.entries()) {
    assert.deepEqual(spec.group, { id: GROUP, seat, seats });
    assert.deepEqual([spec.name, budget], [`rl-${seats[seat]?.name}`, undefined]);
    assert.equal(notify !== undefined, seat === 0);
  }
});

test("a long name is cut so that the seat's name fits", () => {
  const file = parseTaskFile(
    `name: ${"a".repeat(58)}-bcde\nduration: 1m\nroles: { x: {}, y: { replicas: 1 } }`,
  );
  const names = replicasOf(file, GROUP).map((replica) => replica.file.name);
  assert.deepEqual(names, [`${"a".repeat(58)}-bc-x`, `${"a".repeat(58)}-y-0`]);
});

test("fields that flags or programs add are checked too", () => {
  const file = parseTaskFile(`${TOP}roles: { a: {}, b: {} }`);
  assert.throws(
    () => replicasOf({ ...file, keep: "5m" }, GROUP),
    /keep: got 5m, expected none in a task with roles/,
  );
  assert.throws(() => replicasOf({ ...file, workers: 200 }, GROUP), /400 workers in all/);
});

test("a task that still has roles can be neither loaded nor swept", async () => {
  const roles = "roles: { a: {}, b: {} }";
  await assert.rejects(
    aHome().load(roles),
    /task.yaml:4: roles: a task with roles can only be launched as a whole/,
  );
  assert.throws(() => taskOfTrial(parseTaskFile(TOP + roles), 1, { LR: "1" }), /as a whole/);
});

test("an error of the loader names the role and its line", async () => {
  await assert.rejects(
    loadAll(aHome(), "roles:\n  a:\n  b:\n    cpu: 1\n    inputs: [missing]"),
    /task.yaml:9: roles.b: inputs: missing does not exist/,
  );
});

test("the same seat of another launch does the same work, and another seat does not", async () => {
  const home = aHome();
  const roles = "roles: { a: {}, b: {} }";
  const [first, second] = [
    await loadAll(home, roles),
    await loadAll(home, roles, { id: `0x${"3".repeat(64)}` }),
  ];
  assert.ok(await isSameWork(first[0], second[0]));
  assert.ok(!(await isSameWork(first[0], second[1])));
});

test("members never copy their results to the same place", () => {
  const targetsOf = (fields: string) =>
    replicasOf(parseTaskFile(`${TOP}output: { to: "s3://b/x", folder: model }\n${fields}`), GROUP).map(
      ({ file }) => file.output?.to,
    );
  assert.deepEqual(targetsOf("roles: { a: {}, b: {} }"), ["s3://b/x", undefined]);
  assert.deepEqual(
    targetsOf('roles: { a: {}, b: { replicas: 2, output: { to: "s3://b/y/", folder: f } } }'),
    ["s3://b/x", "s3://b/y/b-0", "s3://b/y/b-1"],
  );
});

for (const inputs of ["[.]", '["*"]', "[train.py, settings.txt, task.yaml]", "[train.py, links]"])
  test(`a role's variables reach no other role, with the inputs ${inputs}`, async () => {
    const home = aHome(
      { "clone/settings.txt": "FROM_FILE=marker-1" },
      { "clone/links/one": "clone/settings.txt", "clone/links/two": "clone/task.yaml" },
    );
    const own = "{ envFile: settings.txt, env: [WRITTEN=marker-2, MINE], setup: echo marker-4 }";
    const fields = `inputs: ${inputs}\nroles:\n  a: ${own}\n  b:`;
    const [a, b] = await loadAll(home, fields, { shell: { MINE: "marker-3" } });
    assert.deepEqual(a.spec.env, { FROM_FILE: "marker-1", WRITTEN: "marker-2", MINE: "marker-3" });
    assert.deepEqual([b.spec.env, b.access, pathsOf(b)], [{}, [], ["train.py"]]);
    assert.doesNotMatch(JSON.stringify(replicasOf(parseTaskFile(TOP + fields), GROUP)[1]), /marker/);
  });

test("a role that replaces the top level's env file does not get it as an input", async () => {
  const home = aHome({ "clone/settings.txt": "A=1" });
  const [, b] = await loadAll(
    home,
    "inputs: [settings.txt]\nenvFile: settings.txt\nroles:\n  a:\n  b: { envFile: [] }",
  );
  assert.deepEqual(pathsOf(b) ?? [], []);
});

test("a role does not get what only another role names, through a folder or a link", async () => {
  const home = aHome({ "clone/answers/test.csv": "1" }, { "clone/links/one": "clone/answers/test.csv" });
  const roles = "roles:\n  a:\n  b: { inputs: [links] }\n  judge: { inputs: [., answers] }";
  const [a, b, judge] = await loadAll(home, `inputs: [.]\n${roles}`);
  assert.deepEqual([pathsOf(a), pathsOf(b) ?? []], [["train.py"], []]);
  assert.ok(judge && pathsOf(judge)?.includes("answers/test.csv"));
  assert.match(warningsOf(a).join(), /Only judge gets answers/);
  assert.deepEqual(openFindings(a.warnings ?? []), []);
});

test("a role still gets the top level's inputs, and the code that it runs", async () => {
  const home = aHome({
    "clone/a.py": "import lib.common",
    "clone/lib/common.py": "",
    "clone/lib/key.csv": "",
  });
  const roles = "roles:\n  a: { command: python3 a.py, inputs: [.] }\n  b:\n  c: { inputs: [lib] }";
  const [a] = await loadAll(home, `inputs: [train.py]\n${roles}`);
  assert.deepEqual(pathsOf(a), ["a.py", "lib/common.py", "train.py"]);
});

test("a role whose command names another role's file stops the launch", async () => {
  const home = aHome({ "clone/answers/test.csv": "1" });
  const roles = "roles:\n  a: { command: cat answers/test.csv }\n  judge: { inputs: [answers] }";
  const [a] = await loadAll(home, `inputs: [.]\n${roles}`);
  assert.ok(openFindings(a.warnings ?? []).some(({ kind }) => kind === "input-withheld"));
  assert.deepEqual(pathsOf(a), ["train.py"]);
});

test("roles share their project's volumes, but no cache", async () => {
  const home = aHome();
  const shared = "project: clone\nvolumes: { data: /data }\ninputs: [train.py]";
  const tasks = [
    ...(await loadAll(home, `${shared}\nroles: { a: {}, b: { replicas: 2 } }`)),
    await home.load(shared),
  ];
  const [a = [], b = [], twin, plain = []] = tasks.map(({ project }) => project?.idsAt(NODE));
  assert.deepEqual(twin, b);
  assert.ok(a.length > 2);
  for (const other of [b, plain])
    assert.deepEqual(
      a.filter((id) => other.includes(id)),
      [a[0]],
    );
});

test("one question approves all roles, and a refusal ends them all", async () => {
  const home = aHome({ "data/a": "", "other.env": "A=1" });
  const fields =
    "roles:\n  a: { env: [MINE] }\n  b: { replicas: 3, inputs: [../data] }\n  c: { envFile: ../other.env }";
  const asked: string[][] = [];
  const load = (answer: boolean) =>
    loadAll(home, fields, {
      shell: { MINE: "x" },
      access: { confirmAccess: async (items) => asked.push(items.map(({ kind }) => kind)) > 0 && answer },
    });
  await assert.rejects(load(false), { code: "NOT_ALLOWED" });
  const [a, b] = await load(true);
  await load(true);
  const all = ["variable", "path", "env-file"];
  assert.deepEqual(asked, [all, all]);
  assert.deepEqual([a, b].map(home.listed), [["variable MINE: approved"], ["path ~/data: approved"]]);
});

test("an unattended launch is refused with the access of all roles", async () => {
  const fields = "roles:\n  a: { env: [MINE] }\n  b: { replicas: 3, inputs: [../data] }";
  const loading = loadAll(aHome({ "data/a": "" }), fields, { shell: { MINE: "x" }, access: {} });
  await assert.rejects(loading, /not approved(?=.*MINE)(?=.*data)/s);
});

test("a seat's name needs no network", async () => {
  const home = aHome({ "clone/ask.py": 'import requests\nrequests.get("http://rollout-0:8000/v1.json")\n' });
  const command = "curl http://rollout-0:8000/a.json && wget http://trainer/x.bin && python3 ask.py";
  const tasks = await loadAll(
    home,
    `inputs: [ask.py]\nroles:\n  trainer:\n    command: ${command}\n  rollout: { replicas: 1 }`,
  );
  assert.deepEqual(warningsOf(tasks[0]), []);
});

test("a light market without user namespaces refuses roles", async () => {
  const home = aHome();
  const on = (light: "processes" | "namespaces") =>
    loadAll(home, "roles: { a: {}, b: {} }", { network: { ...home.settings.network, light } });
  await assert.rejects(on("processes"), /roles: this light market cannot connect the members/);
  await on("namespaces");
});

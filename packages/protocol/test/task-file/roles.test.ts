import assert from "node:assert/strict";
import { test } from "node:test";
import { environmentOf, parseTaskFile, taskDocumentOf } from "../../src/index.ts";
import { fileOfRole, seatsOf } from "../../src/task-file/roles.ts";

const EXAMPLE = `budget: 200
roles:
  trainer:                  # the first role leads
    resources: { gpu: 8x H100 }
    command: torchrun train.py
  rollout:
    replicas: 2-8           # rollout-0, rollout-1, ...
    interruptible: true
    resources: { gpu: 24GB+ }
    command: vllm serve Qwen/Qwen3-4B
`;

/** A file whose role `b` begins in line 5. */
const withRole = (lines: string, top = ""): string =>
  `duration: 1h\nroles:\n  a: { command: ls }\n  b:\n${lines.replace(/^/gm, "    ")}\n${top}`;

function messageOf(text: string): string {
  try {
    parseTaskFile(text);
  } catch (error) {
    return (error as Error).message;
  }
  return assert.fail("The file was accepted.");
}

test("roles are stored as overrides, in their order, with a seat for each replica", () => {
  const file = parseTaskFile(EXAMPLE, "task.yaml", "rl", { duration: "2h" });
  assert.deepEqual(file.roles?.trainer, { resources: { gpu: "8x H100" }, command: "torchrun train.py" });
  assert.deepEqual(
    seatsOf(file).map(({ name, isRequired }) => `${name}${isRequired ? "" : "?"}`),
    ["trainer", "rollout-0", "rollout-1", ...[2, 3, 4, 5, 6, 7].map((at) => `rollout-${at}?`)],
  );
  const few = (replicas: string) => seatsOf(parseTaskFile(withRole(`replicas: ${replicas}`))).slice(1);
  assert.deepEqual(few("0-1"), [{ name: "b-0", role: "b", workers: 1, isRequired: false }]);
  assert.deepEqual(few("1"), [{ name: "b-0", role: "b", workers: 1, isRequired: true }]);
});

test("the time limit stands at the top or in the lead, and the others default to the lead's", () => {
  const durationsOf = (text: string, duration?: string) => {
    const file = parseTaskFile(text, "task.yaml", "task", { duration });
    return ["a", "b", "c"].map((role) => fileOfRole(file, role).resources.duration);
  };
  const roles = "roles:\n  a: { timeout: 3h }\n  b:\n  c: { duration: 10m }\n";
  assert.deepEqual(durationsOf(roles), ["3h", "3h", "10m"]);
  assert.deepEqual(durationsOf(`duration: 1h\n${roles}`), ["3h", "3h", "10m"]);
  assert.deepEqual(durationsOf(roles, "5m"), ["5m", "5m", "5m"]);
  assert.equal(
    messageOf(EXAMPLE),
    "task.yaml:1: resources.duration: got nothing, expected a duration such as 6h",
  );
  assert.match(
    messageOf(roles.replace("3h", "soon")),
    /^task.yaml:2: roles.a.resources.duration: got "soon"[^\n]*$/,
  );
});

test("resources, env and output merge key by key, and all else is replaced", () => {
  const file = parseTaskFile(`image: python:3.13
resources: { gpu: H100, cuda: "12.4", cpu: 4, duration: 1h }
env: { A: 1, B: 2 }
inputs: [.]
budget: 5
notify: $HOOK
output: { to: "s3://bucket/x", folder: model, maxSize: 1Gi }
roles:
  a: { output: { exclude: [tmp] } }
  b:
    template: batch
    resources: { gpu: 0, memory: 2Gi }
    env: [B=3, TOKEN]
    inputs: [serve.py]
`);
  assert.deepEqual(fileOfRole(file, "b"), {
    name: "task",
    template: "batch",
    resources: { gpu: 0, cpu: 4, memory: "2Gi", duration: "1h" },
    env: ["A=1", "B=3", "TOKEN"],
    inputs: [{ from: "serve.py" }],
    output: { maxSize: "1Gi" },
  });
  const { output, notify, image, ...lead } = fileOfRole(file, "a");
  assert.deepEqual(output, { to: "s3://bucket/x", folder: "model", maxSize: "1Gi", exclude: ["tmp"] });
  assert.deepEqual([notify, image, environmentOf(lead)], ["$HOOK", "python:3.13", { A: "1", B: "2" }]);
});

for (const [title, lines] of Object.entries({
  aliases: "gpus: 2\nmem: 4GB\nnodes: 2\nspot: true\ncmd: ls\nenvironment: [A=1]",
  "bare strings":
    'command: echo a: b {x} #1\nsetup: [ -f x ] || echo "a: b"\nenv:\n  V: 3.10\n  W: *.py\n  X: a: b',
  "lines of a script": "commands:\n- ls\n- echo a: b",
  "continued lines": "command: python3 a.py \\\n  --lr 3\n# a comment\n\ncpu:4",
  "block scalars": "command: |\n  echo a: b\n\n  name: x\nimage: 3.10",
  coercion:
    'inputs: data\nregion: DE\nresources:\n  - memory: 4Gi\n  - cuda: 12.10\nenv:\n  - A: 1\nworkers: "2"',
}))
  test(`a role is read as leniently as the top level: ${title}`, () => {
    const { name: _, resources, ...plain } = parseTaskFile(lines, "task.yaml", "task", { duration: "1h" });
    const { name: __, ...role } = fileOfRole(parseTaskFile(withRole(lines)), "b");
    assert.deepEqual(role, { ...plain, resources });
  });

test("roles can share fields through YAML's anchors", () => {
  const file = parseTaskFile(
    "duration: 1h\nroles:\n  a: &a\n    gpus: 2\n    cmd: echo a: b\n  b:\n    <<: *a\n    replicas: 2\n",
  );
  assert.deepEqual(file.roles?.b, { replicas: 2, resources: { gpu: 2 }, command: "echo a: b" });
});

test("an editable document has the roles' fields under their own names", () => {
  assert.deepEqual(taskDocumentOf(withRole("gpus: 2\nreplicas: 2"))?.toJS().roles.b, {
    replicas: 2,
    resources: { gpu: 2 },
  });
});

for (const [text, message] of [
  [withRole("memory: lots"), /^task.yaml:5: roles.b.resources.memory: got "lots", expected/],
  [withRole("comand: ls"), /^task.yaml:5: roles.b.comand: there is no such field; did you mean command\?$/],
  [withRole("replcas: 2"), /did you mean replicas\?$/],
  [withRole("command: ls\n  ls"), /^task.yaml:6: roles.b.command: got a second line/],
  [withRole("env: { L: q_proj,v_proj }"), /^task.yaml:5: roles.b.env.L: got a comma/],
  [withRole("env:\n  NODE_RANK: 1"), /^task.yaml:6: roles.b.env.NODE_RANK: Dekuper sets/],
  [withRole("name: x"), /^task.yaml:5: roles.b.name: got "x", expected none in a role/],
  [withRole("max_cost: 5"), /^task.yaml:5: roles.b.budget: got 5, expected it at the top level/],
  [withRole("notify: $HOOK"), /roles.b.notify: .* at the top level/],
  [withRole("roles: { c: {} }"), /roles.b.roles: got a map, expected none/],
  ...["after: x", "keep: 5m", "providers: 2", "workers: 1-2"].flatMap((line): [string, RegExp][] => [
    [withRole(line), new RegExp(`^task.yaml:5: roles.b.${line.split(":")[0]}: .* in a task with roles`)],
    [withRole("", line), new RegExp(`^task.yaml:6: ${line.split(":")[0]}: .* in a task with roles`)],
  ]),
  ...["0", "3-2", "64", "many", "1.5"].map((count): [string, RegExp] => [
    withRole(`replicas: ${count}`),
    /^task.yaml:5: roles.b.replicas: got .*, expected .* range such as 2-8/,
  ]),
  [
    withRole("replicas: 40", "  c: { replicas: 0-30 }"),
    /roles: got 71 replicas in all, expected at most 64$/,
  ],
  [withRole("replicas: 2\nworkers: 127"), /roles: got 255 workers in all, expected at most 254/],
  [
    withRole("replicas: 2", "  b-1:"),
    /^task.yaml:6: roles.b-1: got the host name b-1, .* the role b has it$/,
  ],
  [withRole("", "  localhost:"), /roles.localhost: got the host name localhost/],
  [
    withRole("", "  My_Role: {}"),
    /^task.yaml:6: roles.My_Role: got this name, expected a name such as trainer/,
  ],
  [withRole("", "  c: ls"), /^task.yaml:6: roles.c: got "ls", expected fields such as/],
  [
    "duration: 1h\nroles:\n  a: { replicas: 1-2 }\n  b:",
    /^task.yaml:3: roles.a.replicas: .* the first role leads/,
  ],
  ["duration: 1h\nroles:\n  a:", /roles: got 1 role, expected at least two/],
  ["duration: 1h\nroles: [a, b]", /^task.yaml:2: roles: got a list, expected names with their fields/],
] satisfies [string, RegExp][])
  test(`a mistake in roles is refused with its line: ${JSON.stringify(text.slice(-36))}`, () =>
    assert.match(messageOf(text), message));

test("no error shows the value of a role's variable", () => {
  for (const text of [
    withRole("env:\n  A: hunter2\n  A: hunter2"),
    withRole('env: { A: "hunter2 }'),
    withRole("env: { A: [hunter2] }"),
    withRole("- env: { A: hunter2 }"),
    withRole("", "  c: { env: { A: hunter2, A: hunter2 } }"),
    "duration: 1h\nroles:\n  - env: { A: hunter2 }",
  ])
    assert.doesNotMatch(messageOf(text), /hunter2/);
});

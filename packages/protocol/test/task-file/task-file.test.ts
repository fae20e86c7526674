import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type DekuperError, environmentOf, parseTaskFile, type TaskFile } from "../../src/index.ts";

const good = `name: sum
template: batch
command: echo hi
resources:
  cpu: 1
  memory: 256Mi
  duration: 5m
`;
const rest = "resources: { duration: 5m }\n";

function failure(text: string): DekuperError {
  try {
    parseTaskFile(text);
  } catch (error) {
    return error as DekuperError;
  }
  throw new Error("the file was taken");
}

describe("task.yaml", () => {
  it("takes several workers, their time to end and the size of /dev/shm", () => {
    const text = good.replace("  cpu: 1\n", "  shm: 8Gi\n");
    const { workers, grace, resources } = parseTaskFile(`${text}workers: 4\ngrace: 90s\n`);
    assert.deepEqual([workers, grace, resources.shm], [4, "90s", "8Gi"]);
  });

  for (const [what, text, line, field, words] of [
    [
      "memory without a unit",
      good.replace("256Mi", "64"),
      6,
      "resources.memory",
      "got 64, expected a unit, such as 64Gi",
    ],
    [
      "a time without a unit",
      good.replace("5m", "90"),
      7,
      "resources.duration",
      "got 90, expected a unit: 90s, 90m or 90h",
    ],
    [
      "a time that is no time",
      good.replace("5m", "soon"),
      7,
      "resources.duration",
      'got "soon", expected a duration such as',
    ],
    ["too long a time", good.replace("5m", "1 year"), 7, "resources.duration", "expected a duration"],
    [
      "a missing time limit",
      good.replace("  duration: 5m\n", ""),
      5,
      "resources.duration",
      "got nothing, expected a duration such as 6h",
    ],
    [
      "too long a time to end",
      `${good}grace: 7h\n`,
      8,
      "grace",
      'got "7h", expected at most 6h, such as 30s',
    ],
    ["an unknown field", `${good}colour: red\n`, 8, "colour", "there is no such field$"],
    [
      "a misspelt field",
      good.replace("memory", "memroy"),
      6,
      "resources.memroy",
      "did you mean resources.memory?",
    ],
    ["volumes", `${good}volumes: ["./data:/data"]\n`, 8, "volumes", "files of your machine go under inputs"],
    [
      "ports to open",
      `${good}expose: [{ port: 8888, as: 80 }]\n`,
      8,
      "expose",
      "`dekuper forward RUN 8888` opens a port of the running task",
    ],
    [
      "a name without a letter",
      good.replace("sum", '"!"'),
      1,
      "name",
      'got "!", expected lower-case letters',
    ],
    ["too many workers", `${good}workers: 513\n`, 8, "workers", "got 513"],
    [
      "kinds of GPUs with other numbers",
      good.replace("cpu: 1", "gpu: [8x H100, 4x A100]"),
      5,
      "resources.gpu",
      "expected the same number of each kind",
    ],
    ["a broken list", `${good}env: {A: [}\n`, 8, "", "expected a closing quote or bracket"],
    ["a missing quote", good.replace("echo hi", '"echo hi'), 3, "", "expected a closing quote or bracket"],
    ["a field twice", `${good}name: other\n`, 8, "", "expected each field once"],
    [
      "a script that is not indented",
      good.replace("echo hi", "|\necho hi"),
      4,
      "",
      "expected spaces before each line",
    ],
    [
      "a script without |",
      good.replace("echo hi", "pip install x\n  python3 y.py"),
      4,
      "command",
      'expected "command: \\|" above a script',
    ],
    [
      "a variable with a wrong indentation",
      `${good}env:\n  A: 1\n    B: 2\n`,
      9,
      "",
      "expected one field a line",
    ],
    [
      "a command that is a map",
      good.replace("echo hi", "\n  run: a"),
      4,
      "command",
      "expected a command such as",
    ],
    [
      "a file for another program",
      `version: 3\nservices: {}\n`,
      2,
      "",
      "got a file for Docker Compose, expected a task",
    ],
    ["a second task", `${good}---\n${good}`, 9, "", "got a second task, expected one task a file"],
    ["an empty file", "\n# nothing yet\n", 1, "", "got an empty file, expected fields"],
    ["something else", "print('hello')\n", 1, "", "expected fields such as name: my-training"],
    [
      "a reserved variable",
      `${good}env:\n  MASTER_ADDR: x\n`,
      9,
      "env.MASTER_ADDR",
      "Dekuper sets this variable itself",
    ],
    [
      "a place outside of /input",
      `${good}inputs:\n  - {from: a, to: ../b}\n`,
      9,
      "inputs.0.to",
      "expected a place under /input",
    ],
    ["an amount that is none", `${good}budget: much\n`, 8, "budget", "expected an amount such as 40 USDC"],
  ] as const) {
    it(`names line and field of ${what}, and says what it takes`, () => {
      const error = failure(text);
      assert.match(error.message, new RegExp(words));
      assert.deepEqual([error.details.line, error.details.field], [line, field]);
      assert.match(error.message, new RegExp(`^task\\.yaml:${line}: `));
    });
  }

  it("shows no variable's value in an error", () => {
    for (const env of ["env:\n  KEY: 'secret\n", "env:\n  KEY:\n    - secret\n", "env: { A-B: secret }\n"])
      assert.doesNotMatch(failure(`${good}${env}`).message, /secret/);
  });
});

describe("task.yaml as people write it", () => {
  const taken = (fields: string): Partial<TaskFile> => parseTaskFile(`${fields}\n${rest}`);
  const command = (text: string) => taken(`name: x\ncommand: ${text}`).command;

  for (const [what, text, value] of [
    ["a colon", 'echo "learning rate: 0.1"', 'echo "learning rate: 0.1"'],
    ["a hash in quotes", "echo 'run #1'", "echo 'run #1'"],
    ["a comment", "python3 a.py # three epochs", "python3 a.py"],
    ["quotes around its first word", '"$HOME/a b" --x', '"$HOME/a b" --x'],
    ["a test in brackets", "[ -f x ] && cat x", "[ -f x ] && cat x"],
    ["a star", "*.sh", "*.sh"],
    [
      "options on their own lines",
      "python3 a.py\n  --lr 0.1\n  --name 'a: b'",
      "python3 a.py --lr 0.1 --name 'a: b'",
    ],
    ["a backslash at the end of a line", "python3 a.py \\\n  b.csv", "python3 a.py b.csv"],
    ["a folded script with backslashes", ">\n  a \\\n  b\n  c", "a \\\nb\nc\n"],
    ["a script", "|\n  a: b\n  c # d", "a: b\nc # d\n"],
    ["a bar before it", "| python3 a.py", "python3 a.py"],
    ["a beginning on the next line", '\n  echo "a: b"', 'echo "a: b"'],
    ["quotes of YAML", '"echo \\"a\\"" # b', 'echo "a"'],
  ] as const)
    it(`takes a command with ${what}`, () => assert.equal(command(text), value));

  it("takes a list of arguments, with numbers as they are written", () => {
    assert.deepEqual(command("[python3, a.py, --lr, 1e-4]"), ["python3", "a.py", "--lr", "1e-4"]);
    assert.deepEqual(command("\n- echo\n- a: b\n- 3.10"), ["echo", "a: b", "3.10"]);
  });

  it("gives variables as they are written, in each form", () => {
    const values = {
      ...{ PYTHON: "3.10", MODE: "0644", ID: "007", LR: "1e-4", BIG: "12345678901234567890", HEX: "0x1F" },
      ...{ REALLY: "True", NO: "no", COMMIT: "1234567e8", TIME: "12:30:45", DAY: "2026-01-02", CUDA: "0,1" },
      ...{ JSON: '{"lr": 0.1}', TEXT: "a: b", STAR: "*.py", URL: "http://x/#y" },
    };
    const lines = Object.entries(values);
    const envOf = (env: string) => environmentOf(taken(`name: x\nenv:${env}`));
    assert.deepEqual(envOf(lines.map(([name, value]) => `\n  ${name}: ${value} # why`).join("")), values);
    assert.deepEqual(envOf(lines.map(([name, value]) => `\n  - ${name}=${value}`).join("")), values);
    assert.deepEqual(envOf(lines.map(([name, value]) => `\n- ${name}: ${value}`).join("")), values);
    assert.deepEqual(envOf(" { A: 3.10, B: 0644, C: True, D: '' }"), {
      A: "3.10",
      B: "0644",
      C: "True",
      D: "",
    });
    assert.deepEqual(envOf("\n- name: A\n  value: 007\n- B=1"), { A: "007", B: "1" });
    assert.deepEqual(envOf('\n  A: "it\'s \\"50%\\" \\\\n #no"\n  B: |\n    one\n    two\n  C:'), {
      ...{ A: 'it\'s "50%" \\n #no', B: "one\ntwo\n", C: "" },
    });
  });

  it("takes a variable without a value from the command's environment", () => {
    const own = { TOKEN: "secret" };
    for (const env of ["TOKEN", "[TOKEN]", "\n  TOKEN:", "\n- TOKEN"])
      assert.deepEqual(environmentOf(taken(`name: x\nenv: ${env}`), own), own);
  });

  it("takes Windows line ends, non-breaking spaces, and fields without a space", () => {
    for (const text of [
      good.replaceAll("\n", "\r\n"),
      `\ufeff---\n${good}---\n`,
      good.replace("cpu: 1", "cpu:1").replace("name: ", "name:"),
      good.replaceAll("  ", "\u00a0\u00a0"),
    ])
      assert.deepEqual(parseTaskFile(text), parseTaskFile(good), JSON.stringify(text));
  });

  it("names a tab that indents a line, and takes one inside a command", () => {
    for (const [text, line] of [
      ["name: x\nresources:\n\tcpu: 1\n", 3],
      ["resources:\n  cpu: 1\n\tmemory: 1Gi\n", 3],
      ["resources:\n  cpu: 1\n  \tmemory: 1Gi\n", 3],
      ["inputs:\n\t- data\n", 2],
      ["env:\n\tA: secret\n", 2],
      ["command: |\n\techo a\n\techo b\n", 2],
      ["command: |\n  echo a\n\techo b\n", 3],
      ["name: x\r\nroles:\r\n\tlead:\r\n\t\tcommand: ls\r\n", 3],
    ] as const)
      assert.throws(
        () => parseTaskFile(text),
        { message: new RegExp(`^task.yaml:${line}: got a tab before (?!.*secret).*expected spaces`) },
        JSON.stringify(text),
      );
    assert.match(`${taken("name: x\ncommand: |\n  cat <<-END\n  \tEND\n").command}`, /\n\tEND/);
  });

  it("takes fields under the names that other tools give them, wherever they stand", () => {
    const file = parseTaskFile(`
name: x
run: python3 a.py
environment: { A: 1 }
nodes: "2"
gpus: 8
mem_limit: 64g
timeout: 1d12h
resources: { cpus: 0.5, shm_size: 8gb }
`);
    assert.deepEqual(file, {
      ...{ name: "x", command: "python3 a.py", env: { A: "1" }, workers: "2" },
      resources: { gpu: 8, memory: "64g", duration: "1d12h", cpu: 0.5, shm: "8gb" },
    });
  });

  it("takes resources as a list", () => {
    const file = parseTaskFile("resources:\n  - gpu: H100\n  - duration: 1m\n");
    assert.deepEqual(file.resources, { gpu: "H100", duration: "1m" });
  });

  it("takes inputs as a text, a list of texts, or with their places", () => {
    const inputs = (text: string) => taken(`name: x\ninputs: ${text}`).inputs;
    assert.deepEqual(inputs("train.py"), [{ from: "train.py" }]);
    assert.deepEqual(inputs("[a, { from: b, to: /input/c/ }]"), [{ from: "a" }, { from: "b", to: "c" }]);
    assert.deepEqual(inputs("{ from: a }"), [{ from: "a" }]);
  });

  it("makes a name of what people call a task, or of the file's name", () => {
    assert.equal(taken("name: My Llama_7b").name, "my-llama-7b");
    assert.equal(taken("name: 007").name, "007");
    assert.equal(parseTaskFile(rest, "Fine tune.yml").name, "fine-tune");
  });
});

// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are shell scripts
import { deepEqual, equal, match, throws } from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { describe, it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { jobCommandsOf } from "../../../src/inference/lists/jobs.ts";

const jobsOf = (...lines: string[]) => jobCommandsOf(`${lines.join("\n")}\n`);

/** Runs a script in a new copy of a project, whose `train` prints its arguments and its surroundings. */
function outputOf(script: string): string {
  const train = 'echo "$* in ${PWD##*/} with $SEED" $(ls -d logs 2>/dev/null) $(cat conf.txt 2>/dev/null)';
  const folder = scratchFolder({ "p/train": train, "p/sub/train": train, "p/env.sh": "arch=sourced" });
  return execFileSync("bash", ["-c", script], { cwd: `${folder}/p`, encoding: "utf8" });
}

describe("the jobs of a script", () => {
  const scripts: Record<string, [jobs: number, script: string]> = {
    variables: [
      3,
      "export SEED=1\narch=a\nsh train $arch \\\n  48\narch=b # wider\nsh train $arch\nunset SEED\nsh train",
    ],
    "a variable made from another": [2, "a=1\nb=$a-x\na=2\nsh train $a $b\na=$a$a\nsh train $a $b"],
    "a folder": [2, "cd sub || exit 1\nsh train 1\ncd ..\nsh train 2"],
    "a sourced file and options": [1, "set -eu\nsource ./env.sh\nSEED=\nsh train $arch"],
    "a folder for logs": [2, "if [ ! -d logs ]; then\n  mkdir logs\nfi\nsh train 1\nsh train 2"],
    functions: [2, "seed()\n{\n  export SEED=$1\n}\nfunction go {\n  sh train $1\n}\nseed 7\ngo 1\ngo 2"],
    "a loop, which is one job": [
      2,
      "a=x\nfor n in 1 2\ndo\n  # it's \\\n  sh train $a $n\ndone\nsh train $a",
    ],
    arrays: [2, "sizes=(\n  8 16\n)\ni=0\nsh train ${sizes[i]}\n((i += 1))\nsh train ${sizes[i]}"],
    conditions: [
      1,
      "case a in\n  a|b) x=1 ;;\n  *) x=2 ;;\nesac\n[[ -n $x && $x == 1 ]] && y=3\nsh train $x $y",
    ],
    "here-documents": [2, "cat >conf.txt <<EOF\nlr 0.1\ndone\nEOF\nsh train\nsh <<'END'\nsh train 2\nEND"],
    "operators and quotes across lines": [2, 'sh train 1 &&\n  sh train 2 |\n  cat\nsh train "a\n# b"'],
    "a copied file, and an end": [1, "cp env.sh conf.txt\nsh train\nexit 0\nsh train never"],
  };
  for (const [name, [count, script]] of Object.entries(scripts))
    it(`together print what the script prints, with ${name}`, () => {
      const jobs = jobCommandsOf(script);
      equal(jobs.length, count, jobs.join("\n---\n"));
      equal(jobs.map(outputOf).join(""), outputOf(script));
    });

  it("have only the values that apply to them, so that an edit of one block keeps the others", () => {
    deepEqual(jobsOf("m=a", "n=1", "python t.py $m", "m=b", "python t.py $m"), [
      "m=a; n=1; python t.py $m",
      "n=1; m=b; python t.py $m",
    ]);
  });

  it("are none of its banners and waits", () => {
    deepEqual(jobsOf("mkdir logs", "echo first", "python a.py &", "wait", "date"), [
      "mkdir -p logs; python a.py &",
    ]);
  });
});

describe("a list of unrelated commands", () => {
  it("has a job for each, whatever they do", () => {
    for (const lines of [
      ["ls", "pwd", "exit 3", "echo a b", "true"],
      ["cd sub && python a.py", "LR=1 python b.py; python c.py", "python d.py # last"],
      ["wget a", "wget b", "tar xf c.tar"],
      ["source one.sh", "source two.sh"],
      ["(pip install x)", "python a.py >log.txt", "python b.py | tee log.txt", "echo 1 >out"],
    ]) {
      deepEqual(jobsOf(...lines), lines);
      deepEqual(jobCommandsOf(lines), lines);
    }
  });

  it("is read with Windows' line ends", () => {
    deepEqual(jobCommandsOf("# a\r\na=1\r\n\r\npython a.py \\\r\n  $a\r\n"), ["a=1; python a.py   $a"]);
  });
});

describe("a list is refused by a line's number", () => {
  const lists: [problem: RegExp, line: number, ...lines: string[]][] = [
    [/only your machine/, 2, "# comment", "conda activate ml", "python a.py"],
    [/only your machine/, 1, "module load cuda", "python a.py"],
    [/only your machine/, 1, "source ~/.bashrc", "python a.py"],
    [/installs packages/, 1, "python3 -m pip install -r r.txt", "python a.py"],
    [/downloads/, 1, "wget -q data.zip && unzip data.zip", "python a.py"],
    [/changes files after a job/, 3, "python a.py \\", "  --n 1", "mv out first", "python a.py"],
    [/reads \$n, which the job in line 2 sets/, 3, "n=1", "n=2; python a.py $n", "python b.py $n"],
    [
      /reads a file that the job in line 1 writes/,
      2,
      "python gen.py >c.json",
      "python a.py --config ./c.json",
    ],
    [/path or arguments/, 1, 'cd "$(dirname "$0")/.."', "python a.py"],
    [/path or arguments/, 1, "seed=$1", "python a.py $seed"],
    [/begins with an option/, 3, "python a.py \\", "# --old 1 \\", "  --new 2"],
    [/does not end/, 2, "python a.py", "for n in 1 2; do", "python b.py"],
    [/does not end/, 1, "echo it's", "python b.py"],
    [/has not begun/, 2, "python a.py", "done"],
    [/no line is a job/, 1, "export A=1", "cd sub"],
    [/too long \(1,048,581 characters, and the limit is 65,536\)/, 2, "ls", `echo ${"a".repeat(2 ** 20)}`],
    [/too long with the lines that prepare it/, 2, `a=${"a".repeat(40_000)}`, `echo ${"b".repeat(40_000)}`],
  ];
  for (const [problem, line, ...lines] of lists)
    it(`if it has ${lines[line - 1]?.slice(0, 30).trim()} (${problem.source})`, () => {
      throws(
        () => jobsOf(...lines),
        ({ code, message }: { code: string; message: string }) => {
          match(message, problem);
          return code === "USAGE" && message.startsWith(`Line ${line} `) && message.length < 200;
        },
      );
    });

  it("if a program spreads a loop over several commands", () => {
    throws(() => jobCommandsOf(["ls", "for n in 1 2; do", "python a.py", "done"]), /Line 2 .* does not end/);
  });
});

describe("the lines for a task's $SWEEP_ARGS", () => {
  const taskOf = (command: string) => parseTaskFile(JSON.stringify({ name: "a", duration: "1m", command }));

  it("are arguments after a program, even if they look like assignments", () => {
    const lines = ["lr=0.1", "--lr 0.2", "export --format onnx"];
    deepEqual(jobCommandsOf(lines, taskOf("python a.py $SWEEP_ARGS")), lines);
    throws(
      () => jobCommandsOf(["export A=1", "1"], taskOf("python a.py $SWEEP_ARGS")),
      /Line 1 .* for a shell/,
    );
  });

  it("are commands anywhere else", () => {
    deepEqual(jobCommandsOf(["a=1", "python a.py"], taskOf("cd sub && $SWEEP_ARGS")), ["a=1; python a.py"]);
  });
});

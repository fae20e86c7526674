import { deepEqual, equal, match } from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, symlinkSync } from "node:fs";
import { delimiter, join } from "node:path";
import { describe, it } from "node:test";
import { unless } from "../../../../test/lib/needs.ts";
import { prepared } from "../../../client/test/prepared.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { interpreterPrefixFor } from "../../src/command/interpreter.ts";
import { needsBash } from "../../src/command/needs-bash.ts";

const pathOf = (program: string): string | undefined =>
  (process.env.PATH ?? "")
    .split(delimiter)
    .map((folder) => join(folder, program))
    .find(existsSync);

/** The working folder and variables of an image whose `sh` is this shell, and that has these other programs. */
function anImage(sh: string, ...programs: string[]): { cwd: string; env: Record<string, string> } {
  const cwd = scratchFolder({ "vars.sh": "A=sourced\n" });
  symlinkSync(pathOf(sh) ?? sh, join(cwd, "sh"));
  for (const name of ["mktemp", "sleep", ...programs]) symlinkSync(pathOf(name) ?? name, join(cwd, name));
  symlinkSync(process.execPath, join(cwd, "node"));
  return { cwd, env: { PATH: cwd, TMPDIR: cwd } };
}

function run(
  image: ReturnType<typeof anImage>,
  [program = "", ...args]: readonly string[],
): [number | null, string] {
  const { status, stdout } = spawnSync(program, args, { ...image, encoding: "utf8", stdio: "pipe" });
  return [status, stdout.trim()];
}

const commandOf = async (command: string | readonly string[]): Promise<readonly string[]> =>
  (await prepared(`command: ${JSON.stringify(command)}`)).spec.command;

describe("a list as the command", () => {
  const formOf = async (field: string, list: string) => {
    const { command } = (await prepared(`${field}: ${list}`)).spec;
    return command[2]?.startsWith("set -e\n") ? "lines" : "arguments";
  };
  for (const [list, asCommand, asCommands] of [
    ["[nvidia-smi, python3 train.py]", "lines", "lines"],
    ["[nvidia-smi, ./train.sh]", "lines", "lines"],
    ["[ls, pwd, python3 train.py]", "lines", "lines"],
    ["[pip install x, python3 train.py]", "lines", "lines"],
    ["[echo, sh train.sh]", "arguments", "lines"],
    ["[./prepare.sh, ./train.sh]", "arguments", "lines"],
    ["[make, axolotl train lora.yml]", "arguments", "lines"],
    ["[python3, train.py]", "arguments", "arguments"],
    ["[bash, ./train.sh]", "arguments", "arguments"],
    ['[sh, -c, "a b"]', "arguments", "arguments"],
    ['[python3, train.py, --name, "my run"]', "arguments", "arguments"],
    ['[python3, "my script.py"]', "arguments", "arguments"],
    ['[./train.sh, "my run"]', "arguments", "arguments"],
    ["[./train.sh, config.yaml]", "arguments", "arguments"],
    ["[./launch.sh, python3, ./train.py]", "arguments", "arguments"],
    ["[env, A=b c, ./train.sh]", "arguments", "arguments"],
    ["[nvidia-smi, dmon]", "arguments", "arguments"],
    ["[date, +%F %T]", "arguments", "arguments"],
  ] as const)
    it(`reads ${list} as ${asCommand} under command, and as ${asCommands} under commands`, async () =>
      deepEqual([await formOf("command", list), await formOf("commands", list)], [asCommand, asCommands]));
});

describe("the text of a command", () => {
  it("is what its author wrote, without what starts it", async () => {
    const textOf = async (command: string) => (await prepared(`command: ${command}`)).commandText;
    equal(await textOf("source a && python3 b.py"), "source a && python3 b.py");
    equal(await textOf('[python3, a.py, --name, "my run"]'), "python3 a.py --name 'my run'");
    equal(await textOf("[nvidia-smi, python3 a.py]"), "nvidia-smi\npython3 a.py");
  });
});

describe("a script", () => {
  it("needs bash for what POSIX lacks", () => {
    for (const script of [
      ...[
        "source a",
        "if [[ -f a ]]; then b; fi",
        "a=(1 2)",
        "a+=b",
        "set -euo pipefail",
        "conda activate a",
      ],
      ...["diff <(a) b", "a &> log", "a |& b", "a <<< b", "for i in {1..3}; do a; done", "mkdir out/{a,b}"],
      ...[`echo "\${a:0:3}"`, `echo \${a/b/c}`, `b "\${a[@]}"`, "echo $RANDOM", "a $'\\t'", "[ a == b ]"],
      ...[
        "((a++))",
        'b "$(source a)"',
        "function a { b; }",
        "trap a SIGTERM",
        "echo -e a",
        "cat <<A\nb\nA\nsource a",
      ],
    ])
      equal(needsBash(script), true, script);
  });

  it("keeps its plain `sh -c` if only a text or an argument looks like bash", async () => {
    for (const script of [
      ...[
        "python3 a.py --source b",
        "bash -c 'source a'",
        'echo "a &> [[ b"',
        "a # source b",
        ". ./a",
        "a 2>&1",
      ],
      ...["python3 a.py --shards s-{000..999}.tar", "python3 a.py x={a:1,b:2}", "grep [[:alpha:]] a"],
      ...["python3 - <<'A'\nsource = (1 <<2)\nx=(1)\nA", `echo \${a:-b} \${#a} \${a%/*} $((1 << 2))`],
      ...["#!/bin/sh\na", "case $a in source) b;; esac", "time -v a", "a() { b; }"],
    ]) {
      const { spec } = await prepared(`command: ${JSON.stringify(script)}\nsetup: ${JSON.stringify(script)}`);
      deepEqual([spec.command, spec.setup], [["sh", "-c", script], script]);
    }
  });
});

for (const sh of ["dash", "bash", "busybox"])
  describe(`in an image whose sh is ${sh}`, {
    skip: unless(`program:${sh}`, "program:bash"),
  }, () => {
    const withBash = () => anImage(sh, "bash");

    it("a command that needs bash gets it, and keeps its exit code", async () => {
      const command = await commandOf(`source ./vars.sh; a=(x 'y z'); echo $A "\${a[1]}" {1..2} $#; exit 7`);
      deepEqual(run(withBash(), command), [7, "sourced y z 1 2 0"]);
    });

    it("a command gets sh if there is no bash", async () => {
      deepEqual(run(anImage(sh), await commandOf("#!/missing/bash\necho plain")), [0, "plain"]);
      deepEqual(run(anImage(sh), await commandOf("false && source a; echo plain")), [0, "plain"]);
    });

    it("a list of lines ends at its first failure", async () => {
      deepEqual(run(withBash(), await commandOf(["echo {1..2}", "false", "echo never"])), [1, "1 2"]);
      deepEqual(run(withBash(), await commandOf(["#!/bin/bash", "false", "echo never"])), [1, ""]);
    });

    it("a #! line chooses the program and its options", async () => {
      for (const line of ["/missing/bash -e", "/usr/bin/env -S bash -euo pipefail", "/bin/sh -e"])
        deepEqual(run(withBash(), await commandOf(`#!${line}\necho a\nfalse\necho never`)), [1, "a"], line);
      const script = "#!/usr/bin/env node\nconsole.log('100% $HOME \\\\n'); process.exitCode = 3;";
      deepEqual(run(withBash(), await commandOf(script)), [3, "100% $HOME \\n"]);
      equal(run(withBash(), await commandOf("#!/usr/bin/env missing\necho a"))[0], 127);
    });

    it("a setup gets bash too, and ends at its first failure", async () => {
      const { setup = "" } = (
        await prepared(`command: a\nsetup: [source ./vars.sh, "echo $A 'b'", "false", echo c]`)
      ).spec;
      deepEqual(run(withBash(), ["sh", "-e", "-c", setup]), [1, "sourced b"]);
    });

    it("a script file gets the shell that it names or needs", () => {
      const start = (image: ReturnType<typeof anImage>, script: string) =>
        run(image, [
          "sh",
          "-c",
          `${interpreterPrefixFor(script)} ${join(scratchFolder({ a: script }), "a")} b`,
        ]);
      deepEqual(start(withBash(), "#!/usr/bin/env bash\necho {1..2} $1"), [0, "1 2 b"]);
      deepEqual(start(withBash(), "echo {1..2} $1"), [0, "1 2 b"]);
      deepEqual(start(anImage(sh), "#!/usr/bin/env bash\necho $1"), [0, "b"]);
    });

    it("SIGTERM reaches the script", async () => {
      for (const script of [
        "trap 'echo saved; exit 5' SIGTERM; echo ready; while :; do sleep 0.05; done",
        `#!/usr/bin/env node
        process.on("SIGTERM", () => { console.log("saved"); process.exit(5); });
        setInterval(() => {}, 1000); console.log("ready");`,
      ]) {
        const [program = "", ...args] = await commandOf(script);
        const child = spawn(program, args, withBash());
        let log = "";
        child.stdout.on("data", (text) => {
          log += text;
        });
        await once(child.stdout, "data");
        child.kill("SIGTERM");
        equal((await once(child, "close"))[0], 5);
        match(log, /saved/);
      }
    });
  });

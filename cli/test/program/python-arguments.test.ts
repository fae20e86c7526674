/** Keeps the Python package in step with the command. Each command and flag has a counterpart there, or a reason here. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { describe, it } from "node:test";
import type { Command } from "commander";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { unless } from "../../../test/lib/needs.ts";
import { root } from "../../../test/lib/run-suite.ts";
import type { Runtime } from "../../src/context/context.ts";
import { buildProgram } from "../../src/program/program.ts";

/** The functions and methods that do a command's work. Between them, they have an argument for each of its flags. */
const COUNTERPARTS: Readonly<Record<string, readonly string[]>> = {
  run: ["run", "sweep"],
  plan: ["plan"],
  tune: ["tune"],
  predict: ["predict"],
  export: ["export"],
  repeat: ["repeat"],
  gpus: ["gpus"],
  list: ["list_runs"],
  show: ["Run.show", "Group.show", "compare"],
  logs: ["Run.follow"],
  stats: ["Run.stats"],
  stacks: ["Run.stacks"],
  attach: ["Run.wait", "Group.wait"],
  fetch: ["Run.fetch", "Run.fetch_files", "Run.fetch_checkpoint"],
  verify: ["verify"],
  stop: ["Run.stop", "Group.stop"],
  delete: ["Run.delete", "Group.delete"],
  extend: ["Run.extend", "Group.extend"],
  move: ["Run.move", "Group.move"],
  "copies list": ["copies"],
  "copies clear": ["clear_copies"],
};

/** Flags whose counterpart has another name. It is an argument of those functions, or a function of its own. */
const RENAMED: Readonly<Record<string, string>> = {
  "--with": "with_packages",
  "--extra": "extras",
  "--replace": "if_running",
  "--new": "if_running",
  "--sweep": "values",
  "run --commands": "run_commands",
  "run --dry-run": "plan",
  "fetch --checkpoint": "Run.fetch_checkpoint",
  "fetch --earlier": "Run.fetch_earlier",
  "show --csv": "Run.curves",
  "attach --metric": "Group.show",
  "move --from": "leave",
};

/** What Python lacks on purpose, by reason. The name of a group stands for all its commands. */
const LEFT_OUT: Readonly<Record<string, readonly string[]>> = {
  "It needs a person at a terminal or in a browser.": [
    ...[
      "shell",
      "notebook",
      "app",
      "forward",
      "ssh-config",
      "completion",
      "run --ask-network",
      "plan --ask-network",
    ],
  ],
  "It is the user's consent or money, which a program must not give itself.": [
    ...["approve", "account", "allowance", "trust", "endorsement"],
  ],
  "It sets up a market or a node, and launches no run.": ["market", "node", "start", "up", "down", "demo"],
  "Dekuper's own processes call it.": ["ssh-proxy", "supervise", "control"],
  "It only narrows or formats what is printed, and Python gets all of it as data.": [
    ...["status", "run --quiet", "attach --quiet", "list --all", "logs --follow", "logs --tail"],
    ...["logs --worker", "stats --worker", "stacks --worker", "stacks --all"],
  ],
  "It is for repairs and reports by hand.": [
    ...["cp", "volume", "logs --supervisor", "show --payments", "fetch --newer", "stop --all"],
  ],
  "A program keeps its settings and its lists in its own code.": [
    "run --save",
    "plan --save",
    "plan --commands",
  ],
  "Its function returns one run, but with this flag the command launches none, or several.": [
    ...[
      "repeat --sweep",
      "repeat --dry-run",
      "tune --check",
      "tune --eject",
      "tune --sweep",
      "tune --dry-run",
      "predict --dry-run",
      "export --dry-run",
    ],
  ],
  "Waiting replaces a lost supervisor by itself.": ["attach --detach"],
};

/** A function that takes any option refuses these. */
const REFUSED_OPTIONS = ["--check", "--eject", "--dry-run", "--sweep"];

const PRINT_SIGNATURES = `import dekuper, inspect, json
public = {name: getattr(dekuper, name) for name in dekuper.__all__}
for owner in (dekuper.Run, dekuper.Group):
    public.update({f"{owner.__name__}.{name}": one for name, one in vars(owner).items() if name[0] != "_"})
names = lambda one: [str(p).split(":")[0] if p.kind == p.VAR_KEYWORD else p.name for p in inspect.signature(one).parameters.values()]
print(json.dumps({name: names(one) for name, one in public.items() if inspect.isfunction(one)}))`;

const python = (code: string, env = {}): string =>
  execFileSync("python3", ["-B", "-c", code], {
    cwd: join(root, "packages", "python"),
    env: { ...process.env, CI: "", ...env },
    encoding: "utf8",
  });

const program = (): Command => buildProgram({ streams: { stdout: {} } } as Runtime);

describe("the Python package", { skip: unless("python") }, () => {
  it("has a counterpart for each command and flag, unless a reason is stated", () => {
    const signatures: Record<string, string[]> = JSON.parse(python(PRINT_SIGNATURES));
    const excused = Object.values(LEFT_OUT).flat();
    const lackingIn = (command: Command, path: string): string[] => {
      const calls = COUNTERPARTS[path];
      if (calls === undefined)
        return command.commands.length === 0 || excused.includes(path)
          ? [path]
          : command.commands.flatMap((one) => lackingIn(one, `${path} ${one.name()}`.trim()));
      const known = calls.flatMap((call) => signatures[call] ?? assert.fail(`Python has no ${call}`));
      return command.options.flatMap(({ long = "" }) => {
        const name = RENAMED[`${path} ${long}`] ?? RENAMED[long];
        const isThere =
          name === undefined
            ? known.includes(long.slice(2).replaceAll("-", "_"))
            : known.includes(name) || name in signatures;
        return isThere || (known.includes("**options") && !REFUSED_OPTIONS.includes(long))
          ? []
          : `${path} ${long}`;
      });
    };
    assert.deepEqual(lackingIn(program(), "").sort(), excused.sort());
  });

  it("passes each argument of a launch on as a flag that the command has", () => {
    const answer = { id: "0x1", name: "a", phase: "running", trials: [], data: { warnings: [] } };
    const script = `printf '%s\\n' "$*" >>"$0.log"; echo '${JSON.stringify({ event: "answer", answer })}'`;
    const fake = join(scratchFolder({ dekuper: script }), "dekuper");
    const code = `import dekuper, inspect
for call, first in [(dekuper.run, []), (dekuper.sweep, [{}]), (dekuper.plan, []), (dekuper.predict, ["b"])]:
    names = [p.name for p in inspect.signature(call).parameters.values() if p.kind == p.KEYWORD_ONLY]
    own = ("env", "if_running", "values", "detach", "stop_on_exit", "_commands")
    call("a", *first, **{name: "x" for name in names if name not in own})
dekuper.tune("a.csv", learning_rate=0.1, merge_labels=True, with_packages=["a", "b"], if_running="new")
dekuper.export(dekuper.Run("0x2", "b"), format="gguf")
print(open(${JSON.stringify(`${fake}.log`)}).read(), end="")`;
    const lines = python(code, { DEKUPER_COMMAND: `sh ${fake}` })
      .trimEnd()
      .split("\n");
    for (const flag of REFUSED_OPTIONS) {
      const option = flag.slice(2).replace("-", "_");
      const refused = `import dekuper\ntry: dekuper.tune("a.csv", ${option}=True)\nexcept dekuper.DekuperError as error: print(error.code)`;
      assert.equal(python(refused, { DEKUPER_COMMAND: "false" }), "USAGE\n");
    }
    assert.deepEqual(lines.slice(4), [
      "--events --yes tune --detach --learning-rate=0.1 --merge-labels --with=a --with=b --new -- a.csv",
      "--events --yes export --detach --format=gguf -- 0x2",
    ]);
    for (const line of lines) {
      const [name, ...flags] = (line.split(" -- ")[0] ?? "").split(" ").slice(2);
      const { options = [] } = program().commands.find((one) => one.name() === name) ?? {};
      assert.deepEqual(
        flags.filter((flag) => !options.some(({ long }) => long === flag.split("=")[0])),
        [],
      );
    }
  });
});

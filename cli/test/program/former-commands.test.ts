/** The commands of the preview before release 0.1.0. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { encryptKeystore, LIGHT_SCRYPT, Secret } from "@dekuper/protocol/node";
import { stopProcess } from "../../../devnet/market/src/processes.ts";
import { spendingKeyOf } from "../../../packages/client/src/model/keys.ts";
import { identify } from "../../src/base/processes.ts";
import { runtimeOf } from "../../src/context/handler.ts";
import { formerCommands } from "../../src/program/former-commands.ts";
import { buildProgram } from "../../src/program/program.ts";
import { translateFormerCommand } from "../../src/program/translate-former.ts";
import { MarketFixture } from "../market-fixture.ts";

const market = new MarketFixture();
const program = buildProgram(runtimeOf(AbortSignal.abort()));
const translate = (line: string, env: NodeJS.ProcessEnv = {}) =>
  translateFormerCommand(line.split(" "), env, program);
const NODE = `0x${"ab".repeat(20)}`;

describe("a former command line", () => {
  for (const [former, present] of [
    ["task plan t.yaml", "plan t.yaml"],
    ["--network far -y task submit t.yaml", "run --detach t.yaml --network far -y"],
    ["task logs -f --member=1 0x12", "logs 0x12 -f --worker 1"],
    ["task fetch 0x12 --no-receipt --to task", "fetch 0x12 --to task"],
    ["--key-file task task cancel 0x12", "stop 0x12 --key task"],
    ["task show --json -- 0x12", "show --json -- 0x12"],
    ["task list --as consumer", "list"],
    ["account show --keystore k.json", "account show --key k.json"],
    ["oracle run --config n.yaml", "node start --config n.yaml"],
    [`node revoke ${NODE}`, `node retire ${NODE}`],
    ["node withdraw", "node withdraw all"],
    [`node withdraw ${NODE} --key-file k`, "node withdraw all --key k"],
    ["node status --offline", "node status all"],
    [`node status ${NODE} --offline`, `node status ${NODE}`],
    ["up --kubeconfig a b --torch --dapp", "up --kubeconfig a b --dapp"],
    ["demo --quoted", "demo"],
  ] as const)
    it(`${former} runs ${present}`, () => assert.equal(translate(former).args.join(" "), present));

  it("leaves today's command lines as they are, and what they pass to programs", () => {
    for (const line of [
      "run train.py -- --keystore k --as task",
      "run train.py --key-file k",
      "shell task -- task submit",
      "--network status list",
      "--json node status",
      "node withdraw 5",
      `node withdraw --to ${NODE}`,
      "node",
      "constructor",
    ])
      assert.equal(translate(line).args.join(" "), line);
  });

  it("takes the key of a former variable only under a former name, and never over DEKUPER_KEY", () => {
    const env = { DEKUPER_KEYSTORE: "k.json" };
    assert.equal(translate("task list", env).env.DEKUPER_KEY, "k.json");
    assert.equal(translate("task list", { ...env, DEKUPER_KEY: "own" }).env.DEKUPER_KEY, "own");
    assert.equal(translate("account show", env).env.DEKUPER_KEY, undefined);
  });
});

describe("the former commands", () => {
  market.attach();

  it("submit, list, follow, cancel and fetch a task", async (t) => {
    const json = async (...args: string[]) => {
      const ended = await market.run([...args, "--json"]);
      assert.equal(ended.code, 0, ended.stdout);
      return ended.json();
    };
    const file = await market.task("former", 'echo kept > "$DEKUPER_OUTPUT_DIR/note"; echo ready; sleep 600');
    assert.equal((await json("task", "plan", file)).provider, "Test GPUs");
    const submitted = await json("task", "submit", file, "--yes");
    const id = String(submitted.taskId).slice(0, 10);
    const follower = identify(Number(submitted.pid));
    t.after(() => follower && stopProcess({ name: "follower", identity: follower, logFile: "" }));
    {
      await using logs = market.start(["task", "logs", id, "-f", "--member", "0"]);
      await logs.until(/^ready$/m);
    }
    assert.match((await market.run(["task", "list"])).stdout, /^former .* running/m);
    assert.equal((await json("task", "cancel", id)).taskId, submitted.taskId);
    assert.equal((await json("task", "show", id)).state, "completed");
    const to = join(market.stateDir, "fetched");
    await market.run(["task", "fetch", id, "--to", to, "--no-receipt"]);
    assert.equal(await readFile(join(to, "output", "note"), "utf8"), "kept\n");
  });

  it("open a keystore with --password-file", async () => {
    const key = await market.newAccount();
    const keystore = await encryptKeystore(new Secret(key), new Secret("word"), LIGHT_SCRYPT);
    const files = ["--keystore", await market.write("keystore.json", JSON.stringify(keystore))];
    files.push("--password-file", await market.write("password", "word\n"));
    const shown = await market.run(["account", "show", ...files, "--json"]);
    assert.equal(shown.json().address, spendingKeyOf(key).account.address);
  });

  it("show that no local market runs, and start none", async () => {
    const { code, stdout } = await market.run(["status", "--state", join(market.stateDir, "none")]);
    assert.deepEqual([code, stdout.split("\n")[0]], [0, "Nothing runs."]);
  });

  it("say that a mechanism is gone, and what to use", async () => {
    const lines = Object.entries(formerCommands).flatMap(([name, former]) =>
      "because" in former ? [name] : [],
    );
    lines.push(
      "task",
      "oracle",
      "task submit t.yaml --open",
      "oracle run --adopt",
      "task list --as provider1",
    );
    for (const line of [...lines, "task top-up 0x12 --for 1h", "--relay http://relay.example task list"]) {
      const ended = await market.run([...line.split(" "), "--json"]);
      const { error } = ended.json<{ error: { code: string; message: string; hint: string } }>();
      assert.deepEqual([ended.code, error.code], [2, "USAGE"], line);
      assert.match(error.message, / is gone/, line);
    }
    const { stderr } = await market.run(["task", "top-up", "0x12"]);
    assert.match(stderr, /`task top-up` is gone: .*\nhint: +`dekuper account deposit AMOUNT`/);
  });

  it("all lead to a command with the flags that the table names", async () => {
    for (const [name, former] of Object.entries(formerCommands)) {
      if ("because" in former) continue;
      const { code, stdout } = await market.run([...name.split(" "), "--help"]);
      assert.equal(code, 0, name);
      assert.ok(
        stdout.replace(/\|\w+/, "").startsWith(`Usage: dekuper ${(former.runs ?? name).split(" -")[0]} `),
        stdout,
      );
      for (const rule of Object.values(former.flags ?? {}))
        if ("flag" in rule) assert.ok(stdout.includes(rule.flag), `${name}: ${rule.flag}`);
    }
  });

  it("are missing from the help", async () => {
    assert.doesNotMatch((await market.run(["--help"])).stdout, /^ {2}(task|oracle|relay|--keystore)\b/m);
    assert.doesNotMatch((await market.run(["node", "--help"])).stdout, /^ {2}(revoke|stake|register)\b/m);
  });
});

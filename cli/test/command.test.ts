/** The command on a real chain, with a node that runs tasks as child processes. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { stripVTControlCharacters } from "node:util";
import { writeKeyFile } from "../../packages/client/src/account/key-file.ts";
import { releasedKeyOf } from "../../packages/client/test/released-key.ts";
import { askHere } from "../../test/kit/in-process.ts";
import { until } from "../../test/kit/until.ts";
import { MarketFixture } from "./market-fixture.ts";

const market = new MarketFixture();

describe("dekuper", () => {
  market.attach();

  const json = async <Value = Record<string, unknown>>(...args: string[]) =>
    (await market.run([...args, "--json"])).json<Value>();
  const errorOf = async (...args: string[]) =>
    (await json<{ error: { code: string; message: string; hint: string } }>(...args)).error;
  const payForRun = async (name: string) => {
    const { code, stderr } = await market.run(["run", await market.task(name, "true")]);
    assert.equal(code, 0, stderr);
  };

  describe("account", () => {
    it("moves tokens from the wallet into escrow and back", async () => {
      await market.newConsumer(0);
      const before = await json<{ free: string; tokens: string }>("account");
      assert.deepEqual([before.free, before.tokens], ["0", "1000000000"]);
      const deposited = await json<{ free: string }>("account", "deposit", "20 dUSD", "--yes");
      assert.equal(deposited.free, "20000000");
      assert.equal((await errorOf("account", "withdraw", "21", "--yes")).code, "INSUFFICIENT_FUNDS");
      const lost = await errorOf("account", "withdraw", "5", "--to", market.market.network.deployment.token);
      assert.match(lost.message, /the token's own contract/);
      const withdrawn = await json<{ free: string }>("account", "withdraw", "5", "--yes");
      assert.equal(withdrawn.free, "15000000");
    });

    it("takes money and coin for gas from another wallet", async () => {
      const payer = await market.write("payer", await market.newAccount(50_000_000n));
      const key = await market.write("no-coin", `0x${"7".repeat(64)}`);
      const args = ["account", "deposit", "all", "--from", payer, "--key", key, "--yes"];
      const { free } = await json<{ free: string }>(...args);
      assert.equal(free, "50000000");
      const { coin } = await json<{ coin: string }>("account", "--key", key);
      assert.ok(BigInt(coin) > 0n);
    });

    it("opens the key of a contract wallet's empty signature with a warning", async () => {
      const key = await market.write("public-key", writeKeyFile(releasedKeyOf("0x")));
      const { code, stderr } = await market.run(["account", "--key", key]);
      assert.equal(code, 0);
      assert.match(stderr, /Anybody can compute the key/);
    });

    it("makes a spending key at its first use outside of a local network, and says where money must go", async () => {
      const network = JSON.parse(await readFile(join(market.stateDir, "network.json"), "utf8"));
      const file = await market.write("far.json", JSON.stringify({ ...network, local: false, name: "far" }));
      const first = await market.run(["account", "--network", file]);
      assert.match(first.stderr, /^Created your spending key: .*spending-key\. Keep a copy of it\.$/m);
      const [, address = ""] = /^account {2}(0x\w{40})$/m.exec(first.stdout) ?? [];
      assert.match(
        first.stdout,
        new RegExp(`To pay for runs, send dUSD and [\\d.]+ ETH for gas to\n${address} on chain 31337`),
      );
      const copy = join(market.stateDir, "copy");
      await market.run(["account", "key", "--network", file, "--export", copy]);
      const elsewhere = { XDG_CONFIG_HOME: join(market.stateDir, "elsewhere") };
      const imported = await market.run(["account", "key", "--import", copy, "--json"], elsewhere);
      assert.equal(imported.json<{ account: string }>().account, address);
      const again = await market.run(["account", "--network", file, "--json"], elsewhere);
      assert.equal(again.json<{ address: string }>().address, address);
    });
  });

  describe("plan", () => {
    it("shows price, start and the most that a run can cost", async () => {
      await market.newConsumer(15);
      const file = await market.task("small", "true");
      const { stdout, code } = await market.run(["plan", file, "--verbose"]);
      assert.equal(code, 0);
      assert.match(stdout, /^Test GPUs {2}Berlin, DE {2}0\.05 dUSD {2}now$/m);
      assert.match(stdout, /^cost +0\.04 dUSD at most/m);
      assert.match(stdout, /^balance +15\.00 dUSD, enough for 12d 12h$/m);
      assert.match(stdout, /^next: dekuper run .*small\.yaml$/m);
    });

    it("fits into twelve lines of 80 columns, and hides neither price nor secrets", async () => {
      await market.newConsumer(); // the task uploads the whole folder
      const names = Array.from({ length: 20 }, (_, at) => `name-${at}`);
      for (const name of names) await market.write(`${name}.log`, "");
      await market.write(".dekuperignore", "*.log\napprovals");
      const setup = "# Installs requirements.txt and the project\ntrue\ntrue";
      const command = `echo ${names.join(" --flag ").repeat(5)}`;
      const file = await market.task("full", command, {
        setup,
        inputs: ["."],
        env: ["HF_TOKEN"],
        keep: "5m",
      });
      const plan = (...flags: string[]) => market.run(["plan", file, ...flags], { HF_TOKEN: "hf_abcdefgh" });
      const { stdout } = await plan();
      const lines = stdout.trimEnd().split("\n");
      assert.equal(lines.flatMap((line) => line.match(/.{1,80}/g) ?? line).length, 12, stdout);
      for (const line of lines.slice(0, -1)) assert.ok(line.length <= 80, line);
      assert.match(
        stdout,
        /^command +echo name-0.* … .*name-19\nsetup +Installs requirements\.txt and the project$/ms,
      );
      assert.match(
        stdout,
        /^secrets .* HF_TOKEN\nprovider +Test GPUs, .*\ncost .* at most, 0\.05 dUSD an hour/m,
      );
      assert.ok((await plan("--verbose")).stdout.includes(command));
      const { json, stderr } = await plan("--json");
      assert.equal(json<{ setup: string }>().setup, setup);
      assert.match(stderr, /^setup +Installs requirements.*^secrets .* HF_TOKEN$/ms);
    });

    it("saves a task file that takes arguments, which a resume repeats", async () => {
      await market.newConsumer();
      const file = await market.task("noted", "echo >>/output/note");
      const saved = await market.run(["plan", file, "--save", "copy.yaml", "--cpu", "1", "--", "a=1"]);
      assert.match(saved.stdout, /^next: dekuper run copy\.yaml$/m, saved.stderr);
      assert.equal((await market.run(["run", "copy.yaml", "--yes", "--", "b=it's"])).code, 0);
      const resumed = async (...rest: string[]) =>
        (await market.run(["plan", "copy.yaml", "--resume", "--json", ...rest])).json<{ command: string }>()
          .command;
      assert.equal(await resumed(), "echo >>/output/note a=1 'b=it'\\''s'");
      assert.equal(await resumed("--"), "echo >>/output/note a=1");
    });

    it("says in words why a provider cannot take a task", async () => {
      const resources = { gpu: "8x NVIDIA-H100", duration: "1h" };
      const file = await market.task("large", "true", { resources });
      const { stdout, code } = await market.run(["plan", file]);
      assert.equal(code, 1);
      assert.match(stdout, /^Test GPUs +\S.*GPU/m);
    });

    it("says what goes to the provider, and what stays here", async () => {
      await mkdir(join(market.stateDir, "project/.git"), { recursive: true });
      await market.write("project/.env", "KEY=secret");
      await market.write("project/train.py", "print(1)");
      const file = await market.task("whole", "true", { inputs: "." }, "project/task.yaml");
      assert.match((await market.run(["plan", file])).stdout, /^uploads +1 file, 8 B; excludes \.env$/m);
      const { stdout } = await market.run(["plan", file, "--verbose"]);
      assert.match(stdout, /^uploads +1 file, 8 B$/m);
      assert.match(stdout, /^excluded +\.env, \.git, task\.yaml$/m);
    });

    it("shows the price of all workers", async () => {
      const gang = await market.task("gang", "true", { workers: 4 });
      const { stdout } = await market.run(["plan", gang, "--verbose"]);
      assert.match(stdout, /^gang: 4 workers with no GPU, 1 vCPU, 64Mi each, 1m at most$/m);
      assert.match(stdout, /^Test GPUs {2}Berlin, DE +0\.20 dUSD {2}now$/m);
    });

    it("names the line of a mistake", async () => {
      const wrong = await market.write("wrong.yaml", "name: x\nresources:\n  duration: soon\n");
      assert.match((await errorOf("plan", wrong)).message, /^wrong\.yaml:3: resources\.duration: got "soon"/);
    });
  });

  describe("run", () => {
    it("brings the result into a folder; list, show, logs and fetch know the run", async () => {
      const file = await market.task("ok", "echo working; echo 42 > /output/answer");
      const to = join(market.stateDir, "ok");
      const { code, stdout } = await market.run(["run", file, "--to", to]);
      assert.equal(code, 0, stdout);
      assert.match(stdout, /^working\n/);
      assert.equal(await readFile(join(to, "output", "answer"), "utf8"), "42\n");

      const [newest] = await json<{ name: string; state: string; taskId: string }[]>("list");
      assert.deepEqual([newest?.name, newest?.state], ["ok", "completed"]);
      const shown = await json<{ folder: string; signature: string; timeline: object[] }>("show", "ok");
      assert.equal(shown.folder, to);
      assert.match(shown.signature, /^0x[0-9a-f]{130}$/);
      assert.equal(shown.timeline.length, 3);
      assert.equal((await market.run(["logs", newest?.taskId.slice(0, 10) ?? ""])).stdout, "working\n");
      const copy = await json<{ files: { path: string }[] }>("fetch", "ok", "--to", join(to, "copy"));
      assert.deepEqual(
        copy.files.map(({ path }) => path),
        ["answer"],
      );
    });

    it("goes on with an upload that was killed, and sends no part twice", async () => {
      const MIB = 2 ** 20;
      await writeFile(join(market.stateDir, "weights"), randomBytes(64 * MIB));
      const more = { inputs: [{ from: "weights" }] };
      const file = await market.task("killed", "wc -c < /input/weights", more);
      const before = market.node.received;
      const args = ["run", file, "--yes", "--to", join(market.stateDir, "killed")];
      const first = market.user.start(...args).child;
      const ended = once(first, "exit");
      while (first.exitCode === null && market.node.received - before < 8 * MIB) await sleep(5);
      first.kill("SIGKILL");
      await ended;
      assert.ok(market.node.received - before < 60 * MIB, "it was killed too late");
      const { code, stdout } = await market.run(args);
      assert.equal(code, 0, stdout);
      assert.match(stdout, /^67108864$/m);
      assert.ok(market.node.received - before < 65 * MIB, "parts were sent again");
    });

    it("merges the logs of several workers, and draws what they measured", async () => {
      const script = `echo "I am $NODE_RANK"; echo '{"step": 1, "loss": 0.5}' > /output/metrics.jsonl`;
      const file = await market.task("pair", script, { workers: 2 });
      const to = join(market.stateDir, "pair");
      const { stdout, code } = await market.run(["run", file, "--to", to]);
      assert.equal(code, 0, stdout);
      for (const rank of [0, 1]) assert.match(stdout, new RegExp(`^worker-${rank} \\| I am ${rank}$`, "m"));
      assert.equal(await readFile(join(to, "logs", "worker-1.log"), "utf8"), "I am 1\n");
      assert.ok((await readFile(join(to, "output", "worker-1", "metrics.jsonl"))).length > 0);
      assert.equal((await market.run(["logs", "pair", "--worker", "1"])).stdout, "I am 1\n");
      const shown = (await market.run(["show", "pair"])).stdout;
      assert.match(shown, /^worker-1 +ended +0$/m);
      assert.match(shown, /^loss 0\.5$/m);
    });

    it("shows no exit code for a worker whose own is unknown", async () => {
      const file = await market.task("half", "exit $((NODE_RANK * 3))", { workers: 2 });
      await market.run(["run", file, "--to", join(market.stateDir, "half")]);
      assert.match((await market.run(["show", "half"])).stdout, /^worker-0 +ended +-\nworker-1 +failed +3$/m);
    });

    it("leaves a run to a background process, which brings the result", async () => {
      const sign = join(market.stateDir, "go-on");
      const script = `echo early > /output/early; echo waiting; until [ -e ${sign} ]; do sleep 0.1; done; echo late > /output/late`;
      const file = await market.task("background", script);
      const to = join(market.stateDir, "background");
      const { pid, log } = await json<{ pid: number; log: string }>("run", file, "--to", to, "--detach");
      const outputOf = (name: string) => readFile(join(to, "output", name), "utf8").catch(() => "");
      const until = async (what: string, holds: () => Promise<boolean>) => {
        for (const last = Date.now() + 180_000; !(await holds()); await sleep(200))
          assert.ok(Date.now() < last, `${what}:\n${await readFile(log, "utf8")}`);
      };
      await until("the folder is in step", async () => (await outputOf("early")) === "early\n");
      assert.equal((await json<{ follower: number }>("show", "background")).follower, pid);
      await using beside = market.start(["run", file]);
      await beside.until(/^waiting$/m);
      await market.write("go-on", "");
      await beside.until(/^outcome +The command succeeded\./m);
      await until("the result is there", async () => (await outputOf("late")) === "late\n");
      await until("the process has ended", async () => {
        const { follower } = await json<{ follower: number | null }>("show", "background");
        return follower === null;
      });
      // That the run has no follower says nothing of the log.
      await until("the log has the outcome", async () => /^outcome .*\n/m.test(await readFile(log, "utf8")));
      assert.match(await readFile(log, "utf8"), /^outcome +The command succeeded\./m);
    });

    it("keeps the task's output out of the background supervisor's log", async () => {
      const file = await market.task("talkative", "seq 900000");
      const to = join(market.stateDir, "talkative");
      const { log } = await json<{ log: string }>("run", file, "--to", to, "--detach");
      await until("the outcome", async () =>
        /^outcome +The command succeeded/m.test(await readFile(log, "utf8")),
      );
      assert.doesNotMatch(await readFile(log, "utf8"), /^\d+$/m);
      assert.ok((await readFile(join(to, "log"), "utf8")).endsWith("\n900000\n"));
    });

    it("ends with the exit code of the command", async () => {
      const file = await market.task("bad", "exit 3");
      const { code, stdout } = await market.run(["run", file, "--to", join(market.stateDir, "bad")]);
      assert.equal(code, 3);
      assert.match(
        stdout,
        /^\noutcome +The command failed with exit code 3\. It took \d+s and cost 0\.\d+ dUSD\.\nfolder +bad .*\n\nnext:/,
      );
      assert.match(stdout, /^ +dekuper run .*bad\.yaml --keep 15m\n +dekuper shell bad\n$/m);
      assert.match((await market.run(["list"])).stdout, /^bad +0x\w{8} +failed +\d+s .* \d+[sm]$/m);
    });

    it("prints only the command's output with --quiet", async () => {
      const file = await market.task("hushed", "false\necho only this; exit 4");
      const { code, stdout, stderr } = await market.run(["run", file, "--quiet"]);
      assert.deepEqual([code, stdout, stderr], [4, "only this\n", ""]);
    });

    it("asks once on a terminal of 80 columns, goes on without it after Ctrl-C, and finds the run again", async () => {
      const go = join(market.stateDir, "long.go");
      const file = await market.task("long", `echo begun; until [ -e ${go} ]; do sleep 0.1; done`);
      const folder = join(market.stateDir, "terminal");
      await mkdir(folder);
      const orders = async () => (await json<object[]>("list")).length;
      const before = await orders();
      const question = /Launch on Test GPUs for 0\.05 dUSD an hour, 0\.04 dUSD at most\? \[y\/N\] $/;
      const options = { stateDir: market.stateDir, columns: 80 };
      const refused = await askHere(["run", file], { ...options, answers: [[question, "n\r"]] });
      assert.equal(refused.code, 1);
      assert.equal(await orders(), before);

      await using left = market.user
        .with({ env: { TERM: "xterm-256color", NO_COLOR: "" } })
        .startOnTerminal("run", file);
      const seen = () => stripVTControlCharacters(left.stdout()).replaceAll("\r\n", "\n");
      await left.untilFound("the question", () => question.test(seen()));
      left.type("y\r");
      await left.untilFound("the log", () => /^begun$/m.test(seen()));
      left.type("\u0003");
      await left.output(130);
      assert.match(seen(), /long keeps running in the background/);
      for (const line of seen().split("\n"))
        assert.ok((line.split("\r").at(-1) ?? "").length <= 80, JSON.stringify(line));

      await using again = market.start(["run", file, "--to", join(folder, "long")]);
      await again.until(/^note: Following run 0x\w+ beside another process/m);
      await market.write("long.go", "");
      assert.equal(await again.code, 0);
      assert.equal(await orders(), before + 1);
    });

    it("stops on request and keeps what was written", async () => {
      const file = await market.task("endless", "echo x > /output/x; echo begun; sleep 600");
      const answers = [[/^begun$/m, "\u0003"]] as const;
      await askHere(["run", file, "--yes"], { stateDir: market.stateDir, answers });
      assert.equal((await json<{ state: string }>("stop")).state, "completed");
      const to = join(market.stateDir, "endless");
      const { outcome } = await json<{ outcome: string }>("fetch", "endless", "--to", to);
      assert.equal(outcome, "Stopped");
      assert.equal(await readFile(join(to, "output", "x"), "utf8"), "x\n");
    });
  });

  it("account statement lists every payment, and its sums are the balance", async () => {
    interface Statement {
      readonly closing: string;
      readonly lines: readonly { readonly change: string }[];
    }
    await payForRun("stated");
    assert.equal((await market.run(["account", "withdraw", "1", "--yes"])).code, 0);
    const { lines, closing } = await json<Statement>("account", "statement");
    const { free } = await json<{ free: string }>("account");
    const sum = lines.reduce((total, { change }) => total + BigInt(change), 0n);
    assert.deepEqual([sum, BigInt(closing)], [BigInt(free), BigInt(free)]);
    const csv = await market.run(["account", "statement", "--csv"]);
    assert.equal(csv.stdout.trimEnd().split("\n").length, lines.length + 1);
  });

  describe("node", () => {
    it("shows the market and one node", async () => {
      await payForRun("earning");
      const nodes = await json<{ address: string }[]>("node", "status", "all");
      assert.deepEqual(
        nodes.map(({ address }) => address),
        [market.node.address],
      );
      assert.match(
        (await market.run(["node", "status", market.node.address])).stdout,
        /^earned +0\.\d+ dUSD in total, before the fee$/m,
      );
    });

    it("does not retire a node that may hold results, even with --yes", async () => {
      const key = await market.write("retiring", await market.newAccount());
      const { stderr } = await market.run(["node", "retire", market.node.address, "--key", key, "--yes"]);
      assert.match(stderr.replace(/\s+/g, " "), /results that they have not fetched.*add --abandon/);
    });

    it("withdraws and retires only with the owner's key", async () => {
      assert.match((await errorOf("node", "withdraw", "all")).message, /needs the key of the node's owner/);
      const key = await market.write("stranger", await market.newAccount());
      const refused = await errorOf(
        "node",
        "retire",
        market.node.address,
        "--key",
        key,
        "--yes",
        "--abandon",
      );
      assert.equal(refused.code, "NOT_ALLOWED");
    });
  });

  describe("a wrong command line", () => {
    it("is named with what may be meant, and ends with 2", async () => {
      const { code, stderr } = await market.run(["acount"]);
      assert.equal(code, 2);
      assert.match(stderr, /Unknown command 'acount'.*account/);
      assert.match((await errorOf("plan")).message, /Missing command, script or task file/);
      assert.match((await errorOf("list", "--nope")).message, /option '--nope'/);
      assert.equal((await errorOf("node")).message, "A command is missing.");
    });
  });
});

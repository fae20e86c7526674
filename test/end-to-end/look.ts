import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { signalProcess } from "@dekuper/kubernetes/processes";
import { isAlive } from "../../cli/src/processes.ts";
import { runHere, startHere } from "../../cli/test/run-command.ts";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import { NetworkState } from "../../devnet/market/src/state.ts";
import { until } from "../../oracle/test/until.ts";
import { start } from "../lib/command-line.ts";

/** A progress bar as tqdm writes it, and a web page on the pod's loopback. */
const SCRIPT = `
  mkdir /tmp/site; echo "page of the task" > /tmp/site/index.html; httpd -p 127.0.0.1:8888 -h /tmp/site
  i=0; while true; do i=$((i + 1)); printf '\\rstep %d' $i >&2; sleep 0.2; done`;

/** Looks into a running task with the command alone. A test file that has a local network calls it. */
export function describeLooks(network: {
  readonly env: () => Record<string, string>;
  readonly folder: () => string;
}): void {
  describe("a look into a running task", () => {
    let env: Record<string, string> = {};
    const options = () => ({ stateDir: env.DEKUPER_STATE ?? "", env });
    const here = async (args: readonly string[], exitCode = 0) => {
      const ran = await runHere(args, options());
      assert.equal(ran.code, exitCode, ran.stdout + ran.stderr);
      return ran;
    };
    before(async () => {
      env = network.env();
      const resources = { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "1h" };
      const task = { name: "look", template: "batch", command: SCRIPT, env: { LR: "3.10" }, resources };
      const path = join(network.folder(), "look.yaml");
      await writeFile(path, JSON.stringify(task));
      await here(["run", path, "--detach", "--to", join(network.folder(), "look")]);
    });
    after(async () => {
      await here(["stop", "look"]);
    });

    it("follows a progress bar while it is being written", async () => {
      const logs = start("dekuper", ["logs", "look", "--follow"], env);
      await logs.until(/\rstep 10/);
      assert.doesNotMatch(logs.stdout(), /\n/);
      logs.child.kill("SIGINT");
      assert.equal(await logs.ended, 130);
    });

    it("opens a shell on a terminal, with the task's variables and Ctrl-C", async () => {
      const command = `"${process.execPath}" cli/bin/dekuper.mjs shell look`;
      const shell = start("terminal", [command], env);
      const type = (text: string) => shell.child.stdin?.write(text);
      await shell.until(/[$#] /);
      type(`sh -c 'echo "LR is $LR at $(tty)"; exec sleep 300'\r`);
      await shell.until(/^LR is 3\.10 at \/dev\/pts\/\d+/m);
      type("\x03");
      type("exit 7\r");
      assert.equal(await shell.ended, 7, shell.stdout());
    });

    it("copies a file by cat, and ends with the command's exit code", async () => {
      const copy = await here(["shell", "look", "--", "cat", "/tmp/site/index.html"]);
      assert.equal(copy.stdout, "page of the task\n");
      const missing = await here(["shell", "look", "--", "no-such-program"], 127);
      assert.match(missing.stderr, /no-such-program/);
    });

    it("tells what the worker uses", async () => {
      const { workers } = (await here(["stats", "look", "--json"])).json<{
        workers: { cpus: number; memoryBytes: number; diskBytes: number }[];
      }>();
      const [{ cpus = -1, memoryBytes = 0, diskBytes = 0 } = {}] = workers;
      assert.ok(cpus >= 0 && memoryBytes > 0 && diskBytes > 0, JSON.stringify(workers));
    });

    it("forwards a port and keeps a shell open while the provider's daemon is killed and started again", async () => {
      const shell = start("terminal", [`"${process.execPath}" cli/bin/dekuper.mjs shell look`], env);
      await shell.until(/[$#] /);
      shell.child.stdin?.write("kept=yes; echo re''ady\r");
      await shell.until(/^ready/m);
      await using forward = startHere(["forward", "look", "0:8888"], options());
      const url = await forward.until(/^http:\S+$/m);
      const read = async () => (await fetch(url, { headers: { connection: "close" } })).text();
      assert.equal(await read(), "page of the task\n");
      const state = new NetworkState(env.DEKUPER_STATE ?? "");
      const { providers, processes } = state.require();
      const [provider] = providers;
      const daemon = processes.findLast(({ name }) => name === `${provider?.name} daemon`);
      assert.ok(provider && daemon);
      signalProcess(daemon.identity.pid, "SIGKILL");
      await until(() => !isAlive(daemon.identity));
      const reading = read();
      await forward.until(/The provider cannot be reached\. Connections wait until it can\./);
      await startDaemon(state, provider);
      assert.equal(await reading, "page of the task\n");
      await forward[Symbol.asyncDispose]();
      assert.equal(await forward.code, 0);
      shell.child.stdin?.write('echo "kept: $kept"; exit 3\r');
      assert.equal(await shell.ended, 3, shell.stdout());
      assert.match(shell.stdout(), /^kept: yes/m);
    });
  });
}

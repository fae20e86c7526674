import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import { NetworkState } from "../../devnet/market/src/state.ts";
import { killDaemon } from "../kit/faults.ts";
import { runHere, startHere } from "../kit/in-process.ts";
import type { User } from "../kit/user.ts";

/** A progress bar as tqdm writes it, and a web page on the pod's loopback. */
const SCRIPT = `
  mkdir /tmp/site; echo "page of the task" > /tmp/site/index.html; httpd -p 127.0.0.1:8888 -h /tmp/site
  i=0; while true; do i=$((i + 1)); printf '\\rstep %d' $i >&2; sleep 0.2; done`;

/** Looks into a running task with the command alone. A test file that has a local network calls it. */
export function describeLooks(user: User): void {
  describe("a look into a running task", () => {
    const here = async (args: readonly string[], exitCode = 0) => {
      const ran = await runHere(args, user);
      assert.equal(ran.code, exitCode, ran.stdout + ran.stderr);
      return ran;
    };
    before(async () => {
      const file = user.task("look", SCRIPT, { env: { LR: "3.10" } });
      await here(["run", user.path(file), "--detach", "--to", user.path("look")]);
    });
    after(async () => {
      await here(["stop", "look"]);
    });

    it("follows a progress bar while it is being written", async () => {
      const logs = user.start("logs", "look", "--follow");
      await logs.until(/\rstep 10/);
      assert.doesNotMatch(logs.stdout(), /\n/);
      logs.child.kill("SIGINT");
      assert.equal(await logs.ended, 130);
    });

    it("opens a shell on a terminal, with the task's variables and Ctrl-C", async () => {
      const shell = user.startOnTerminal("shell", "look");
      await shell.until(/[$#] /);
      shell.type(`sh -c 'echo "LR is $LR at $(tty)"; exec sleep 300'\r`);
      await shell.until(/^LR is 3\.10 at \/dev\/pts\/\d+/m);
      shell.type("\x03");
      shell.type("exit 7\r");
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
      const shell = user.startOnTerminal("shell", "look");
      await shell.until(/[$#] /);
      shell.type("kept=yes; echo re''ady\r");
      await shell.until(/^ready/m);
      await using forward = startHere(["forward", "look", "0:8888"], user);
      const url = await forward.until(/^http:\S+$/m);
      const read = async () => (await fetch(url, { headers: { connection: "close" } })).text();
      assert.equal(await read(), "page of the task\n");
      const state = new NetworkState(user.stateDir);
      const provider = state.require().providers[0] ?? assert.fail();
      await killDaemon({ state }, provider);
      const reading = read();
      await forward.until(/The provider cannot be reached\. Connections wait until it can\./);
      await startDaemon(state, provider);
      assert.equal(await reading, "page of the task\n");
      await forward[Symbol.asyncDispose]();
      assert.equal(await forward.code, 0);
      shell.type('echo "kept: $kept"; exit 3\r');
      assert.equal(await shell.ended, 3, shell.stdout());
      assert.match(shell.stdout(), /^kept: yes/m);
    });
  });
}

/** What a user sees when a script crashes, floods its log, or a part of the local market ends. */

import assert from "node:assert/strict";
import { after, it } from "node:test";
import { isAlive } from "../../cli/src/plugin-api.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { freeze, processOf } from "../kit/faults.ts";
import { outputHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

reuseCommandProcesses();

const network = await TestMarket.open({ mode: "light", providers: 1 });
after(() => network[Symbol.asyncDispose]());

it("a snapshot names the step of its save, and a restart names the crash", async () => {
  const { user } = await network.consumer();
  const script = `[ -e "$CHECKPOINT_DIR/step" ] && exit
    echo step 5; sleep 3; echo 5 >"$CHECKPOINT_DIR/step"; sleep 3; echo step 6; echo later >/output/train.log; ${HOLD}; exit 3`;
  const run = user.start("run", user.task("crash", script), "--yes", "--verbose");
  await run.until(/^step 6$/m);
  await until(
    "a snapshot after step 6",
    async () => /"step": 6,\s+"savedStep"/.test(await outputHere(user, "show", "crash", "--json")),
    { intervalMs: 1_000 },
  );
  assert.match(await outputHere(user, "show", "crash"), /^snapshot +.* ago, saved at step 5$/m);
  await user.release("crash");
  assert.match(
    await run.output(),
    /^checked +1 file, as signed by the provider; the log and checkpoint\/ are not in the receipt$/m,
  );
  assert.match(run.stderr(), /The command failed with exit code 3\. All workers start again from the last/);
  assert.match(await outputHere(user, "show", "crash"), /Restarted\. The command failed with exit code 3\./);
});

it("a burst of log arrives whole, although the daemon reads nothing meanwhile", async () => {
  const { user } = await network.consumer();
  const bytes = 40 * 2 ** 20;
  const script = `echo begun; ${HOLD}; sleep 2; yes ${"x".repeat(1023)} | head -c ${bytes}`;
  await user.run("run", user.task("burst", script), "--yes", "--detach", "--to", "got");
  await user.untilLogged("burst", /begun/);
  await user.release("burst");
  {
    using _ = freeze(network, network.provider(0));
    await user.shell("sleep 5").output(); // the pod cannot report the burst's end while its daemon is frozen
  }
  await until("the result", () => user.has("got/receipt.json"));
  assert.equal(user.read("got/log").length, "begun\n".length + bytes);
});

it("`up` restarts the parts that have ended, and keeps the market", async () => {
  const { user } = await network.consumer();
  const run = user.start("run", user.task("held", `echo begun; ${HOLD}`), "--yes");
  await run.until(/^begun$/m);
  const up = () => user.start("up", "--state", network.state.dir);
  const kill = async (name: string): Promise<void> => {
    const { identity } =
      network.state.require().processes.find((one) => one.name === name) ?? assert.fail(name);
    process.kill(identity.pid, "SIGKILL");
    await until(`the end of ${name}`, () => !isAlive(identity));
  };
  await kill(processOf(network, network.provider(0)).name);
  await kill("chain proxy");
  assert.match(await up().output(), /^chain proxy +running .*^provider1 daemon +running /ms);
  await user.release("held");
  await run.output();

  await kill("chain");
  const refused = up();
  await refused.output(1);
  assert.match(refused.stderr(), /chain has ended.*dekuper down/s);
});

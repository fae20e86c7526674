import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { runHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

it("`node retire` refuses while consumers would lose something, unless it gets --abandon", async () => {
  await using network = await TestMarket.open({ mode: "light", providers: 1 });
  const { user } = network;
  const { operator, nodeDir } = network.provider(0);
  const retire = async (...flags: string[]): Promise<string> => {
    const { stderr } = await runHere(
      ["node", "retire", operator.address, "--key", join(nodeDir, "owner-key"), ...flags],
      user,
    );
    return stderr.replace(/\s+/g, " ");
  };
  const isRetired = async (): Promise<boolean> =>
    (await network.session.market.node(operator.address)).isRetired;
  assert.match(await retire(), /no runs, unfetched results or volumes.*needs a confirmation/);

  const run = await network.start({ script: `echo begun; ${HOLD}` });
  await network.untilLogged(run, "begun");
  assert.match(await retire(), /from 1 running lease\..*add --abandon/);

  await network.release(run);
  await network.until(run, ({ kind }) => kind === "over");
  await until("only the result is left", async () =>
    /from 1 unfetched result.*add --abandon/.test(await retire()),
  );
  assert.match(await retire("--yes"), /add --abandon/);
  assert.equal(await isRetired(), false);

  await user.run("run", user.task("fill", "echo kept > /data/file", { volumes: { data: "/data" } }));
  assert.match(await retire("--yes"), /1 volume \(stored until \d{4}-.*add --abandon/);

  assert.match(await retire("--yes", "--abandon"), /1 unfetched result.*1 volume/);
  assert.equal(await isRetired(), true);
});

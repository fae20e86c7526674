/** A repeated sweep whose data set is in a volume. */
import assert from "node:assert/strict";
import { after, it } from "node:test";
import { TestMarket } from "../kit/market.ts";

const network = await TestMarket.open({ mode: "light", providers: 1 });
after(() => network[Symbol.asyncDispose]());

it("asks before it keeps trials whose volume another run has changed, but not for their own files or a reader", async () => {
  const { user } = await network.consumer();
  const fields = { volumes: { data: "/data" } };
  const run = (name: string, command: string) => user.run("run", user.task(name, command, fields), "--wait");
  const fit = user.task("fit", "cat /data/rows >/data/seen-$A; echo $A >/data/last", fields);
  const findingsOf = async (values: string) =>
    (await user.json<{ findings: { kind: string }[] }>("plan", fit, "--sweep", values)).findings.map(
      ({ kind }) => kind,
    );
  await run("prepare", "echo old >/data/rows");
  await user.run("run", fit, "--sweep", "A=1,2");
  await run("read", "cat /data/seen-*");
  assert.deepEqual(await findingsOf("A=1,2,3"), []);

  await run("prepare", "echo newer >/data/rows");
  assert.deepEqual(await findingsOf("A=1,2,3"), ["volume-changed"]);
  for (const values of ["A=1,2,3", "A=1,2"]) {
    const refusal = await user.start("run", fit, "--sweep", values, "--yes").said(1);
    assert.match(
      refusal.replace(/\s+/g, " "),
      /changed rows in the volume data.*--rerun.*--allow volume-changed/,
    );
  }
  await user.run("run", fit, "--sweep", "A=1,2", "--allow", "volume-changed");
  await user.run("run", fit, "--sweep", "A=1", "--rerun");
  assert.deepEqual(await findingsOf("A=1,3"), []);
});

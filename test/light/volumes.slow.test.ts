/** What the command says about volumes, and when it asks before a run uses one. */

import assert from "node:assert/strict";
import { after, it } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { TestMarket } from "../kit/market.ts";

reuseCommandProcesses();

const network = await TestMarket.open({ mode: "light", providers: 1 });
after(() => network[Symbol.asyncDispose]());

it("a repeated sweep asks before it keeps trials whose volume another run has changed, but not for their own files or a reader", async () => {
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

it("`status` and `list` name the day on which a volume expires, also after its run's deletion", async () => {
  const { user } = await network.consumer();
  await user.run(
    "run",
    user.task("fill", "echo rows > /data/rows", { volumes: { data: "/data" } }),
    "--yes",
    "--wait",
  );
  await user.run("delete", "fill", "--yes");
  for (const command of ["status", "list"])
    assert.match(
      await user.run(command),
      /A volume expires unless a run uses it:\ndata of \S+, kept until \d{4}-/,
    );
});

it("a run refuses to start with a volume that has vanished, but not with one that the user has removed", async () => {
  const { user } = await network.consumer();
  const fields = { volumes: { notes: "/notes" } };
  const task = user.task("visit", "echo x >>/notes/a; echo visit $(wc -l </notes/a)", fields);
  const remove = ["volume", "remove", "notes", "--yes"];
  await user.run("run", task, "--wait");
  await user
    .otherMachine()
    .with({ project: user.path() })
    .run(...remove);
  const refusal = await user.start("run", task, "--wait", "--yes").said(1);
  assert.match(refusal, /notes was saved on .*--allow\s+volume-missed/s);
  assert.match(await user.run("run", task, "--wait", "--allow", "volume-missed"), /visit 1/);
  await user.run(...remove);
  assert.match(await user.run("run", task, "--wait"), /visit 1/);
});

it("`volume list` says which of several projects is this folder's", async () => {
  const { user } = await network.consumer();
  const volumes = { notes: "/notes" };
  await user.run("run", user.task("other", "echo 1 >/notes/a", { volumes, project: "a-first" }), "--yes");
  await user.run("run", user.task("own", "echo 1 >/notes/a", { volumes }), "--yes");
  assert.match(await user.run("volume", "list"), /^PROJECT[^\n]*\n(\S+) .*^a-first .* the project \1\.$/ms);
});

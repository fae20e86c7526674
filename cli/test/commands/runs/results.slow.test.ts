import assert from "node:assert/strict";
import fs, { existsSync } from "node:fs";
import { appendFile, readFile, rm } from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { connect } from "@dekuper/client/node";
import { hexToBytes } from "viem";
import { spendingKeyOf } from "../../../../packages/client/src/model/keys.ts";
import { fullAccountOf } from "../../../../packages/client/src/run/account-view.ts";
import { killSupervisors } from "../../../../test/kit/supervisors.ts";
import { until } from "../../../../test/kit/until.ts";
import { unless } from "../../../../test/lib/needs.ts";
import { MarketFixture } from "../../market-fixture.ts";

const SAVES = 'echo report > /output/report; echo final > "$CHECKPOINT_DIR/model"';

describe("a result", () => {
  const market = new MarketFixture();
  market.attach();
  const place = (path: string): string => join(market.stateDir, path);
  const read = (path: string): Promise<string> => readFile(place(path), "utf8");
  const text = async (...args: string[]): Promise<string> => {
    const { stdout, stderr } = await market.run(args);
    return (stdout + stderr).replaceAll(/\s+/g, " ");
  };
  const isAcknowledged = async (name: string): Promise<boolean> =>
    (await market.run(["show", name, "--json"])).json<{ status: { isFetched?: boolean } }>().status
      .isFetched === true;
  const hasCheckpoint = async (name: string): Promise<boolean> =>
    (await market.run(["copies", "--json"]))
      .json<{ copies: { name: string; hasCheckpoint: boolean }[] }>()
      .copies.some((copy) => copy.name === name && copy.hasCheckpoint);

  /** Lets a run end while it has no supervisor, as after a reboot. */
  async function endUnsupervised(name: string, command = SAVES): Promise<void> {
    const file = await market.task(
      name,
      `until [ -e ${place(`${name}.go`)} ]; do sleep 0.1; done; ${command}`,
    );
    assert.equal((await market.run(["run", file, "--detach", "--to", place(name)])).code, 0);
    await killSupervisors(market.stateDir, market.market.network);
    await market.write(`${name}.go`, "");
    await until(`the end of ${name}`, async () => (await market.listed(name)).state === "completed");
  }

  /** Fills the disk once a result has arrived in `folder`, and the state folder's too unless `hasRoomForCopies`. */
  function fillDisks(t: TestContext, folder: string, hasRoomForCopies = false): () => void {
    const { statfsSync } = fs;
    const isAwaitingCheckpoint = (path: string): boolean =>
      fs.existsSync(`${path}/.dekuper/checkpoint/incoming`);
    const { mock } = t.mock.method(fs, "statfsSync", (path: string) => ({
      ...statfsSync(path),
      ...(path.includes("/checkpoints") && !hasRoomForCopies && { bavail: 0 }),
      ...(path === place(folder) && isAwaitingCheckpoint(path) && { bavail: 0 }),
    }));
    syncBuiltinESMExports();
    const free = (): void => {
      mock.restore();
      syncBuiltinESMExports();
    };
    t.after(free);
    return free;
  }

  it("comes with its final checkpoint, and only then may the provider delete it", async () => {
    assert.equal((await market.run(["run", await market.task("whole", SAVES), "--to", "whole"])).code, 0);
    assert.equal(await read("whole/checkpoint/model"), "final\n");
    assert.deepEqual([await hasCheckpoint("whole"), await isAcknowledged("whole")], [false, true]);
  });

  it("leaves its checkpoint among this machine's copies if only they have room", async (t) => {
    fillDisks(t, "tight", true);
    const said = await text("run", await market.task("tight", SAVES), "--to", "tight");
    assert.match(said, /result folder lacks the final checkpoint.*--checkpoint --to FOLDER/);
    assert.deepEqual([await hasCheckpoint("tight"), await isAcknowledged("tight")], [true, true]);
  });

  it("is not acknowledged while its checkpoint does not fit, and the error says how long it is kept", async (t) => {
    fillDisks(t, "large");
    const { code, stderr } = await market.run(["run", await market.task("large", SAVES), "--to", "large"]);
    assert.equal(code, 1);
    assert.match(
      stderr.replaceAll(/\s+/g, " "),
      /final checkpoint is not on this machine.*keeps it until \d{4}-.*--checkpoint --to FOLDER/,
    );
    assert.equal(await read("large/output/report"), "report\n");
    assert.equal(await isAcknowledged("large"), false);
    assert.match(await text("list"), /not been downloaded: large /);

    assert.equal((await market.run(["fetch", "large", "--checkpoint", "--to", "other-disk"])).code, 0);
    assert.equal(await read("other-disk/output/model"), "final\n");
    assert.equal(await isAcknowledged("large"), true);
    assert.doesNotMatch(await text("list"), /not been downloaded/);
  });

  it("is named by `list` and `status` until the machine that launched it has fetched it", async () => {
    await endUnsupervised("orphan");
    const named = /not been downloaded: orphan \((0x\w+)\), kept until .*dekuper fetch \1/;
    assert.match(await text("list"), /orphan 0x\w+ succeeded /);
    for (const command of ["list", "status"]) assert.match(await text(command), named);

    const [other, third] = [market.user.otherMachine(), market.user.otherMachine()];
    assert.match(await third.run("status").then((said) => said.replaceAll(/\s+/g, " ")), named);
    await other.run("fetch", "orphan", "--to", other.path("elsewhere"));
    assert.equal(await isAcknowledged("orphan"), false);

    assert.equal((await market.run(["fetch", "orphan"])).code, 0);
    assert.deepEqual(
      [await read("orphan/checkpoint/model"), await isAcknowledged("orphan")],
      ["final\n", true],
    );
    assert.doesNotMatch((await text("status")) + (await third.run("status")), /downloaded/);
  });

  it("is collected by the next launch", async () => {
    await endUnsupervised("collected");
    assert.match(await text("run", await market.task("next", "true")), /in the background .*: collected\./);
    await until("the result", async () => (await market.listed("collected")).isDelivered);
    assert.equal(await read("collected/output/report"), "report\n");
  });

  for (const command of ["list", "attach"])
    it(`that came too late for its supervisor makes its run a success at the next \`${command}\``, async () => {
      const name = `late-${command}`;
      await endUnsupervised(name);
      const { burnerKey } = JSON.parse(await read("network.json"));
      const key = spendingKeyOf(hexToBytes(burnerKey));
      const dekuper = await connect({ network: market.market.network, key, stateFolder: market.stateDir });
      const end = {
        kind: "silent",
        words: "The node does not answer.",
        at: fullAccountOf(dekuper).now(),
      } as const;
      await fullAccountOf(dekuper)
        .update((await market.listed(name)).taskId, (record) => ({ ...record, end, isClosed: true }))
        .finally(() => dekuper.close());
      assert.equal((await market.run(command === "list" ? [command] : [command, name])).code, 0);
      assert.equal((await market.listed(name)).end?.kind, "succeeded");
      assert.equal(existsSync(place(`${name}/receipt.json`)), command === "attach");
      await market.run(["fetch", name]);
    });

  it("keeps the user's edit at a second `fetch`, which exits as `run` does", async () => {
    const file = await market.task("edited", "echo report > /output/report; exit 3");
    assert.equal((await market.run(["run", file, "--to", "edited"])).code, 3);
    await appendFile(place("edited/output/report"), "my notes\n");
    const { code, stderr } = await market.run(["fetch", "edited"]);
    assert.equal(code, 3);
    assert.match(stderr, /earlier-1\/output\/report/);
    assert.equal(await read("edited/earlier-1/output/report"), "report\nmy notes\n");
  });

  it("makes Python raise unless it is a success that is all here", { skip: unless("python") }, async () => {
    await market.task("fails", "exit 3");
    await endUnsupervised("waited");
    await rm(place("waited"), { recursive: true, force: true });
    const code = `import dekuper
print(dekuper.find("waited").wait()["end"]["kind"], open("waited/output/report").read(), end="")
run = dekuper.run("fails.yaml")
for call in (run.wait, run.fetch):
    try: call()
    except dekuper.DekuperError as error: print(error.code)
print(run.wait(check=False)["end"]["kind"], run.fetch(check=False)["exitCode"])`;
    assert.equal(
      await market.user.python(code).output(),
      "succeeded report\nRUN_FAILED\nRUN_FAILED\nfailed 3\n",
    );
  });
});

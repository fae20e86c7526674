/** A lab that the newest release has founded, with a member who joined then, through an upgrade, two moves and a new certificate. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import type { Network } from "@dekuper/protocol";
import { freePort } from "../../../devnet/market/src/ports.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { jsonHere, runHere } from "../../../test/kit/in-process.ts";
import { User } from "../../../test/kit/user.ts";
import { installRelease } from "../../../test/releases/install.ts";
import { newestRelease } from "../../../test/releases/releases.ts";
import { gethProcess } from "../../src/chain/geth.ts";
import { serviceOf } from "../../src/founder/lab-service.ts";

it(`a lab of release ${newestRelease.version}`, async (t) => {
  const released = join(await installRelease(newestRelease, { isLab: true }), "cli/bin/dekuper.mjs");
  const founder = new User({ env: { DEKUPER_UNIT_DIR: scratchFolder() } });
  const folder = join(founder.stateDir, "labs", "lab");
  t.after(async () => {
    await serviceOf({ name: "lab", folder }, { ...process.env, ...founder.env }).stop();
    await gethProcess(join(folder, "chain")).stop(0);
  });
  const [firstPort, port] = [await freePort(), await freePort()];
  const creating = (host: string, at: number, images = "none") =>
    `market create lab --host ${host} --port ${at} --no-app --images ${images}`.split(" ");
  const read = (path: string): Network => JSON.parse(readFileSync(path, "utf8"));
  const published = () => read(join(folder, "network.json"));
  const fileOf = (user: User) => join(user.stateDir, "networks", "ours.json");
  const balanceOf = async (user: User) => (await user.json("account")).free;
  const failure = async (user: User, ...args: string[]): Promise<{ message: string }> => {
    const program = user.start("--json", ...args);
    assert.notEqual(await program.ended, 0);
    return JSON.parse(program.stdout()).error;
  };

  // Members run processes of their own, because a process shares the newest file that it has seen.
  const ada = new User();
  [founder.command, ada.command] = [released, released];
  await founder.json(...creating("127.0.0.1", firstPort, "agent"));
  const { invitation } = await founder.json("market", "invite", "--name", "ada", "--credits", "7");
  await ada.json("market", "join", `${invitation}`, "--name", "ours");
  await founder.json("market", "backup", "old.tar", "--no-encrypt");
  const before = published();
  /** Ada's key and files as they were after her join, on another machine. */
  const joined = readFileSync(fileOf(ada));
  const laptop = (): User => {
    const stateDir = scratchFolder({ "networks/ours.json": joined });
    return new User({
      stateDir,
      env: { ...ada.env, DEKUPER_STATE: stateDir, DEKUPER_NETWORK: "ours" },
    });
  };
  const current = laptop();

  await t.test("is upgraded in place, and gets an image that it lacked", async () => {
    const { renewed } = await jsonHere(founder, ...creating("127.0.0.1", firstPort, "busybox"));
    const { deployment, images, lab } = published();
    assert.deepEqual(
      [renewed, deployment, images.agent],
      [["busybox"], before.deployment, before.images.agent],
    );
    assert.equal(lab?.certificate, before.lab?.certificate);
    assert.equal(await balanceOf(current), "7000000");
    assert.partialDeepStrictEqual(read(fileOf(current)), { name: "ours", images, lab });
  });

  await t.test("publishes a setting while it serves, and a repetition changes nothing", async () => {
    founder.write({ "ca.pem": `${before.lab?.certificate}` });
    const allowing = ["market", "allow", "--ca", founder.path("ca.pem")];
    const { serial } = await jsonHere(founder, ...allowing);
    assert.equal((await jsonHere(founder, ...allowing)).serial, serial);
    await balanceOf(current);
    assert.equal(read(fileOf(current)).lab?.privateCa, before.lab?.certificate);
    assert.deepEqual((await jsonHere(founder, ...allowing.with(3, "none"))).authorities, []);
    assert.match((await runHere(["market", "allow", "a.test", "--remove"], founder)).stderr, /is not among/);
  });

  await t.test("moves only with --move, and still serves those who know its old port", async () => {
    assert.match((await runHere(creating("127.0.0.1", port), founder)).stderr, /--move/);
    await jsonHere(founder, ...creating("127.0.0.1", port), "--move");
    assert.equal(await balanceOf(current), "7000000");
    assert.deepEqual(read(fileOf(current)).rpcUrls, [`https://127.0.0.1:${port}/rpc`]);
  });

  await t.test("replaces its certificate, which a member who was off takes", async () => {
    const { revoked } = await jsonHere(founder, ...creating("127.0.0.1", port), "--new-certificate");
    assert.ok(Number(revoked) > 0);
    assert.notEqual(published().lab?.certificate, before.lab?.certificate);
    assert.deepEqual(await Promise.all([laptop(), current].map(balanceOf)), ["7000000", "7000000"]);
  });

  await t.test("is found by its new address when the old one is gone, and by no older file", async () => {
    current.write({ "older.json": readFileSync(join(folder, "network.json")) });
    await jsonHere(founder, ...creating("127.0.0.2", port), "--move");
    await current.json("market", "join", `https://127.0.0.2:${port}`);
    assert.equal(await balanceOf(current), "7000000");
    assert.match(
      (await failure(current, "market", "join", "older.json", "--name", "ours")).message,
      /is older/,
    );
  });

  await t.test(
    "is restored from an encrypted backup, and from one of that release, at its present address",
    async () => {
      const { lab } = published();
      founder.write({ password: "correct horse battery\n" });
      const knowing = founder.with({ env: { DEKUPER_PASSWORD_FILE: founder.path("password") } });
      await jsonHere(knowing, "market", "backup", founder.path("lab.age"), "--encrypt");
      const restoring = (name: string) => ["market", "restore", founder.path(name)];
      assert.match(
        (await runHere([...restoring("lab.age"), "--yes"], founder)).stderr,
        /DEKUPER_PASSWORD_FILE/,
      );
      await jsonHere(knowing, ...restoring("lab.age"));
      await jsonHere(founder, ...restoring("old.tar"));
      assert.partialDeepStrictEqual(published().lab, { url: lab?.url, certificate: lab?.certificate });
      assert.equal(await balanceOf(current), "7000000");
      assert.deepEqual(read(fileOf(current)).lab, published().lab);
    },
  );
});

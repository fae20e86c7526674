/** The founder's commands, with the real server in the background. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it, type TestContext } from "node:test";
import { createMarket } from "@dekuper/client";
import { type Address, parseEther } from "viem";
import { freePort } from "../../../devnet/market/src/ports.ts";
import { RpcServer } from "../../../oracle/test/chain/rpc-server.ts";
import { startTestChain } from "../../../packages/client/test/chain.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { askHere, jsonHere, type RunOptions, runHere } from "../../../test/kit/in-process.ts";
import { until } from "../../../test/kit/until.ts";
import { User } from "../../../test/kit/user.ts";
import { unless } from "../../../test/lib/needs.ts";
import { gethProcess, readHead } from "../../src/chain/geth.ts";
import { openLab } from "../../src/founder/lab-folder.ts";
import { serviceOf, whyUnreachable } from "../../src/founder/lab-service.ts";
import { ProcessFile } from "../../src/service/process-file.ts";
import { verifyUnit } from "../service/verify-unit.ts";

/** A founder whose state folder needs quoting, and is too long for a socket's path. */
function newFounder(t: TestContext) {
  const home = scratchFolder();
  const stateDir = join(home, `100% of $HOME ${"x".repeat(100)}`);
  const user = new User({ stateDir, env: { DEKUPER_UNIT_DIR: join(home, "units") } });
  const folder = join(stateDir, "labs", "lab");
  const service = serviceOf({ name: "lab", folder }, { ...process.env, ...user.env });
  t.after(async () => {
    await user[Symbol.asyncDispose]();
    await service.stop();
    await gethProcess(join(folder, "chain")).stop(0);
  });
  return { user, folder, service };
}

const creating = (port: number) =>
  `market create lab --host 127.0.0.1 --port ${port} --no-app --images none`.split(" ");

async function failure(user: RunOptions, ...args: string[]) {
  const { code, json } = await runHere([...args, "--json"], user);
  assert.notEqual(code, 0);
  return json<{ error: { code: string; message: string; hint: string; details: { account: Address } } }>()
    .error;
}

const invite = async (founder: User, name: string) =>
  (await jsonHere<{ invitation: string }>(founder, "market", "invite", "--name", name, "--credits", "7"))
    .invitation;

async function members(founder: User): Promise<string> {
  const listed = await jsonHere<{ members: Record<string, string>[] }>(founder, "market", "members");
  return listed.members.map(({ name, status, balance }) => `${name} ${status} ${balance}`).join();
}

it("a lab on its own chain", async (t) => {
  const { user, folder, service } = newFounder(t);
  const create = creating(await freePort());
  const identity = () =>
    ["founder.key", "tls.pem", "chain/genesis.json"].map((file) => readFileSync(join(folder, file), "utf8"));
  const file = user.path("lab:1.tar");
  let later = "";

  await t.test("is founded by a command that was killed in the middle of the deployment", async () => {
    const first = user.start(...create);
    await until(
      "a contract",
      async () => (await readHead(join(folder, "chain")).catch(() => undefined))?.isEmpty === false,
      { context: () => first.tail() },
    );
    first.child.kill("SIGKILL");
    await first.ended;
    const before = identity();
    const { code, seen } = await askHere(create, user);
    assert.equal(code, 0, seen);
    assert.match(seen.replaceAll("\n", " "), /could rewrite it\. It is for credits only.*node join dkp1_/);
    assert.deepEqual(identity(), before);
    assert.equal(statSync(folder).mode & 0o077, 0);
    assert.partialDeepStrictEqual(await jsonHere(user, "account"), { free: "0" });
    await jsonHere(new User(), "market", "join", await invite(user, "ada"));
  });

  await t.test("has a valid unit", { skip: unless("program:systemd-analyze") }, () =>
    verifyUnit(service.file),
  );

  await t.test("is never overwritten, or served twice", async () => {
    const before = identity();
    assert.match((await failure(user, ...creating(await freePort()))).message, /exists already/);
    assert.equal((await failure(user, ...create.with(2, "other"))).code, "PORT_TAKEN");
    assert.equal((await failure(user, "market", "serve")).code, "STATE_LOCKED");
    assert.equal((await jsonHere(user, ...create)).isNew, false);
    assert.deepEqual(identity(), before);
  });

  await t.test("comes back after its server was killed, and left geth behind", async () => {
    const { pid = assert.fail() } = new ProcessFile(join(folder, "service/dekuper-market-lab.process.json"));
    process.kill(pid, "SIGKILL");
    await until("its end", async () => !(await service.isRunning()));
    await service.start();
    await until("the server", async () => !(await whyUnreachable(await openLab(folder))));
    assert.equal(await members(user), "ada active 7000000");
  });

  await t.test("is backed up into a private file while it serves", async () => {
    later = await invite(user, "bob");
    assert.match((await failure(user, "market", "backup", file)).message, /needs a password/);
    await jsonHere(user, "market", "backup", file, "--no-encrypt");
    assert.equal(statSync(file).mode & 0o077, 0);
    assert.match((await failure(user, "market", "backup", file)).message, /exists already/);
  });

  await t.test("is not restored from a damaged backup, or without consent", async () => {
    const whole = readFileSync(file, "latin1");
    for (const content of [
      "junk",
      whole.slice(0, whole.length / 2),
      whole.replace("BEGIN PRIVATE", "BEGIN PIRATES"),
    ]) {
      writeFileSync(user.path("bad.tar"), content, "latin1");
      assert.equal(
        (await failure(user, "market", "restore", user.path("bad.tar"), "--yes")).code,
        "STATE_DAMAGED",
      );
    }
    assert.match((await failure(user, "market", "restore", file)).hint, /--yes/);
    assert.equal(await service.isRunning(), true);
  });

  await t.test("is restored without reviving a removed member or a used invitation", async () => {
    await jsonHere(new User(), "market", "join", later);
    await jsonHere(user, "market", "remove", "ada");
    const { replaced, removed } = await jsonHere(user, "market", "restore", file);
    assert.deepEqual(removed, ["ada"]);
    assert.ok(existsSync(`${replaced}/chain/data`));
    assert.equal(statSync(folder).mode & 0o077, 0);
    assert.match((await failure(new User(), "market", "join", later)).message, /revoked/);
    await until("the removal", async () => (await members(user)) === "ada removed 7000000", {
      timeoutMs: 30_000,
    });
  });

  await t.test("moves to a new machine by a backup of the stopped lab", async (t) => {
    await service.stop();
    await jsonHere(user, "market", "backup", user.path("last.tar"), "--no-encrypt");
    const next = newFounder(t).user;
    const { code, seen } = await askHere(["market", "restore", user.path("last.tar")], {
      ...next,
      answers: [[/Restore lab\?/, "y\n"]],
    });
    assert.equal(code, 0, seen);
    await jsonHere(new User(), "market", "join", await invite(next, "eve"));
    assert.deepEqual((await members(next)).split(",").sort(), ["ada removed 7000000", "eve active 7000000"]);
  });

  await t.test("neither serves nor backs up an empty chain if its database is lost", async () => {
    rmSync(join(folder, "chain/data"), { recursive: true });
    for (const args of [["serve"], ["backup", user.path("empty.tar"), "--no-encrypt"]])
      assert.match((await failure(user, "market", ...args)).message, /lost the market's contracts/);
  });
});

it("a lab on an existing chain waits for its key's coin, and keeps the founder's RPC secret", async (t) => {
  const chain = await startTestChain();
  t.after(() => chain.stop());
  const own = await RpcServer.start(t, {}, chain.rpcUrl);
  const { user: plain, folder, service } = newFounder(t);
  const user = plain.with({ env: { DEKUPER_RPC_URL: `${own.url}/SECRET` } });
  const create = [...creating(await freePort()), "--rpc-url", chain.rpcUrl];
  const stop = await failure(user, ...create);
  assert.equal(stop.code, "INSUFFICIENT_GAS", stop.message);
  assert.match(stop.hint, /Repeat this command/);
  await chain.control.setBalance({ address: stop.details.account, value: parseEther("10") });
  const { code, stdout, stderr } = await runHere(create, plain);
  assert.equal(code, 0, stderr);
  assert.doesNotMatch(stdout, /rewrite/);
  const { network, ownNetwork } = await openLab(folder);
  assert.equal((await createMarket({ network }).inspect()).issuer, stop.details.account);
  assert.deepEqual([network.rpcUrls, ownNetwork.rpcUrls], [[chain.rpcUrl], [`${own.url}/SECRET`]]);
  await jsonHere(new User(), "market", "join", await invite(plain, "ada"));
  const shown = [
    stop,
    stdout,
    stderr,
    network,
    readFileSync(service.file, "utf8"),
    await service.lastLines(),
  ];
  assert.doesNotMatch(JSON.stringify(shown), /SECRET/);
  assert.equal(existsSync(join(folder, "chain")), false);
  await jsonHere(plain, "market", "backup", user.path("lab.tar"), "--no-encrypt");
  await jsonHere(plain, "market", "restore", user.path("lab.tar"));
  assert.equal(await members(plain), "ada active 7000000");
});

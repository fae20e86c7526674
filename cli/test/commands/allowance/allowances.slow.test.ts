import assert from "node:assert/strict";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import type { Hex } from "@dekuper/protocol";
import { parseEther } from "viem";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { acceptStrangers } from "../../../../test/kit/consent.ts";
import { askHere, runHere, startHere } from "../../../../test/kit/in-process.ts";
import { MarketFixture } from "../../market-fixture.ts";

const SCRIPT = "echo $((6 * 7)) begun | tee /output/words; sleep 600";

interface Listed {
  readonly name: string;
  readonly address: Hex;
  readonly left: string;
  readonly spent: string;
  readonly running: number;
}

describe("dekuper allowance", () => {
  const market = new MarketFixture();
  market.attach();

  /** A machine with an empty state folder. Without a key, it makes one. */
  function machine(key?: string) {
    const { burnerKey: _, ...network } = market.market.network;
    const stateDir = acceptStrangers(scratchFolder({ "network.json": JSON.stringify(network) }), network);
    const options = { stateDir, env: key === undefined ? {} : { DEKUPER_KEY: key } };
    const run = (...args: string[]) => runHere(args, options);
    const json = async <Value = Record<string, string>>(...args: string[]): Promise<Value> => {
      const { code, stdout, json } = await run("--json", "--yes", ...args);
      assert.equal(code, 0, stdout);
      return json<Value>();
    };
    return {
      ...{ run, json, stateDir },
      start: (...args: string[]) => startHere([...args, "--to", join(stateDir, "result")], options),
      sees: async (...args: string[]) => (await askHere(args, options)).seen,
    };
  }

  async function parentMachine() {
    const parent = machine();
    const { address } = await parent.json<{ address: Hex }>("account");
    await market.market.deployer.market.deposit(20_000_000n, {
      to: address,
      coin: parseEther("1"),
      mints: true,
    });
    const give = async (name: string, amount: string): Promise<string> => {
      const file = join(parent.stateDir, `${name}.key`);
      await parent.json("allowance", "give", name, amount, "--export", file);
      return file;
    };
    const newMachine = async () => {
      const file = join(scratchFolder(), "key");
      await parent.json("account", "key", "--export", file);
      return machine(file);
    };
    return { ...parent, give, newMachine };
  }

  it("lets a parent with only its key list, show, stop and fetch a holder's run, and sum its cost", async () => {
    const parent = await parentMachine();
    const file = await parent.give("ci", "5");
    assert.equal(statSync(file).mode & 0o777, 0o600);
    const holder = machine(readFileSync(file, "utf8"));
    await using running = holder.start("run", await market.task("train", SCRIPT));
    await running.until(/42 begun/);

    const other = await parent.newMachine();
    const own = await market.task("train", "echo own", {}, "own.yaml");
    await other.json("run", own, "--to", join(other.stateDir, "own"));
    assert.match(await other.sees("list"), /^ci\/train +0x\w+ +running/m);
    assert.match(await other.sees("allowance"), /^ci +open +[\d.]+ dUSD .* 1 +0\.05 dUSD/m);
    assert.partialDeepStrictEqual(await other.json("show", "ci/train"), {
      allowance: "ci",
      phase: "running",
    });
    assert.match((await other.run("logs", "ci/train")).stdout, /42 begun/);
    assert.match((await other.run("stop", "--all")).stdout, /Only runs of your allowances are active/);
    assert.equal((await other.run("stop")).code, 2);
    await other.json("extend", "ci/train", "1h");
    assert.match(
      (await other.run("stop", "ci/train")).stdout,
      /ci\/train is stopped.*dekuper fetch ci\/train/s,
    );
    await running.code;
    assert.equal((await holder.json<unknown[]>("list")).length, 1, "the holder hires no replacement");
    await other.run("fetch", "ci/train", "--to", join(other.stateDir, "got"));
    assert.equal(readFileSync(join(other.stateDir, "got/output/words"), "utf8"), "42 begun\n");

    const [{ spent, left }] = await other.json<[Listed]>("allowance", "list");
    assert.equal(BigInt(spent) + BigInt(left), 5_000_000n);
    assert.partialDeepStrictEqual(await other.json("account", "statement"), {
      spending: [
        { allowance: null },
        { allowance: "ci", cost: spent, runs: [{ name: "train", cost: spent }] },
      ],
    });
    assert.match(await other.sees("account", "statement"), /^ci\/train .*^\(your own\) +1 .*^ci +1 /ms);
    const { stdout } = await other.run("account", "statement", "--by-run", "--csv");
    assert.match(
      stdout,
      new RegExp(`^allowance,run,.*\\r\\n,train,.*\\r\\nci,train,.*,${Number(spent) / 1e6},dUSD`),
    );
    assert.equal((await other.json("account")).inAllowances, left);
  });

  it("closes it from a new machine after a rotation: stops its run, takes the rest, and keeps the result", async () => {
    const parent = await parentMachine();
    const holder = machine(await parent.give("ada", "5"));
    await using running = holder.start("run", await market.task("long", SCRIPT));
    await running.until(/42 begun/);
    assert.match((await parent.run("account", "key", "--rotate", "--yes")).stdout, /your 1 allowance too/);
    const other = await parent.newMachine();
    assert.match(await other.sees("allowance", "list"), /^ada +old key .*dekuper allowance close ada/ms);
    assert.match((await other.run("allowance", "give", "ada", "1")).stderr, /key that you have replaced/);
    assert.match((await other.run("allowance", "close", "ada")).stdout, /ada is closed\. Stopped 1 run\./);
    await running.code;
    assert.deepEqual(await other.json("allowance", "list"), []);
    const [{ spent }] = await other.json<[Listed]>("allowance", "list", "--all");
    assert.equal((await other.json("account")).free, `${20_000_000n - BigInt(spent)}`);
    await other.run("fetch", "ada/long", "--to", join(other.stateDir, "got"));
    assert.equal(readFileSync(join(other.stateDir, "got/output/words"), "utf8"), "42 begun\n");
    assert.match((await other.run("allowance", "give", "ada", "1")).stdout, /It has a new key/);
    assert.match((await holder.run("run", await market.task("more", "true"))).stderr, /has been closed/);
  });

  it("advises closing the allowance of a managed run whose launch died after funding", async () => {
    const parent = await parentMachine();
    await parent.give("managed.0123abcd", "5");
    assert.match(
      await parent.sees("allowance", "list"),
      /has not started.*dekuper allowance close managed\.0123abcd/s,
    );
  });

  it("writes a key again, tops up with the same line, and gives nothing if the file holds something else", async () => {
    const parent = await parentMachine();
    const file = await parent.give("ci", "1");
    await parent.give("ci", "2");
    const again = join(parent.stateDir, "again.key");
    assert.equal((await parent.json("allowance", "give", "ci", "--export", again)).left, "3000000");
    assert.equal(readFileSync(again, "utf8"), readFileSync(file, "utf8"));
    for (const [args, error] of [
      [["bo", "1", "--export", file], /never overwritten/],
      [["bo"], /no open allowance called bo/],
      [["bo", "1,500"], /UNIT_INVALID/],
      [["Bo", "1"], /cannot be the name/],
      [["bo", "18"], /Your balance is 17/],
    ] as const)
      assert.match((await parent.run("allowance", "give", ...args)).stderr, error);
    assert.equal((await parent.json<Listed[]>("allowance", "list")).length, 1);
    const blocked = await parent.run("allowance", "give", "bo", "1", "--export", join(file, "bo.key"));
    assert.match(blocked.stderr, /bo has its money, but .* cannot be written/);
  });
});

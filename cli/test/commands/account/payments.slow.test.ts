/**
 * Breaks each kind of payment at each of its requests to the RPC, and repeats it as a user would. The escrow must then have
 * the same events, and the wallets the same tokens, as after an undisturbed payment.
 */
import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { basename, join } from "node:path";
import { after, describe, it, type TestContext } from "node:test";
import { paymentEscrowAbi } from "@dekuper/protocol";
import { type Address, parseEther } from "viem";
import { writeKeyFile } from "../../../../packages/client/src/account/key-file.ts";
import { MINE_TIMEOUT_MS } from "../../../../packages/client/src/chain/pending.ts";
import { newSpendingKey, type SpendingKey } from "../../../../packages/client/src/model/keys.ts";
import { startTestChain } from "../../../../packages/client/test/chain.ts";
import { type Limits, startPublicRpc } from "../../../../packages/client/test/public-rpc.ts";
import { scratchFolder, writeFiles } from "../../../../packages/protocol/test/scratch.ts";
import { outputHere, runHere } from "../../../../test/kit/in-process.ts";
import { sized } from "../../../../test/kit/sizes.ts";
import { User } from "../../../../test/kit/user.ts";
import { formerKeyFile, spendingKeyFile } from "../../../src/context/keys.ts";

const DOLLAR = 1_000_000n;
const BROADCAST = "eth_sendRawTransaction";
/** More than the transport's own retries hide. */
const REQUESTS_PER_BLIP = 6;

const chain = await startTestChain("Credits");
after(() => chain.stop());
const { market: founder } = chain.deployer;
const rpc = await startPublicRpc({ after: (close) => after(close as () => void) }, chain.rpcUrl, {
  countsPending: true,
});

interface Scene {
  readonly user: User;
  readonly key: SpendingKey;
  /** An account that has nothing yet. */
  readonly other: SpendingKey;
}

const keyFileOf = (key: SpendingKey): string => join(scratchFolder({ key: writeKeyFile(key) }), "key");

async function fund({ account }: SpendingKey, { balance = 0n, wallet = 0n }): Promise<void> {
  if (wallet > 0n) await founder.issue(wallet, account.address);
  await founder.deposit(balance, { to: account.address, coin: parseEther("1") });
}

/** Each entry prepares a payment, and returns its command line. All could be paid twice with the money that is there. */
const PAYMENTS: Record<string, (scene: Scene) => Promise<string[]>> = {
  "a deposit": async ({ key }) => {
    await fund(key, { wallet: 10n * DOLLAR });
    return ["account", "deposit", "3"];
  },
  "a deposit from another wallet": async ({ other }) => {
    await fund(other, { wallet: 10n * DOLLAR });
    return ["account", "deposit", "3", "--from", keyFileOf(other)];
  },
  "a withdrawal": async ({ key, other }) => {
    await fund(key, { balance: 10n * DOLLAR });
    return ["account", "withdraw", "3", "--to", other.account.address];
  },
  "a withdrawal of earnings": async ({ other }) => {
    await fund(other, { balance: 10n * DOLLAR });
    return ["node", "withdraw", "3", "--key", keyFileOf(other)];
  },
  "a gift to a new allowance": async ({ key }) => {
    await fund(key, { balance: 10n * DOLLAR });
    return ["allowance", "give", "ada", "3"];
  },
  "the closing of an allowance": async ({ key, user }) => {
    await fund(key, { balance: 10n * DOLLAR });
    await outputHere(user, "allowance", "give", "ada", "3");
    return ["allowance", "close", "ada"];
  },
  "a founder's grant": async ({ other }) => [
    ...["market", "issue", "3", other.account.address],
    ...["--key", keyFileOf(chain.deployer.key)],
  ],
  "a transfer of gas": async ({ other }) => [
    ...["market", "issue", "0", other.account.address, "--coin", "0.5"],
    ...["--key", keyFileOf(chain.deployer.key)],
  ],
  "the move of a former key's balance": async ({ user, other }) => {
    await fund(other, { balance: 10n * DOLLAR });
    writeFiles("/", { [formerKeyFile(user.env, other.account.address)]: writeKeyFile(other) });
    return ["account", "key", "--collect"];
  },
};

/** Prepares a payment on a new machine. `effects` tells what has happened to the money since, without addresses. */
async function stage(prepare: (scene: Scene) => Promise<string[]>) {
  rpc.limits.cuts = undefined;
  const network = JSON.stringify({ ...chain.network, rpcUrls: [rpc.url] });
  const user = new User({ stateDir: scratchFolder({ "network.json": network }) });
  const [key, other] = [newSpendingKey(), newSpendingKey()];
  writeFiles("/", { [spendingKeyFile(user.env)]: writeKeyFile(key) });
  const args = ["--yes", ...(await prepare({ user, key, other }))];
  const fromBlock = (await founder.head()).number + 1n;
  const effects = async (): Promise<string[]> => {
    const { paymentEscrow: address } = chain.network.deployment;
    const events = await founder.publicClient.getContractEvents({
      address,
      abi: paymentEscrowAbi,
      fromBlock,
    });
    const walletOf = async (holder: Address) => `wallet ${(await founder.funds(holder)).tokens}`;
    return [
      ...events.map(({ eventName, args }) => `${eventName} ${"amount" in args ? args.amount : ""}`),
      ...(await Promise.all([key, other].map(({ account }) => walletOf(account.address)))),
    ];
  };
  return { user, args, effects };
}

type Moment = Parameters<NonNullable<Limits["cuts"]>>[1];

/**
 * - `blip`: the RPC is back after a few requests.
 * - `outage`: it stays away until the command has given up.
 * - `kill`: the next command finds the machine's files as they were at that moment, and the chain hears no more of the first.
 * - `kill with a slow block`: likewise, and the last transaction is mined only while the next command waits.
 */
type Fault = "blip" | "outage" | "kill" | "kill with a slow block";

/** Runs a command that meets a fault at its request number `step`. Returns the machine afterwards, unless it succeeded. */
async function disturb(
  t: TestContext,
  { user, args }: Awaited<ReturnType<typeof stage>>,
  { step, moment, fault }: { step: (methods: string[]) => boolean; moment: Moment; fault: Fault },
): Promise<User | undefined> {
  const stateDir = fault.startsWith("kill") ? scratchFolder() : user.stateDir;
  const { now } = Date;
  let target: unknown;
  let cuts = 0;
  const clock = t.mock.method(Date, "now", () => now() + (fault === "blip" ? 0 : cuts * MINE_TIMEOUT_MS));
  rpc.limits.cuts = async (calls, at) => {
    if (cuts > 0) return at === "before" && (cuts++ < REQUESTS_PER_BLIP || fault !== "blip");
    if (at === "before" && target === undefined && step(calls.map(({ method }) => method))) {
      target = calls;
      if (fault === "kill with a slow block") await chain.control.setAutomine(false);
    }
    if (calls !== target || at !== moment) return false;
    // A dead process holds no locks.
    const filter = (path: string): boolean => basename(path) !== "ordering";
    if (stateDir !== user.stateDir) cpSync(user.stateDir, stateDir, { recursive: true, filter });
    return ++cuts > 0;
  };
  const { code } = await runHere(args, user);
  clock.mock.restore();
  rpc.limits.cuts = undefined;
  const wasKilled = cuts > 0 && stateDir !== user.stateDir;
  return wasKilled ? new User({ stateDir }) : code === 0 ? undefined : user;
}

/** A read changes nothing on the chain, so without `--full` the reads take turns at the faults. */
function faultsAt(index: number, isWrite: boolean): (readonly [Fault, Moment])[] {
  const all = (["before", "after"] as const).flatMap((moment) =>
    (["kill", "blip", "outage"] as const).map((fault) => [fault, moment] as const),
  );
  if (isWrite) return [...all, ["kill with a slow block", "after"]];
  return sized(all.slice(index % all.length).slice(0, 1), all);
}

async function resumeMining(): Promise<void> {
  await chain.control.mine({ blocks: 1 });
  await chain.control.setAutomine(true);
}

/** Mines the waiting transactions once a command has asked for its nonce more often than sending one takes. */
function mineWhenAwaited(): void {
  let polls = 0;
  rpc.limits.cuts = async (calls, at) => {
    const isBroadcast = calls.some(({ method }) => method === BROADCAST);
    if (at === "after" && calls.some(({ method }) => method === "eth_getTransactionCount")) polls++;
    if (at === "before" || (polls < 6 && !isBroadcast)) return false;
    rpc.limits.cuts = undefined;
    await resumeMining();
    return false;
  };
}

/** Returns a test for the `count`-th request, from zero, of those that `matches` accepts. */
const nth = (count: number, matches: (methods: string[]) => boolean) => (methods: string[]) =>
  matches(methods) && count-- === 0;

const isBroadcast = (methods: string[]): boolean => methods.includes(BROADCAST);

describe("a payment that is interrupted and repeated", async () => {
  await founder.issue(100_000n * DOLLAR, chain.deployer.address);

  for (const [name, prepare] of Object.entries(PAYMENTS))
    it(`is made once, if it is ${name}`, async (t) => {
      const undisturbed = await stage(prepare);
      const requests: string[][] = [];
      rpc.limits.cuts = (calls, at) =>
        at === "before" && requests.push(calls.map(({ method }) => method)) < 0;
      await outputHere(undisturbed.user, ...undisturbed.args);
      const expected = await undisturbed.effects();
      assert.ok(
        requests.some(isBroadcast) && expected.some((effect) => /^(Deposited|Withdrawn)/.test(effect)),
      );

      let broadcasts = 0;
      for (const [index, methods] of requests.entries()) {
        const writes = isBroadcast(methods);
        // Reads are batched by timing, so a broadcast is found by its own count.
        const count = writes ? broadcasts++ : index;
        for (const [fault, moment] of faultsAt(index, writes)) {
          const staged = await stage(prepare);
          const step = nth(count, writes ? isBroadcast : () => true);
          const machine = await disturb(t, staged, { step, moment, fault });
          if (fault === "kill with a slow block") mineWhenAwaited();
          const repeated = machine && (await runHere(staged.args, machine));
          await resumeMining();
          const label = `${fault} ${moment} request ${index} (${methods.join(", ")})`;
          assert.equal(repeated?.code ?? 0, 0, `${label}: ${repeated?.stderr}`);
          assert.deepEqual(await staged.effects(), expected, label);
        }
      }
      t.diagnostic(`${requests.length} requests, ${broadcasts} of them transactions`);
    });

  it("is refused while its process lives, is named by `account` after SIGKILL, and can then be made anew", async () => {
    const { user, args, effects } = await stage(PAYMENTS["a withdrawal"] ?? assert.fail());
    await using _ = user;
    const [mined, killed] = [Promise.withResolvers<void>(), Promise.withResolvers<boolean>()];
    rpc.limits.cuts = (calls, at) => {
      if (at === "before" || !isBroadcast(calls.map(({ method }) => method))) return false;
      rpc.limits.cuts = undefined;
      mined.resolve();
      return killed.promise;
    };
    const first = user.start(...args);
    await mined.promise;
    assert.match((await runHere(args, user)).stderr, /the same withdrawal is in progress/);
    await first[Symbol.asyncDispose]();
    killed.resolve(true);
    const words = async (...line: string[]) => (await outputHere(user, ...line)).replaceAll(/\s+/g, " ");
    assert.match(
      await words("account"),
      /The withdrawal of 3 credits to 0x\w+ was interrupted, but it went through/,
    );
    assert.match(await words(...args), /nothing more was sent/);
    assert.doesNotMatch(await words(...args), /nothing more was sent/);
    assert.deepEqual(await effects(), [
      "Withdrawn 3000000",
      "Withdrawn 3000000",
      "wallet 0",
      "wallet 6000000",
    ]);
  });
});

describe("a balance that was moved from a former key", () => {
  it("is no deposit in the statement", async () => {
    const { user, args } = await stage(PAYMENTS["the move of a former key's balance"] ?? assert.fail());
    await outputHere(user, ...args);
    const text = await outputHere(user, "account", "statement");
    assert.match(text, /Moved 10 credits from your key.*\n\nmoved in +10 credits\nbalance/s);
  });
});

describe("an allowance that was given and closed", () => {
  it("is named by the statement, which counts neither a withdrawal nor a deposit for it, and takes no money", async () => {
    const { user, args } = await stage(PAYMENTS["a gift to a new allowance"] ?? assert.fail());
    await outputHere(user, ...args, "--export", user.path("ada.key"));
    await outputHere(user, "allowance", "close", "ada");
    await outputHere(user, "account", "withdraw", "1");
    const text = await outputHere(user, "account", "statement");
    assert.match(text, /Gave 3 credits to ada\n.*3 credits came back from ada\n.*Withdrew 1 credits/);
    assert.match(
      text,
      /deposited +10 credits\nwithdrawn +1 credits\ngiven +3 credits\nreturned +3 credits\n/,
    );
    const rows = (await outputHere(user, "account", "statement", "--csv")).trim().split(/\r?\n/);
    assert.deepEqual(
      rows.map((row) => row.split(",")).map((cells) => `${cells[1]} ${cells.at(-1)}`),
      ["kind allowance", "deposited ", "given ada", "returned ada", "withdrawn "],
    );

    const holder = user.with({ env: { DEKUPER_KEY: user.path("ada.key") } });
    const shown = await outputHere(holder, "account");
    assert.match(shown, /allowance that has been closed/);
    assert.doesNotMatch(shown, /To pay for runs|account deposit/);
    assert.match((await runHere(["--yes", "account", "deposit", "1"], holder)).stderr, /has been closed/);
  });
});

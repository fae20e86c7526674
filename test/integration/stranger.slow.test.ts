/**
 * The trust policy, as the market's cheapest node sees it. That node records every request that it gets.
 * The market has a network namespace, in which the bucket can have a public address.
 */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, describe, it } from "node:test";
import { findOffers, type RunDetails, startRun } from "@dekuper/client";
import type { Address } from "viem";
import { startPublicRpc } from "../../packages/client/test/public-rpc.ts";
import { installS3, startS3 } from "../../packages/client/test/s3-server.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { drain, loseProvider } from "../kit/faults.ts";
import { jsonHere, outputHere, runHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { sharingFault } from "../kit/shared-fault.ts";
import { Stranger, WITH_STRANGER } from "../kit/stranger.ts";
import { HOLD, type TaskFields } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import type { User } from "../kit/user.ts";
import { managedBy, type Shown } from "../managed/training.ts";
import { BUCKET_ADDRESS, enterBucketNetwork } from "./bucket-network.ts";
import { logOf } from "./sdk-user.ts";

await enterBucketNetwork(async () => installS3());
const s3 = await startS3(BUCKET_ADDRESS);
after(() => s3.close());
await s3.request("/private", { method: "PUT" });
await s3.request("/private/data/rows", { method: "PUT", body: Buffer.from("private rows\n") });
reuseCommandProcesses();
const network = await TestMarket.open({
  mode: "light",
  providers: 4,
  images: ["busybox", "dekuper"],
  ...WITH_STRANGER,
});
after(() => network[Symbol.asyncDispose]());
const stranger = new Stranger(network);
/** The endorsed providers, by their price for a task without GPUs. Only `dearest` has H100s, like the stranger. */
const [cheapest, middle, dearest] = [network.provider(1), network.provider(3), network.provider(2)];

const SECRET = { env: ["WANDB_API_KEY"] };
/** A task that needs a task key, a volume's key, and presigned URLs to read and to write. */
const SENSITIVE = {
  ...SECRET,
  inputs: ["s3://private/data"],
  checkpoints: "s3://private/saves",
  volumes: { store: "/store" },
};
/** Counts its starts in its checkpoint, and waits. */
const JOB = `echo >> $CHECKPOINT_DIR/starts; dekuper-commit; echo "start $(wc -l < $CHECKPOINT_DIR/starts)"; ${HOLD}`;
/** The channels that carry a key, a presigned URL or data to a node. */
const DELIVERIES = ["prepare", "put", "reuse", "pull", "copy", "start", "rerun", "grant"];

async function aUser(): Promise<User> {
  const { HOME: _, ...login } = s3.env;
  return (await network.consumer()).user.with({ env: { ...login, WANDB_API_KEY: "the user's own key" } });
}

const when = (user: User, name: string, holds: (run: Shown & RunDetails) => unknown) =>
  until(
    `${name} to meet ${holds}`,
    async () => {
      const run = await jsonHere<Shown & RunDetails>(user, "show", name);
      return holds(run) ? run : undefined;
    },
    { intervalMs: 2_000 },
  );

const nodesOf = async (user: User, name: string): Promise<Address[]> =>
  (await jsonHere<Shown>(user, "show", name)).leases.map(({ node }) => node);

/** Leaves a `JOB` to a background supervisor or a controller, and returns its node once it has saved. */
async function detach(user: User, name: string, fields: TaskFields, ...flags: string[]): Promise<Address> {
  await user.json("run", user.task(name, JOB, fields), "--detach", ...flags);
  const { leases } = await when(user, name, ({ status }) => status?.checkpoint);
  return leases[0]?.node ?? assert.fail();
}

const untilRunningAt = (user: User, name: string, { operator }: typeof middle) =>
  when(
    user,
    name,
    ({ leases, status }) => leases[0]?.node === operator.address && status?.phase === "running",
  );

const stopAll = (user: User) => jsonHere(user, "stop", "--all", "--now");

/** Runs a task to its end, and returns its node and its order. */
async function leaseOfRun(user: User, name: string, fields: TaskFields, ...flags: string[]) {
  await user.json("run", user.task(name, "echo done", fields), ...flags);
  const { node, taskId } = (await jsonHere<Shown>(user, "show", name)).leases[0] ?? assert.fail();
  return { node, taskId };
}

const assertNoDeliveries = (): void =>
  assert.deepEqual(
    stranger.requests().filter(({ channel }) => DELIVERIES.includes(channel)),
    [],
  );

describe("the cheapest node, which nobody has endorsed, gets no request", {
  concurrency: 3,
}, () => {
  afterEach(() => stranger.assertNoRequests());

  it("from a run with --yes that is extended, moved, stopped and resumed", async () => {
    const user = await aUser();
    assert.equal(await detach(user, "job", SENSITIVE), cheapest.operator.address);
    await jsonHere(user, "extend", "job", "10m");
    const refusal = await user.start("move", "job", "--yes", "--to", stranger.provider.name).said(1);
    assert.match(refusal, /trust/);
    await user.json("move", "job");
    await user.untilLogged("job", /start 2/);
    assert.deepEqual(await nodesOf(user, "job"), [middle.operator.address]);
    await jsonHere(user, "stop", "job");
    await user.json("run", "job.yaml", "--resume", "--detach");
    await user.untilLogged("job", /start 3/);
    await stopAll(user);
  });

  it("from a run that waits for GPUs which only that node has free", async () => {
    const user = await aUser();
    const fields = { ...SECRET, gpu: "8x H100" };
    assert.equal(await detach(user, "holder", fields), dearest.operator.address);
    await user.json("run", user.task("waiter", JOB, fields), "--wait", "--detach");
    await when(user, "waiter", ({ phase }) => phase === "waiting");
    await user.release("holder");
    await untilRunningAt(user, "waiter", dearest);
    await stopAll(user);
  });

  it("from runs on a kept machine", async () => {
    const user = await aUser();
    const first = await leaseOfRun(user, "loop", SECRET, "--keep", "10m");
    assert.deepEqual(await leaseOfRun(user, "loop", SECRET, "--keep", "10m"), first);
    await stopAll(user);
  });

  it("from a sweep", async () => {
    const user = await aUser();
    await user.run("run", user.task("fit", "echo step 1 loss $LR", SECRET), "--sweep", "LR=1,2");
    const trials = await jsonHere<Shown[]>(user, "list");
    assert.deepEqual(
      trials.map(({ end }) => end?.kind),
      ["succeeded", "succeeded"],
    );
  });

  it("from a run at several providers", async () => {
    const user = await aUser();
    await user.json("run", user.task("spread", "echo done", { ...SECRET, workers: 2, providers: 2 }));
    assert.equal(new Set(await nodesOf(user, "spread")).size, 2);
  });

  it("from a task file that tries to admit strangers", async () => {
    const user = await aUser();
    const path = user.path(user.task("job", "echo done", { trust: "anyone" }));
    const { code, stderr } = await runHere(["run", path, "--yes"], user);
    assert.notEqual(code, 0);
    assert.match(stderr, /trust/);
  });

  it("from the SDK, even if a program passes an offer of that node", async () => {
    const consumer = await network.consumer();
    const { dekuper, market, links, key, runs: store } = consumer.session;
    const path = consumer.user.path(consumer.user.task("job", "echo done"));
    assert.match(await logOf(await dekuper.run(path, { to: consumer.user.path("got") })), /done/);
    const task = await consumer.load(path);
    const [offer = assert.fail()] = (await findOffers({ market, links, task })).offers;
    const offers = [{ ...offer, node: stranger.address }];
    await assert.rejects(startRun({ market, links, key, store, task, offers }), { hint: /is not trusted/ });
  });
});

describe("with --trust anyone", () => {
  it("that node gets the run, and records its key, its presigned URLs and its uploads", async () => {
    const user = await aUser();
    assert.equal(await detach(user, "job", SENSITIVE, "--trust", "anyone"), stranger.address);
    const bodiesOf = (wanted: string): string =>
      `${stranger.requests().flatMap(({ channel, body }) => (channel === wanted ? body : []))}`;
    assert.match(bodiesOf("start"), /"key":"0x.*WANDB_API_KEY.*"seed":"0x/);
    for (const channel of ["prepare", "grant"]) assert.match(bodiesOf(channel), /X-Amz-Credential/);
    assert.ok(stranger.channels().includes("chunk store"));
    assert.throws(() => stranger.assertNoRequests());
    await jsonHere(user, "stop", "job");

    stranger.forget();
    const refused = user.start("run", "job.yaml", "--resume", "--detach", "--yes");
    assert.match(await refused.said(1), /--trust-saved/);
    await user.json("run", "job.yaml", "--resume", "--detach", "--trust-saved");
    await user.untilLogged("job", /start 2/);
    assertNoDeliveries();
    await stopAll(user);
    // The background supervisor may still ask that node about the volume, which the next test would count.
    await when(user, "job", ({ follower }) => follower === null);
  });
});

describe("once that node is endorsed", () => {
  before(async () => {
    await network.endorse(stranger.address);
    stranger.forget();
  });
  after(() => network.revoke(stranger.address));

  it("a block beats the endorsement, `trust add`, `only`, --controller and --trust anyone", async () => {
    const user = await aUser();
    for (const edit of ["add", "block"]) await jsonHere(user, "trust", edit, stranger.address);
    const { node } = await leaseOfRun(user, "job", SECRET, "--trust", "anyone");
    assert.equal(node, cheapest.operator.address);
    for (const flags of [["--only", stranger.address], managedBy(stranger.provider)]) {
      const line = ["run", user.path("job.yaml"), "--yes", "--budget", "1", "--trust", "anyone", ...flags];
      const { code, stdout, stderr } = await runHere(line, user);
      assert.notEqual(code, 0);
      assert.match(stdout + stderr, /block/);
    }
    stranger.assertNoRequests();
  });

  it("neither that nor --trust anyone qualifies it for a controller", async () => {
    const user = await aUser();
    const path = user.path(user.task("job", JOB, { budget: 1 }));
    const { code, stderr } = await runHere(["run", path, "--yes", "--managed", "--trust", "anyone"], user);
    assert.notEqual(code, 0);
    assert.match(stderr, /--controller/);
    // It is trusted with the workers, so the plan may ask for their price.
    assert.deepEqual(
      stranger.channels().filter((channel) => channel !== "offer"),
      [],
    );
    stranger.forget();
  });

  it("it gets no run while the registry is unreadable, unlike a node that the user has added", async (t) => {
    const { rpcUrls, deployment } = network.record.network;
    const rpc = await startPublicRpc(t, rpcUrls[0] ?? "", {
      refusedContract: deployment.endorsementRegistry,
    });
    const user = await aUser();
    const path = join(user.stateDir, "network.json");
    writeFileSync(path, JSON.stringify({ ...JSON.parse(user.read(path)), rpcUrls: [rpc.url] }));
    const refused = user.start("run", user.task("job", "echo done", SECRET), "--yes", "--json");
    assert.match(await refused.said(1), /ENDORSEMENTS_UNREADABLE/);
    await jsonHere(user, "trust", "add", dearest.operator.address);
    assert.equal((await leaseOfRun(user, "during", SECRET)).node, dearest.operator.address);
    stranger.assertNoRequests();
    rpc.limits.refusedContract = undefined;
    assert.equal((await leaseOfRun(user, "afterwards", SECRET)).node, stranger.address);
  });

  it("a revocation", async (t) => {
    const [user, looper] = [await aUser(), await aUser()];
    const command = `${JOB}; echo trained > /output/model`;
    const [node, kept] = await Promise.all([
      detach(user, "job", { ...SENSITIVE, command }),
      leaseOfRun(looper, "loop", SECRET, "--keep", "10m"),
    ]);
    assert.deepEqual([node, kept.node], [stranger.address, stranger.address]);
    await network.revoke(stranger.address, "sold its disks");
    stranger.forget();
    t.afterEach(assertNoDeliveries);

    await t.test("keeps the next run off the machine that is kept there", async () => {
      const next = await leaseOfRun(looper, "loop", SECRET, "--keep", "10m");
      assert.equal(next.node, cheapest.operator.address);
      await stopAll(looper);
    });

    await t.test("shows in the status of a run there, with the secrets to rotate", async () => {
      await when(user, "job", ({ conditions }) => conditions.some(({ type }) => type === "trust"));
      const status = await outputHere(user, "status");
      assert.match(status, /revoked.*rotate.*WANDB_API_KEY/is);
    });

    await t.test("lets that run finish, and its result be fetched", async () => {
      await user.release("job");
      await when(user, "job", ({ phase, supervisor }) => phase === "ended" && supervisor === null);
      await jsonHere(user.otherMachine(), "fetch", "job", "--to", user.path("got"));
      assert.equal(user.read("got/output/model"), "trained\n");
    });
  });
});

describe("without its endorsement, that node gets no request", () => {
  before(() => stranger.forget());
  afterEach(() => stranger.assertNoRequests());

  it("when a run's provider drains", async () => {
    const user = await aUser();
    assert.equal(await detach(user, "job", SENSITIVE), cheapest.operator.address);
    await using _ = await drain(cheapest, "now");
    await untilRunningAt(user, "job", middle);
    await stopAll(user);
  });

  describe("when a provider is lost", { concurrency: true }, () => {
    const itAfterLoss = sharingFault(() => loseProvider(network, cheapest));
    const MANAGED = { ...SECRET, budget: 2 };
    before(() => until("the end of the drain", async () => (await fetch(`${cheapest.statusUrl}/readyz`)).ok));

    itAfterLoss("and the background supervisor replaces it", async (strike) => {
      const user = await aUser();
      assert.equal(await detach(user, "job", SENSITIVE), cheapest.operator.address);
      await strike();
      await untilRunningAt(user, "job", middle);
    });

    itAfterLoss("and a controller replaces it", async (strike) => {
      const user = await aUser();
      assert.equal(await detach(user, "job", MANAGED, ...managedBy(dearest)), cheapest.operator.address);
      await strike();
      assert.equal((await untilRunningAt(user, "job", middle)).controller.isGone, false);
    });

    itAfterLoss("with a controller, whose run this machine takes over", async (strike) => {
      const user = await aUser();
      assert.equal(await detach(user, "job", MANAGED, ...managedBy(cheapest)), middle.operator.address);
      await strike();
      await until("the takeover", async () => (await user.json<Shown>("show", "job")).controller.isGone);
    });
  });
});

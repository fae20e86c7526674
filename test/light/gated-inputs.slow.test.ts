import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { hash, randomBytes } from "node:crypto";
import { after, before, beforeEach, describe, it } from "node:test";
import { MockHub, SIGNATURE_MARK } from "../../packages/client/test/mock-hub.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { drain } from "../kit/faults.ts";
import { TestMarket } from "../kit/market.ts";
import { enterNetworkWithHub } from "../kit/own-hub.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

reuseCommandProcesses();

const [weights, vocabulary] = [randomBytes(3 * 2 ** 20), randomBytes(2 ** 20)];
const rows = Array.from({ length: 60 }, (_, at) => [`rows/${at}.${at % 2 ? "txt" : "bin"}`, `${at}\n`]);
const hub = new MockHub({
  "model.bin": weights,
  "vocab.txt": vocabulary,
  empty: "",
  ...Object.fromEntries(rows),
});
await enterNetworkWithHub(hub);

const inputs = ["hf://org/gated"];
const CHECK = `echo "$(cat gated/model.bin gated/vocab.txt gated/empty | sha256sum | cut -c-16), token of \${#HF_TOKEN}"`;
const checked = (token = ""): RegExp =>
  new RegExp(
    `${hash("sha256", Buffer.concat([weights, vocabulary])).slice(0, 16)}, token of ${token.length}\\b`,
  );
const isWeights = (path = ""): boolean => path.includes(hash("sha256", weights));
const downloads = (): number => hub.visits.filter(({ path }) => isWeights(path)).length;
const hasNodeUsedToken = (): boolean =>
  hub.visits.some(({ isDaemon, token }) => isDaemon && token !== undefined);

describe("gated Hugging Face inputs", () => {
  let network: TestMarket;
  before(async () => {
    network = await TestMarket.open({ mode: "light", providers: 3 });
  });
  after(() => network?.[Symbol.asyncDispose]());
  beforeEach(() => {
    hub.visits.length = 0;
    hub.intercept = undefined;
  });

  /** Makes a consumer whose shell exports the token. `loggedOut` is the same user in another shell. */
  async function aConsumer() {
    const { user, session } = await network.consumer();
    const orders = async (): Promise<number> =>
      (await session.market.runs(session.key.account.address)).length;
    return { user: user.with({ env: { HF_TOKEN: hub.token } }), loggedOut: user, orders };
  }

  it("arrive before the order and without the token, although the download breaks and its links expire", async () => {
    const { loggedOut, orders } = await aConsumer();
    const user = loggedOut.with({ env: { HF_HOME: scratchFolder({ token: `${hub.token}\n` }) } });
    const seen: [orders: number, isResumed: boolean][] = [];
    let limits = 1;
    hub.intercept = async ({ url, headers }, response) => {
      if (url?.endsWith("vocab.txt") && limits-- > 0)
        return Boolean(response.writeHead(429, { ratelimit: '"resolvers";r=0;t=1' }).end());
      if (!isWeights(url)) return false;
      const attempt = seen.push([await orders(), headers.range !== undefined]);
      if (attempt === 1) response.end(weights.subarray(0, 2 ** 20));
      if (attempt === 2) hub.expireLinks();
      return attempt === 1;
    };
    const command = `${CHECK}; echo $(ls rows | wc -l) rows, $(cat 3.txt ~/.cache/huggingface/hub/models--org--gated/snapshots/*/rows/8.bin)`;
    const task = user.task("tune", command, {
      inputs: [...inputs, "hf://datasets/org/private/rows/*.txt", "hf://org/open/rows/3.txt"],
    });
    const said = await user.start("run", task, "--yes", "--verbose").said();
    assert.match(said, checked());
    assert.match(said, /30 rows, 3 8/);
    assert.deepEqual(seen, [
      [0, false],
      [0, true],
      [0, true],
    ]);
    assert.equal(await orders(), 1);
    assert.ok(!hasNodeUsedToken());
    assert.doesNotMatch(
      said + (await user.run("plan", task, "--json")),
      new RegExp(`paid time|${hub.token}|${SIGNATURE_MARK}`),
    );
    const folders = [network.provider(0).nodeDir, user.stateDir, user.project];
    assert.equal(
      `${spawnSync("grep", ["-rlF", "-e", hub.token, "-e", SIGNATURE_MARK, ...folders]).stdout}`,
      "",
    );
  });

  it("are downloaded once for an account's sweep and kept machine, and again for another account", async () => {
    const [{ user }, { user: other }] = [await aConsumer(), await aConsumer()];
    const only = ["--only", network.provider(0).operator.address];
    await user.run(
      "run",
      user.task("sweep", "echo $lr; test -s gated/model.bin", { inputs }),
      "--sweep",
      "lr=1,2",
      ...only,
    );
    const kept = user.task("kept", CHECK, { inputs, keep: "5m" });
    for (const round of [1, 2])
      assert.match(await user.run("run", kept, "--env", `ROUND=${round}`, ...only), checked());
    await user.run("stop", "kept");
    assert.equal(downloads(), 1);
    await other.run("run", other.task("other", CHECK, { inputs }), ...only);
    assert.equal(downloads(), 2);
  });

  it("reach each provider of a run, which does not get an envFile's token", async () => {
    const { loggedOut: user } = await aConsumer();
    user.write({ ".env": `HF_TOKEN=${hub.token}\n` });
    const fields = { inputs, envFile: ".env", providers: 2, workers: 2 };
    // A command that names the variable gets it.
    const command = CHECK.replace(/\$\{#HF_TOKEN\}/, "$(env | grep -c =hf_)");
    assert.match(await user.run("run", user.task("spread", command, fields)), checked());
    assert.deepEqual([downloads(), hasNodeUsedToken()], [2, false]);
  });

  it("use links for a task that lists HF_TOKEN too, which still gets it", async () => {
    const { user } = await aConsumer();
    const said = await user
      .start("run", user.task("listed", CHECK, { inputs, env: ["HF_TOKEN"] }), "--yes")
      .said();
    assert.match(said, checked(hub.token));
    assert.ok(!hasNodeUsedToken());
  });

  it("fall back to the token when links fail, with a warning, and only if the task lists it", async () => {
    const { user, orders } = await aConsumer();
    // As if a link worked only for whoever had asked for it.
    hub.intercept = ({ url }, response) =>
      isWeights(url) && !hasNodeUsedToken() && Boolean(response.writeHead(403).end());
    const task = user.task("bound", CHECK, { inputs });
    const refused = user.start("run", task, "--yes");
    await refused.ended;
    assert.match(refused.stderr(), /new links are refused too.*env: \[HF_TOKEN\]/s);
    assert.deepEqual([await orders(), hasNodeUsedToken()], [0, false]);
    const said = await user.start("run", task, "--yes", "--env", "HF_TOKEN").said();
    assert.match(said, /through signed links failed/);
    assert.match(said, checked(hub.token));
  });

  it("are refused in a managed run that does not list HF_TOKEN", async () => {
    const { user } = await aConsumer();
    const said = await user
      .start("run", user.task("managed", CHECK, { inputs }), "--managed", "--yes")
      .said(2);
    assert.match(said, /cannot read private hf:.*env: \[HF_TOKEN\]/s);
  });

  it("follow a background run through a move after a logout, and a preemption after the token is rotated", async () => {
    const { loggedOut } = await aConsumer();
    const user = loggedOut.with({ env: { HF_HOME: loggedOut.path("login") } });
    user.write({ "login/token": hub.token });
    // The default budget does not reach to the dearest provider.
    const fields = { inputs, grace: "1s", budget: 5 };
    await user.run("run", user.task("long", `${CHECK}; ${HOLD}`, fields), "--detach");
    await user.untilLogged("long", checked());
    assert.equal(`${spawnSync("grep", ["-rlF", hub.token, user.stateDir]).stdout}`, "");
    user.write({ "login/token": "" });
    const { leases } = await user.json<{ leases: [{ node: string }] }>("show", "long");
    const { node } = await user.json("move", "long");
    // The first provider has cached the model, so a return to it would need no token.
    await user.json("trust", "block", leases[0].node);
    const provider =
      network.record.providers.find(({ operator }) => operator.address === node) ?? assert.fail();
    assert.equal(downloads(), 2);
    hub.token = "hf_madeUpRotatedToken0123456789";
    user.write({ "login/token": hub.token });
    await using _ = await drain(provider, "now");
    await until(
      "the replacement has the model",
      async () => {
        if (!hub.visits.some(({ token }) => token === hub.token)) return false;
        const shell = user.start("shell", "long", "--", "sh", "-c", CHECK);
        await shell.ended;
        return checked().test(shell.stdout());
      },
      { intervalMs: 1_000 },
    );
    assert.ok(!hasNodeUsedToken());
  });
});

/** What users do with the command. Each tour checks the answers, and returns their JSON keys for a snapshot. */

import assert from "node:assert/strict";
import { join } from "node:path";
import type { Hex } from "viem";
import { freePort } from "../../devnet/market/src/ports.ts";
import { until } from "../kit/until.ts";
import type { MixedMarket, Provider } from "./mixed-market.ts";
import { SECRET } from "./tour-user.ts";
import type { Version } from "./version.ts";

/** The parts of the answer of `show` that tests wait for. */
export interface Shown {
  readonly taskId: Hex;
  readonly state: string;
  readonly status: { readonly attempt: number; readonly checkpoint?: object } | null;
  readonly figures: object;
}

const TRAINING = `set -e
cp words.txt /output/words
echo '{"step": 1, "loss": 0.5}' > /output/metrics.jsonl
echo 1 > "$CHECKPOINT_DIR/step"
httpd -p 8000 -h /output
echo "ready, with a token of $(printf %s "$TOKEN" | wc -c) characters"
sleep 900`;

/** Follows one run from its plan to its result, with every command that talks to its provider. */
export async function runTour(
  market: MixedMarket,
  version: Version,
  provider: Provider,
): Promise<Set<string>> {
  const user = await market.user(version);
  const node = provider.operator.address;
  user.write({ "words.txt": "from home\n" });
  const file = user.task("tour", TRAINING, { gpu: provider.gpu, env: ["TOKEN"], inputs: ["words.txt"] });
  assert.equal((await user.json("plan", file)).provider, provider.name);
  const started = await user.json<{ node: Hex; taskId: Hex }>("run --detach", file, "--to", "followed");
  assert.equal(started.node, node);

  const following = user.start("logs", "tour", "--follow");
  await following.until(new RegExp(`^ready, with a token of ${SECRET.length} characters$`, "m"));
  const { agent } = await market.pod(provider, started.taskId);
  assert.equal(agent, provider.agentImage);
  assert.equal((await user.json("shell", "tour", "--", "sh", "-c", 'echo "$TOKEN"')).stdout, `${SECRET}\n`);
  const { workers } = await user.json<{ workers: { memoryBytes: number }[] }>("stats", "tour");
  assert.ok(workers[0] && workers[0].memoryBytes > 0);
  const port = await freePort();
  const forwarding = user.start("forward", "tour", `${port}:8000`, "--json");
  const page = await until("the forwarded port", () =>
    fetch(`http://127.0.0.1:${port}/words`).catch(() => undefined),
  );
  assert.equal(await page.text(), "from home\n");
  await until("a connection between the daemons", async () => {
    const { daemon } = await user.json<{ daemon: { connected: Hex[] } | null }>(
      "node status",
      "--config",
      provider.config,
    );
    return daemon?.connected.length;
  });
  await until("the metrics in the result folder", () => user.has("followed/output/metrics.jsonl"));
  await until("a checkpoint and copied metrics", async () => {
    const { status, figures } = await user.json<Shown>("show", "tour");
    return status?.checkpoint !== undefined && "loss" in figures;
  });
  await user.json("fetch --checkpoint", "tour", "--to", "checkpoint");
  assert.equal(user.read("checkpoint/output/step"), "1\n");
  forwarding.child.kill("SIGINT");
  await user.answerOf("forward", forwarding);

  assert.equal((await user.json("stop", "tour")).state, "completed");
  await following.output();
  await user.untilBackgroundEnded();
  assert.equal(user.read("followed/output/words"), "from home\n");
  assert.equal((await user.json("fetch", "tour", "--to", "fetched")).outcome, "Stopped");
  assert.equal(user.read("fetched/output/words"), "from home\n");
  const { logs } = await user.json<{ logs: { log: string }[] }>("logs", "tour");
  assert.equal(logs[0]?.log, user.read("fetched/log"));
  // `show` leaves out the status if the provider takes more than a few seconds.
  await until("the final status", async () => {
    const { state, status } = await user.json<Shown>("show", "tour");
    assert.equal(state, "completed");
    return status;
  });
  assert.equal((await user.json<unknown[]>("list")).length, 1);
  await user.json("account statement");
  return user.keys;
}

/** Each worker prints and serves its rank and reads the other's, then waits until the other has done so too. */
const EXCHANGE = `set -e
mkdir /tmp/served
echo "rank $NODE_RANK" | tee /tmp/served/rank
httpd -p 8000 -h /tmp/served
other="http://worker-$((1 - NODE_RANK)):8000"
until wget -q -O /output/heard "$other/rank"; do sleep 1; done
touch /tmp/served/done
while wget -q -O /dev/null "$other/rank" && ! wget -q -O /dev/null "$other/done"; do sleep 1; done`;

/** Runs one task at both providers, whose workers talk through both mesh relays. */
export async function twoProvidersTour(market: MixedMarket, version: Version): Promise<Set<string>> {
  const user = await market.user(version);
  const file = user.task("across", EXCHANGE, { workers: 2, providers: 2 });
  const { results } = await user.json<{ results: { node: Hex; outcome: string }[] }>(
    "run",
    file,
    "--to",
    "across",
  );
  assert.deepEqual(
    results.map(({ node, outcome }) => [node, outcome]).sort(),
    [market.released, market.current].map(({ operator }) => [operator.address, "Success"]).sort(),
  );
  assert.equal(user.read("across/output/heard"), "rank 1\n");
  assert.equal(user.read("across/output/worker-1/heard"), "rank 0\n");
  await user.json("show", "across");
  // An ended run has this key only until its daemon sees the end on the chain. `runTour` collects it from a running one.
  user.keys.delete("show: .status.fundedUntil = number");
  return user.keys;
}

/** Uses the remaining commands of consumers and owners. `provider` must run the same version. It earns money here. */
export async function accountTour(
  market: MixedMarket,
  version: Version,
  provider: Provider,
): Promise<Set<string>> {
  const user = await market.user(version);
  const { agentImage, config, gpu, kubeconfig, nodeDir, operator, owner } = provider;
  assert.equal((await user.json("account deposit", "5")).free, "105000000");
  assert.equal((await user.json("account withdraw", "5")).free, "100000000");
  assert.equal((await user.json("account show")).free, "100000000");
  await user.json("account key", "--export", "key");
  await user.json("account key --import", "key");
  await user.answerOf("error", user.start("show", "nothing", "--json"), 1);
  const file = user.task("trial", `echo '{"step": 1, "loss": 0.5}' > /output/metrics.jsonl; sleep 2`, {
    gpu,
  });
  await user.json("run --sweep", "lr=1", file, "--metric", "loss");

  assert.equal((await user.json<unknown[]>("node status all")).length, 2);
  await user.json("node status", operator.address);
  await user.json("node withdraw", "0.000001", "--key", join(nodeDir, "owner-key"));
  await user.json("node price", "--config", config);
  const cluster = ["--kubeconfig", kubeconfig, "--agent-image", agentImage];
  const offer = ["--name", "new", "--owner", owner.address, "--gpu-rate", "2", "--cpu-rate", "0.05"];
  await user.json("node init", ...cluster, ...offer, "--address", "127.0.0.1");
  assert.equal((await user.json("up", "--state", market.network.state.dir)).isRunning, true);
  assert.equal((await user.json("down", "--state", "no-market")).stopped, false);
  return user.keys;
}

/** Retires a provider for ever. */
export async function retireTour(
  market: MixedMarket,
  version: Version,
  provider: Provider,
): Promise<Set<string>> {
  const user = await market.user(version);
  await user.json("node retire", provider.operator.address, "--key", join(provider.nodeDir, "owner-key"));
  assert.equal((await market.network.session.market.node(provider.operator.address)).isRetired, true);
  return user.keys;
}

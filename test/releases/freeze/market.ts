/** One consumer's work in a market of the release. Its data is copied while some runs have ended and others are active. */
import { globSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { readKeyFile } from "@dekuper/client";
import { type Hex, hexToBytes } from "viem";
import { mineEverySecond, rpc } from "../../../devnet/market/src/chain.ts";
import { startDaemon } from "../../../devnet/market/src/provider.ts";
import type { LocalProvider } from "../../../devnet/market/src/state.ts";
import type { StoredPayment } from "../../../packages/client/src/chain/payments.ts";
import { isOver } from "../../../packages/client/src/chain/runs.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { killDaemon } from "../../kit/faults.ts";
import type { TestMarket } from "../../kit/market.ts";
import { killSupervisors } from "../../kit/supervisors.ts";
import { smallTask } from "../../kit/tasks.ts";
import { until } from "../../kit/until.ts";
import type { User } from "../../kit/user.ts";
import { managedBy } from "../../managed/training.ts";
import { startOwnChain } from "../chain.ts";
import { TOKEN } from "../fixture.ts";
import { openReleasedMarket } from "../released-market.ts";
import type { Recording } from "./recording.ts";

/** Writes each kind of entry into the output and the checkpoint. */
const SAVING = `set -e
for folder in /output "$CHECKPOINT_DIR"; do
  mkdir -p "$folder/model" "$folder/empty"
  cat words.txt data/bytes > "$folder/model/weights"
  seq 1 500 > "$folder/model/größe.txt"
  printf '#!/bin/sh\\n' > "$folder/run.sh"; chmod 750 "$folder/run.sh"
  : > "$folder/nothing"
  ln -sfn model "$folder/latest"
done
echo '{"step": 1, "loss": 0.5}' > /output/metrics.jsonl
echo "step 1 saved"`;
const WAITING = `${SAVING}\nsleep 1500`;

/** The inputs of every task. */
const FILES = { "words.txt": "from home\n", "data/bytes": Buffer.from([...Array(256).keys()]) };
const FIELDS = { inputs: ["words.txt", "data"], env: ["TOKEN"] };

export async function freezeMarket(recording: Recording): Promise<void> {
  const images = recording.has("0.3.0") ? (["busybox", "dekuper"] as const) : undefined;
  // A local market's own chain has no method that dumps it.
  await using chain = await startOwnChain();
  const options = { rpcUrl: chain.rpcUrl, ...(images && { images }) };
  await using network = (await openReleasedMarket(recording.version, options)).network;
  network.use(chain); // so that Ctrl-C ends it too
  await mineEverySecond(chain.rpcUrl);
  const user = (await network.consumer()).user.with({ env: { TOKEN } });
  user.command = recording.version.command;
  user.write(FILES);

  await writeSettings(recording, network, user);
  await finishRuns(recording, network, user);
  await startRuns(recording, network, user);
  if (recording.has("0.7.0")) {
    await runLists(recording, user);
    await deleteRun(recording, user);
    await interruptPayment(user, chain.rpcUrl);
  }
  await copyState(recording, network, user);
  await endRuns(recording, network, user);
}

const only = ({ operator }: LocalProvider): string[] => ["--only", operator.address];
const configOf = ({ nodeDir }: LocalProvider): string[] => ["--config", join(nodeDir, "node.yaml")];

/** Keys, trust, allowances, and the files of a new node. */
async function writeSettings(recording: Recording, network: TestMarket, user: User): Promise<void> {
  const { nodeDir, kubeconfig, operator, owner } = network.provider(0);
  const { agentImage } = JSON.parse(readFileSync(join(nodeDir, "node.yaml"), "utf8"));
  await recording.ask(user, "account key --export spending.key");
  await recording.ask(
    user,
    "node init --dir node --name frozen --region Berlin --gpu-rate 2.5 --cpu-rate 0.05 --address 127.0.0.1",
    ...["--owner", owner.address, "--kubeconfig", kubeconfig, "--agent-image", agentImage],
  );
  await recording.copy(user.path("node"), "newNode");
  rmSync(user.path("node"), { recursive: true });
  if (recording.has("0.3.0")) {
    await recording.ask(user, "allowance give ci 5 --export ci.key");
    await recording.ask(user, "plan --save saved.yaml", user.task("plain", "true", FIELDS));
  }
  if (recording.has("0.6.0")) {
    const unattended = recording.has("0.7.0") ? ["--unattended"] : [];
    const inputs = [join(scratchFolder({ outside: "" }), "outside")];
    await recording.ask(user, "approve", user.task("outside", "true", { inputs }), ...unattended);
  }
  if (recording.has("0.5.0")) {
    await recording.ask(user, "trust add", operator.address);
    await recording.ask(user, "endorsement add --note frozen", operator.address);
  }
}

/** A run with a result, two that share a volume, and a sweep. */
async function finishRuns(recording: Recording, network: TestMarket, user: User): Promise<void> {
  await recording.ask(user, "run --to done", user.task("done", SAVING, FIELDS));
  await recording.ask(user, "run --sweep LR=1,2", user.task("grid", "echo $LR > /output/lr", FIELDS));
  if (!recording.has("0.2.0")) return;
  const fields = { volumes: { data: "/data" }, resources: { storage: "128Mi" } };
  for (const name of ["first", "second"]) {
    const file = user.task(name, `echo ${name} > /data/${name}; cp -r /data /output/`, fields);
    await recording.ask(user, `run --to ${name}`, file, ...only(network.provider(0)));
  }
}

/** A run that has moved, and a managed one. Both wait with a checkpoint. */
async function startRuns(recording: Recording, network: TestMarket, user: User): Promise<void> {
  const untilSaved = async (name: string): Promise<void> => {
    const fetching = ["fetch", name, "--checkpoint", "--to", `${name}-checkpoint`];
    await until(
      `a checkpoint of ${name}`,
      async () => (await user.start(...fetching).ended) === 0 && user.has(`${name}-checkpoint/output/latest`),
      { intervalMs: 2_000 },
    );
  };
  await recording.ask(user, "run --detach --to active", user.task("active", WAITING, FIELDS));
  await untilSaved("active");
  if (recording.has("0.2.0")) await recording.ask(user, "move active");
  if (!recording.has("0.3.0")) return;

  const managed = managedBy(network.provider(1));
  const resume = recording.has("0.5.0") ? ["--resume"] : [];
  if (resume.length > 0) {
    const failing = user.task("managed", `${SAVING}; exit 3`, { ...FIELDS, budget: 1 });
    await user.start("run", failing, "--yes", "--to", "failed", ...managed).output(3);
  }
  const file = user.task("managed", WAITING, { ...FIELDS, budget: 1 });
  await recording.ask(user, "run --detach --to managed", file, ...managed, ...resume);
  await untilSaved("managed");
  if (!recording.has("0.6.0")) return;

  const roles = { trainer: { command: WAITING }, server: { command: "sleep 1500" } };
  const { command: _, ...common } = smallTask("duo", "", { ...FIELDS, budget: 2 });
  user.writeTask("duo.yaml", { ...common, roles });
  await recording.ask(user, "run --detach --to duo duo.yaml", ...managed);
  await user.untilLogged("duo", /step 1 saved/);
}

/** A finished list whose jobs shared one order, and an open one whose last two jobs are untouched. */
async function runLists(recording: Recording, user: User): Promise<void> {
  const file = user.task("lines", "true", FIELDS);
  const jobs = (...lines: string[]): string => lines.map((line) => `${line}\n`).join("");
  user.write({ "ended.txt": jobs("echo 1 > /output/n", "echo 2 > /output/n", "echo 3 > /output/n") });
  await recording.ask(user, "run --commands ended.txt --name ended --max-parallel 1", file);
  user.write({ "open.txt": jobs("echo begun; sleep 1500", "echo second", "echo third") });
  await recording.ask(user, "run --commands open.txt --name open --max-parallel 1 --detach", file);
  await user.untilLogged("open-1", /begun/);
  for (const name of ["ended", "open"]) await recording.ask(user, `show ${name}`);
}

async function deleteRun(recording: Recording, user: User): Promise<void> {
  await recording.ask(user, "run --to gone", user.task("gone", SAVING, FIELDS));
  await recording.ask(user, "delete gone");
}

/** Kills a withdrawal between its broadcast and its block, so that its record stays. */
async function interruptPayment(user: User, rpcUrl: string): Promise<void> {
  await rpc(rpcUrl, "evm_setIntervalMining", [0]);
  const { child, ended } = user.start("account", "withdraw", "0.25", "--yes");
  const isSent = async (): Promise<boolean> => {
    const [path] = globSync(join(user.stateDir, "runs/*/payments/*.json"));
    const { from, signed } = path === undefined ? ({} as StoredPayment) : readPayment(path);
    if (signed === undefined) return false;
    return Number(await rpc(rpcUrl, "eth_getTransactionCount", [from, "pending"])) > signed.nonce;
  };
  await until("the withdrawal's broadcast", isSent);
  child.kill("SIGKILL");
  await ended;
  await mineEverySecond(rpcUrl);
}

const readPayment = (path: string): StoredPayment => JSON.parse(readFileSync(path, "utf8"));

/** Stops the supervisors and the daemons, copies what they have stored, and starts the daemons again. */
async function copyState(recording: Recording, network: TestMarket, user: User): Promise<void> {
  const { providers } = network.record;
  await recording.ask(user, "logs active");
  if (recording.has("0.2.0")) await recording.ask(user, "volume list");
  await Promise.all(providers.map((provider) => killDaemon(network, provider, "SIGTERM")));
  await killSupervisors(user.stateDir, network.record.network);
  await recording.copy(user.stateDir, "state");
  await recording.copy(user.project, "project");
  for (const provider of providers) {
    for (const name of ["state", "keystore.json", "password"])
      await recording.copy(join(provider.nodeDir, name), "nodes", provider.name, name);
  }
  const config = configOf(network.provider(0));
  if (recording.has("0.2.0")) await recording.ask(user, "node earnings", ...config);
  if (recording.has("0.3.0"))
    await recording.ask(user, "node backup", recording.pathOf("nodeBackup"), ...config);
  const { command } = recording.version;
  await Promise.all(providers.map((provider) => startDaemon(network.state, provider, { command })));
}

/** Ends all runs, so that nobody who reads the chain has a reason to call a provider. */
async function endRuns(recording: Recording, network: TestMarket, user: User): Promise<void> {
  const consumer = readKeyFile(user.read("spending.key")).account.address;
  await recording.ask(user, "stop active");
  if (recording.has("0.3.0")) await recording.ask(user, "stop managed");
  if (recording.has("0.6.0")) await recording.ask(user, "stop duo");
  if (recording.has("0.7.0")) await recording.ask(user, "stop open");
  await until(
    "the end of all runs",
    async () => {
      const runs = await network.session.market.runs(consumer);
      return runs.every(({ leases }) => leases.every(isOver));
    },
    { intervalMs: 1_000 },
  );
  await recording.ask(user, "list");
  if (recording.has("0.3.0")) await recording.ask(user, "allowance list --all");
  if (recording.has("0.4.0")) await recording.ask(user, "verify done");
  if (recording.has("0.5.0"))
    for (const line of ["trust show", "endorsement list"]) await recording.ask(user, line);
  if (recording.has("0.6.0")) await recording.ask(user, "approve --list");
  await recording.ask(user, "account show");
  const dump = (await rpc(network.record.network.rpcUrls[0] ?? "", "anvil_dumpState", [])) as Hex;
  writeFileSync(recording.pathOf("chain"), gunzipSync(hexToBytes(dump)));
}

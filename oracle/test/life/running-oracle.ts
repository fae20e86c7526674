import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { inspect } from "node:util";
import { DekuperError } from "@dekuper/protocol";
import { encryptKeystore, Secret, writeKeystore } from "@dekuper/protocol/node";
import { type Address, parseEther } from "viem";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { freePort } from "../../../devnet/market/src/ports.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import type { ClusterDriver } from "../../src/cluster/driver.ts";
import { type OracleConfig, type OracleConfigInput, oracleConfigSchema } from "../../src/config/schema.ts";
import { type NodeRuns, type OracleHandle, runOracle, saveWithoutChain } from "../../src/oracle.ts";
import { RpcServer } from "../chain/rpc-server.ts";
import { storeProgram } from "../stores.ts";
import { growingPauses } from "../until.ts";
import { chain } from "./chain.ts";
import { MemoryCluster } from "./memory-cluster.ts";

const PASSWORD = "test";
const CHEAP_SCRYPT = { n: 2, r: 8, p: 1 };
/** Longest time that a test waits for one thing, in seconds. */
const PATIENCE = 400;

/** What the daemons of this file said, for the message of a test that fails. Repeated lines are left out. */
export const said: string[] = [];
const say = (fields: object, event: string) => {
  const line = `${event} ${inspect(fields, { breakLength: Number.POSITIVE_INFINITY })}`;
  if (said.at(-1) !== line) said.push(line);
};
const log = { debug: say, info: say, warn: say, error: say };

/** For each node, aborts when its latest daemon is killed. */
const kills = new Map<Address, AbortSignal>();

/** A killed daemon shares this process, and answers until it has stopped. This drops those answers, which a real one cannot send. */
export async function unlessKilled<T>(node: Address, ask: () => Promise<T>): Promise<T> {
  const killed = kills.get(node);
  killed?.throwIfAborted();
  const answer = await ask();
  killed?.throwIfAborted();
  return answer;
}

export interface OracleChange {
  readonly rpcs?: number;
  /** Steps of the journal after which the daemon is killed, once each. `revive` starts it again. */
  readonly killAt?: readonly string[];
  /** GPUs of the cluster's one machine. */
  readonly gpus?: number;
  /** Called while the daemon starts, before it opens its ports. `kill` cancels that start. */
  readonly whileStarting?: (kill: () => void) => void;
  readonly config?: Partial<OracleConfigInput>;
}

/** A daemon from its start until it is killed. */
interface Life {
  readonly oracle: OracleHandle;
  readonly config: OracleConfig;
  readonly runs: NodeRuns;
  readonly rpc: RpcServer;
  readonly rpcs: readonly RpcServer[];
  readonly kill: () => void;
  readonly killed: AbortSignal;
}

/** A whole daemon on a real chain, with a cluster in memory, and RPCs in between that the test may spoil. */
export async function startOracle(t: Pick<TestContext, "after">, change: OracleChange = {}) {
  const dir = scratchFolder();
  const running: OracleHandle[] = [];
  let isTestOver = false;
  let revival: Promise<void> | undefined;
  t.after(async () => {
    isTestOver = true;
    await revival?.catch(() => undefined);
    await Promise.allSettled(running.map((oracle) => oracle.stop()));
  });
  const operator = generatePrivateKey();
  const node = privateKeyToAccount(operator).address;
  await chain.control.setBalance({ address: node, value: parseEther("1") });
  const keystore = join(dir, "key.json");
  await writeKeystore(
    keystore,
    await encryptKeystore(new Secret(operator), new Secret(PASSWORD), CHEAP_SCRYPT),
  );

  const program = await storeProgram();
  const cluster = new MemoryCluster(Object.values(chain.network.images));
  cluster.gpus = change.gpus ?? 0;
  const listen = [`/ip4/127.0.0.1/tcp/${await freePort()}`];
  const settings = { ...change.config };
  let life = 0;
  const killAt = new Set(change.killAt);

  const start = async (): Promise<Life> => {
    const stateDir = join(dir, `state-${life}`);
    const rpcs = await Promise.all(
      Array.from({ length: change.rpcs ?? 1 }, () => RpcServer.start(t, {}, chain.rpcUrl)),
    );
    const [rpc] = rpcs;
    assert.ok(rpc);
    const killed = new AbortController();
    kills.set(node, killed.signal);
    /** What kill -9 leaves: the folder as it is at this moment, and a process that reaches nothing any more. */
    const kill = () => {
      life++;
      copyState(stateDir, join(dir, `state-${life}`));
      for (const one of rpcs) one.mood = "down";
      killed.abort();
    };
    const reload = () =>
      oracleConfigSchema.parse({
        network: chain.network,
        rpcUrls: rpcs.map(({ url }) => url),
        stateDir,
        keystore,
        password: PASSWORD,
        owner: chain.deployer.address,
        provider: "Test",
        rates: { vCpuHour: "3.60" },
        agentImage: `localhost/helper@sha256:${"aa".repeat(32)}`,
        listen,
        httpPort: 0,
        partsPort: 0,
        links: { host: "127.0.0.1", port: 0, program },
        diskOvercommit: 1_000,
        diskReserve: "1Gi",
        pollInterval: 200,
        snapshotInterval: 3,
        gas: { replaceAfter: 2 },
        ...settings,
      } satisfies OracleConfigInput);
    cluster.onLeaderLock = () => change.whileStarting?.(kill);
    let runs: NodeRuns | undefined;
    const oracle = await runOracle({
      config: reload(),
      reload,
      driver: severable(cluster, () => killed.signal.aborted),
      signal: killed.signal,
      log,
      onRuns: (given) => (runs = given),
      onStep: (step) => {
        if (!killed.signal.aborted && killAt.delete(step)) kill();
        if (killed.signal.aborted) throw new Error("The daemon was killed.");
      },
    }).catch((error: unknown) => {
      if (!killed.signal.aborted) throw error;
    });
    if (oracle === undefined) return start(); // it took a step, and was killed, while it started
    running.push(oracle);
    return { oracle, config: reload(), runs: runs ?? assert.fail(), rpc, rpcs, kill, killed: killed.signal };
  };

  const daemon = {
    node,
    /** The operator's private key. */
    operator,
    cluster,
    /** What its configuration has beside the usual. The daemon follows changes. */
    settings,
    stateDir: () => join(dir, `state-${life}`),
    ...(await start()),
    /** Starts the daemon again, from what the killed one had on disk. */
    revive: async (): Promise<void> => {
      await daemon.oracle.stop().catch(() => undefined);
      Object.assign(daemon, await start());
    },
    /** Kills the daemon, and lets its runs save as if the next one had found no chain. */
    saveWithoutChain: async (): Promise<void> => {
      if (!daemon.killed.aborted) daemon.kill();
      await daemon.oracle.stop().catch(() => undefined);
      await saveWithoutChain({
        config: { ...daemon.config, stateDir: daemon.stateDir() },
        driver: cluster,
        log,
      });
    },
    /** Starts the daemon again after each kill, until it has been killed at all steps of `killAt`. */
    outliveKills: async (): Promise<void> => {
      while (killAt.size > 0 || daemon.killed.aborted) {
        await until(`it is killed at one of ${[...killAt]}`, () => daemon.killed.aborted || isTestOver);
        if (isTestOver) return;
        revival = daemon.revive();
        await revival;
      }
    },
  };
  return daemon;
}

export type RunningOracle = Awaited<ReturnType<typeof startOracle>>;

/** The store's process goes on meanwhile, and may delete a file under the copy. */
function copyState(from: string, to: string): void {
  for (;;) {
    try {
      cpSync(from, to, { recursive: true });
      return;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    }
  }
}

/** A driver that reaches its cluster only while the daemon lives. */
function severable(cluster: ClusterDriver, isDead: () => boolean): ClusterDriver {
  return new Proxy(cluster, {
    get: (target, name) => {
      const value = Reflect.get(target, name) as unknown;
      if (typeof value !== "function") return value;
      return (...args: unknown[]) => {
        if (isDead() && name !== "stop" && name !== "onHint")
          throw new DekuperError("CLUSTER_UNREACHABLE", "The daemon was killed.");
        return value.apply(target, args) as unknown;
      };
    },
  });
}

/** Waits until it is so. Otherwise fails with what was awaited, and with what the daemons said last. */
export async function until(what: string, isSo: () => boolean | Promise<boolean>): Promise<void> {
  const pause = growingPauses(100);
  for (const end = Date.now() + PATIENCE * 1000; !(await isSo()); await pause())
    assert.ok(Date.now() < end, `it has not come to this: ${what}\n${said.slice(-40).join("\n")}`);
}

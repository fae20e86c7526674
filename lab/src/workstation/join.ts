/**
 * `dekuper node join`. Every step can be repeated, so the same command continues an interrupted join and upgrades a finished
 * one. The invitation is redeemed only once the cluster runs, and the keys are on disk before that.
 */
import { chmodSync, existsSync, mkdirSync } from "node:fs";
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { clusterLayout, patienceWith, stopCluster } from "@dekuper/kubernetes";
import { loadConfig, type NodeStatus, statusUrlOf } from "@dekuper/node";
import { DekuperError } from "@dekuper/protocol";
import { acquireLock } from "@dekuper/protocol/host";
import { tryCluster } from "@dekuper/provision/trial";
import {
  askText,
  type CommandContext,
  type Handler,
  redeemInvitation,
  tryFetchJson,
  writePrivateFile,
} from "../../../cli/src/plugin-api.ts";
import { writeRegistryHosts } from "../../../packages/kubernetes/src/images/pull.ts";
import { installSystemPackages } from "../../../packages/machine/apt.mjs";
import { kubernetesBlockers } from "../../../packages/machine/check.mjs";
import { installPrograms, openCluster, registryOf } from "./cluster.ts";
import { writeConfig } from "./config.ts";
import { ensureKeys } from "./keys.ts";
import { refuseBlockers, requireRoot } from "./machine.ts";
import {
  type JoinOptions,
  type JoinPlan,
  PACKAGE_LIST,
  planJoin,
  printPlan,
  refuseActiveRuns,
} from "./plan.ts";
import { writeRecord } from "./record.ts";
import { installLauncher, rootPath, serviceOf, setupLockOf, stopService, unitOf } from "./unit.ts";

const POLL_MS = 500;
/** How long the daemon may report the same reason for not selling, while its cluster is idle. */
const STALLED_MS = 10 * 60_000;
/** How long to wait for a kernel on the cards. Those that their owner is using are tested later. */
const GPU_TEST_MS = 3 * 60_000;
const FINAL_PROBLEMS: readonly string[] = ["test-failed", "retired", "another-daemon", "disk-full"];

export const join: Handler<JoinOptions> = async (context, [text = ""], options) => {
  requireRoot("join");
  // Check and build with the programs that the unit will find, so that a boot needs no build and no Internet.
  process.env.PATH = rootPath(process.env);
  const plan = await planJoin(context, text, options);
  const { files, record, sells } = plan;
  printPlan(context, plan);
  await context.confirm("Set up this machine as shown?");
  Object.assign(process.env, record.env);
  // Other accounts may see that there is a node, but nothing of it. Pods must be able to read their images.
  process.umask(0o022);
  mkdirSync(files.folder, { recursive: true });
  chmodSync(files.folder, 0o711);
  mkdirSync(files.service, { recursive: true, mode: 0o700 });
  const lock = await acquireLock(setupLockOf(files));
  await setUp(context, plan).finally(() => lock.release());
  const { node, drain, reachability, gpuWarnings } = await untilSelling(context, plan);
  const { provider: name, owner } = loadConfig(files.config, record.env);
  const address = reachability.announce[0]?.split("/")[2];
  // Without a card, the daemon warns that a GPU price has no use. The plan has said why.
  if (record.expects.gpus || record.kubeconfig !== undefined)
    for (const { words, hint } of gpuWarnings) context.out.warn(`${words}. ${hint}`);
  return {
    json: {
      node,
      name,
      owner,
      address: address ?? null,
      sells,
      folder: files.folder,
      unit: serviceOf(context.env).file,
    },
    print: (out) => {
      const state = drain ? "is still drained" : `takes orders${address ? ` at ${address}` : ""}`;
      out.paragraph(`${out.bold(name)} has passed its self-test, and ${state}.`);
      if (drain) out.next("sudo dekuper node resume");
      else out.nextAfter("whenever you need the machine yourself:", "sudo dekuper node drain --by now");
    },
  };
};

async function setUp(context: CommandContext, plan: JoinPlan): Promise<void> {
  const { env, out, progress, signal } = context;
  const { files, record, invitation } = plan;
  const step = (title: string) => {
    signal.throwIfAborted();
    progress.step(title);
    return { signal, onProgress: (line: string) => progress.step(title, line, { mayBeLong: true }) };
  };
  const stopEmbedded = async () => existsSync(files.cluster) && stopCluster(files.cluster);
  writeRecord(files, record);
  writePrivateFile(files.network, plan.networkText);
  mkdirSync(files.state, { recursive: true, mode: 0o700 });
  installLauncher(env);
  const keys = await ensureKeys(files);
  if (plan.packages.length > 0) await installPackages();
  if (record.kubeconfig !== undefined) await askForRegistry(context, plan);
  await installPrograms(plan, step("installing the programs"));
  await refuseActiveRuns(files, plan.config);
  await stopService(env);
  await stopEmbedded();
  try {
    let warning: string | undefined;
    const programs = await openCluster(
      plan,
      step(record.kubeconfig ? "using your cluster" : "starting Kubernetes with the lab's images"),
    );
    if (record.kubeconfig === undefined) {
      step("running a first pod");
      const { runTrialPod } = await import("@dekuper/node");
      ({ warning } = await tryCluster(runTrialPod, files.cluster, programs.agentImage, signal));
    }
    let name = record.flags?.name;
    if (invitation !== undefined) {
      step("redeeming the invitation");
      ({ name } = await redeemInvitation(
        invitation,
        { ...keys, name: name ?? hostname().replace(/\..*/, "") },
        signal,
      ));
    }
    writeConfig(files, record, { name, owner: keys.owner }, programs);
    writeRecord(files, { ...record, invitation: undefined, flags: undefined });
    const { warnings } = await serviceOf(env).install(unitOf(env, record.kubeconfig !== undefined));
    progress.done();
    for (const line of [...warnings, ...(warning ? [warning] : [])]) out.warn(line);
  } catch (error) {
    await stopEmbedded();
    throw error;
  }
}

async function installPackages(): Promise<void> {
  await installSystemPackages(PACKAGE_LIST).catch((cause: Error) => {
    throw new DekuperError(
      "COMPONENT_FAILED",
      `apt did not install what Kubernetes needs: ${cause.message}`,
      {
        cause,
        hint: "Your invitation is still good. Try again, or add --kubeconfig FILE for a cluster of your own.",
      },
    );
  });
  refuseBlockers(kubernetesBlockers());
}

/** The owner's containerd is not ours to configure. */
async function askForRegistry(context: CommandContext, { files, network }: JoinPlan): Promise<void> {
  const folder = writeRegistryHosts(files.registryHosts, registryOf(network));
  context.out.tell(
    `Your cluster must pull the lab's images. On each of its machines, copy ${folder} into /etc/containerd/certs.d, or for k3s into /var/lib/rancher/k3s/agent/etc/containerd/certs.d.`,
  );
  context.out.tell(
    `containerd reads that folder only if its config.toml has config_path = "/etc/containerd/certs.d", under [plugins."io.containerd.grpc.v1.cri".registry] in version 1, or [plugins."io.containerd.cri.v1.images".registry] in version 2. Restart containerd after adding it. k3s sets it by itself.`,
  );
  if (context.isAttended) await askText(context.out, "Press Enter when it is there.", context.signal);
}

/** Every node lacks its endorsement for a moment after it has registered. */
export function describeSelfTest(
  problem: { readonly reason: string; readonly words: string } | undefined,
  warnings: NodeStatus["gpuWarnings"] | undefined,
): string | undefined {
  return problem?.reason === "not-endorsed"
    ? "waiting for the lab to admit the node"
    : (problem ?? warnings?.[0])?.words;
}

/** Waits until the daemon has tested its cluster, registered, and been endorsed. */
async function untilSelling(
  { env, progress, signal }: CommandContext,
  { config, files, record }: JoinPlan,
): Promise<NodeStatus> {
  const service = serviceOf(env);
  const again = "Then run `sudo dekuper node join` again.";
  const patience = patienceWith(clusterLayout(files.cluster), STALLED_MS);
  let last = { reason: "", since: performance.now() };
  for (; ; await sleep(POLL_MS, undefined, { signal })) {
    const status = (await tryFetchJson(statusUrlOf(config))) as NodeStatus | undefined;
    const problems = status?.problems.filter(({ reason }) => reason !== "draining") ?? [];
    const problem = problems.find(({ reason }) => FINAL_PROBLEMS.includes(reason)) ?? problems[0];
    progress.step(
      "running the self-test",
      describeSelfTest(problem, record.expects.gpus ? status?.gpuWarnings : []),
      { mayBeLong: true },
    );
    const reason = problem?.reason ?? (status === undefined ? last.reason : "none");
    if (reason !== last.reason) {
      last = { reason, since: performance.now() };
      patience.renew();
    }
    const waitedMs = performance.now() - last.since;
    if (status !== undefined && problem === undefined) {
      const awaitsGpus = record.expects.gpus && status.gpus.free + status.gpus.sold === 0;
      if (awaitsGpus && waitedMs < GPU_TEST_MS) continue;
      progress.done();
      return status;
    }
    const isStalled = patience.isOver();
    if (problem !== undefined && (isStalled || FINAL_PROBLEMS.includes(problem.reason)))
      throw new DekuperError(
        "COMPONENT_FAILED",
        `The node is installed, but takes no orders: ${problem.words}.`,
        {
          hint: `${problem.hint} ${again}`,
        },
      );
    if (status === undefined && (isStalled || !(await service.isRunning())))
      throw new DekuperError(
        "COMPONENT_FAILED",
        `The node's service did not start:\n${await service.lastLines()}`,
        {
          hint: `Correct what \`sudo ${service.logHint}\` shows. ${again}`,
        },
      );
  }
}

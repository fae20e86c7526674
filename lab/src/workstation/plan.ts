/** Works out what a join would do, and finds every reason against it that shows without changing the machine. */
import { existsSync, readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { clusterLayout, defaultCacheDir, describeGpus } from "@dekuper/kubernetes";
import { nodeAddressOf, type OracleConfig, readHoldings, requireDrained } from "@dekuper/node";
import { DekuperError, type Network, networkSchema, refreshLab } from "@dekuper/protocol";
import { lockHolder } from "@dekuper/protocol/host";
import {
  type CommandContext,
  checkInvitation,
  describeRates,
  encodeInvitation,
  fetchLabNetwork,
  formatMiB,
  formatResources,
  type Invitation,
  measureCluster,
  plural,
  printFields,
  readInvitation,
  WORKSTATION_UNIT,
  type WorkstationFiles,
  workstationFiles,
} from "../../../cli/src/plugin-api.ts";
import { missingSystemPackages } from "../../../packages/machine/apt.mjs";
import { kubernetesBlockers } from "../../../packages/machine/check.mjs";
import { firewallWarning } from "../service/firewall.ts";
import { findHardware, registryOf, type Workstation } from "./cluster.ts";
import { previewConfig } from "./config.ts";
import { refreshIfReachable, textOf } from "./follow-lab.ts";
import {
  checkCapacity,
  checkFolder,
  checkPorts,
  checkWriters,
  diskOf,
  labPortsOf,
  refuseBlockers,
  reserveOf,
} from "./machine.ts";
import {
  notJoined,
  readRecord,
  type SettingFlags,
  serviceVariables,
  type WorkstationRecord,
} from "./record.ts";
import { commandWarning, launcherPath, serviceLockOf, serviceOf } from "./unit.ts";

const CLONE = resolve(import.meta.dirname, "../../..");
export const PACKAGE_LIST = fileURLToPath(
  new URL("../../../packages/kubernetes/debian-packages.txt", import.meta.url),
);

export interface JoinOptions extends SettingFlags {
  readonly kubeconfig?: string;
}

export interface JoinPlan extends Workstation {
  /** Missing once it has been redeemed. */
  readonly invitation: Invitation | undefined;
  readonly networkText: string;
  readonly config: OracleConfig;
  readonly sells: string;
  /** Those that apt must install. */
  readonly packages: readonly string[];
  readonly warnings: readonly string[];
}

/** `text` is the invitation, `-`, the address to which the lab has moved, or empty to go on with what an earlier join has recorded. */
export async function planJoin(
  context: CommandContext,
  text: string,
  options: JoinOptions,
): Promise<JoinPlan> {
  const files = workstationFiles(context.env);
  const earlier = readRecord(files);
  const movedTo = text.startsWith("https://") ? URL.parse(text)?.origin : undefined;
  const given = movedTo === undefined ? text || earlier?.invitation : undefined;
  if (given === undefined && !(earlier && existsSync(files.network))) throw notJoined();
  const invitation =
    given === undefined
      ? undefined
      : await readInvitation(given, "node", context.out.streams.stdin, context.signal);
  context.progress.step("checking this machine and the invitation");
  const env = { ...earlier?.env, ...context.env };
  const kubeconfig = options.kubeconfig === undefined ? earlier?.kubeconfig : resolve(options.kubeconfig);
  const packages = kubeconfig === undefined ? checkEmbedded(files) : [];
  const disk = diskOf(files.folder);
  if (earlier === undefined) {
    checkFolder(files);
    checkCapacity(files.folder, totalmem(), disk);
  }
  const warnings: string[] = [];
  const hardware =
    kubeconfig === undefined ? await findHardware(env, (line) => warnings.push(line)) : undefined;
  const { name, address, gpuRate, cpuRate } = { ...earlier?.flags, ...options };
  const record: WorkstationRecord = {
    version: 1,
    reserve: reserveOf(totalmem(), disk),
    ...earlier,
    invitation: invitation && encodeInvitation(invitation),
    flags: { name, address, gpuRate, cpuRate },
    kubeconfig,
    expects: { gpus: hardware?.gpus !== undefined, internet: hardware?.internet ?? false },
    env: serviceVariables(env),
  };
  const config = previewConfig(files, record);
  await refuseActiveRuns(files, config);
  if (!lockHolder(serviceLockOf(files))) await checkPorts([...labPortsOf(config), config.httpPort]);
  warnings.push(...(await findRisks(files, config, kubeconfig, env)));
  const { network, networkText } = await findLab(files, invitation, movedTo, context.signal);
  const sells =
    kubeconfig === undefined
      ? hardware?.gpus
        ? describeGpus(hardware.gpus)
        : "CPUs only"
      : await describeCluster(context, kubeconfig, network);
  return { files, record, network, networkText, invitation, config, sells, packages, warnings };
}

/** A repeated join restarts the cluster, which ends its pods. */
export async function refuseActiveRuns(files: WorkstationFiles, config: OracleConfig): Promise<void> {
  await requireDrained(config);
  const count = lockHolder(serviceLockOf(files)) ? readHoldings(config.stateDir).runs.length : 0;
  if (count === 0) return;
  throw new DekuperError(
    "WRONG_STATE",
    `Joining again would interrupt ${plural(count, "run")} on this node.`,
    {
      hint: "Run `sudo dekuper node drain`, and wait until `sudo dekuper node status` shows none. Controllers stay until you add --by and --controllers.",
    },
  );
}

/** Returns the packages that are missing. The full probe needs them. */
function checkEmbedded(files: WorkstationFiles): string[] {
  clusterLayout(files.cluster); // throws if the path is too long
  const packages = missingSystemPackages(PACKAGE_LIST);
  refuseBlockers(kubernetesBlockers({ isBeforeApt: packages.length > 0 }));
  return packages;
}

async function findRisks(
  files: WorkstationFiles,
  config: OracleConfig,
  kubeconfig: string | undefined,
  env: NodeJS.ProcessEnv,
): Promise<string[]> {
  // A kubeconfig can name a program to run.
  const trusted = [
    CLONE,
    process.execPath,
    defaultCacheDir(),
    files.folder,
    ...(kubeconfig ? [kubeconfig] : []),
  ];
  const yours = checkWriters(trusted, env);
  const firewall = await firewallWarning(labPortsOf(config));
  return [
    yours.length > 0 &&
      `Root will rely on ${yours.join(" and ")} at each boot, so any program of your account could become root. Prefer a place that only root can change, such as /opt/dekuper.`,
    firewall,
    commandWarning(env),
  ].filter((warning) => typeof warning === "string");
}

async function findLab(
  files: WorkstationFiles,
  invitation: Invitation | undefined,
  movedTo: string | undefined,
  signal: AbortSignal,
): Promise<Pick<JoinPlan, "network" | "networkText">> {
  const readOwn = () => {
    const networkText = readFileSync(files.network, "utf8");
    return { network: networkSchema.parse(JSON.parse(networkText)), networkText };
  };
  if (invitation === undefined) {
    const own = readOwn();
    const { lab, deployment } = own.network;
    const newest = await (lab && movedTo
      ? refreshLab({ lab, deployment }, { origin: movedTo, signal })
      : refreshIfReachable(own.network, signal));
    return newest === undefined ? own : { network: newest.network, networkText: textOf(newest.content) };
  }
  const { network, content } = await fetchLabNetwork(invitation, signal);
  const own = existsSync(files.config) ? readOwn().network : network;
  if (
    own.deployment.chainId !== network.deployment.chainId ||
    own.deployment.nodeRegistry !== network.deployment.nodeRegistry
  )
    throw new DekuperError("WRONG_STATE", `This machine is a node of the lab at ${registryOf(own).url}.`, {
      hint: "Run `sudo dekuper node leave` first.",
    });
  await checkInvitation(invitation, existsSync(files.keystore) ? nodeAddressOf(files) : undefined, signal);
  return { network, networkText: textOf(content) };
}

async function describeCluster(
  context: CommandContext,
  kubeconfig: string,
  { images }: Network,
): Promise<string> {
  const { machines } = await measureCluster(context, { kubeconfig, agentImage: images.agent ?? "" });
  if (machines.length > 0) return machines.map((machine) => formatResources(machine)).join("; ");
  throw new DekuperError("WRONG_STATE", `The cluster of ${kubeconfig} has no machine for sale.`, {
    hint: "`kubectl get nodes` shows whether one is ready.",
  });
}

export function printPlan({ out, env, progress }: CommandContext, plan: JoinPlan): void {
  const { files, record, config, packages } = plan;
  const { url } = registryOf(plan.network);
  const isEmbedded = record.kubeconfig === undefined;
  const size = (bytes: number): string => formatMiB(bytes / 2 ** 20);
  progress.done();
  if (!out.json) {
    printFields(out, [
      ["lab", `${url}, whose members will run their code here, in pods`],
      ["sells", plan.sells],
      ["asks", describeRates(config.rates)],
      [
        "you keep",
        isEmbedded
          ? `${size(record.reserve.memoryBytes)} of memory, and ${size(record.reserve.diskBytes)} of free disk`
          : undefined,
      ],
      ["cluster", record.kubeconfig ?? "Kubernetes, with its own containerd, cgroups and network link"],
      ["installs", `its programs into ${defaultCacheDir()}`],
      ["", isEmbedded ? "Kubernetes from source, unless it is there already" : undefined],
      ["", packages.length > 0 ? `with apt: ${packages.join(" ")}` : undefined],
      ["writes", files.folder],
      ["", serviceOf(env).file],
      ["", launcherPath(env)],
      ["service", `${WORKSTATION_UNIT} runs ${CLONE} as root, from each boot`],
      ["listens", `on TCP ports ${labPortsOf(config).join(", ")}`],
    ]);
    out.line();
  }
  for (const warning of plan.warnings) out.warn(warning);
}

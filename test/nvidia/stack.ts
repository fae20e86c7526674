/** Runs NVIDIA's device plugin and kube-router, the network policy engine of k3s, on an embedded cluster. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { lockHolder } from "@dekuper/protocol/host";
import { coreOf } from "../../devnet/market/src/core-api.ts";
import { type ClusterLayout, clusterLayout } from "../../packages/kubernetes/src/layout.ts";
import { endingWithUs } from "../../packages/kubernetes/src/machine/command.ts";
import { inNamespace } from "../../packages/kubernetes/src/network/network.ts";
import { WAN_LINK } from "../../packages/kubernetes/src/network/ruleset.ts";
import { ensureGoPrograms } from "../gpu/driver/programs.ts";
import { Program } from "../kit/program.ts";
import { until } from "../kit/until.ts";

export const ensureStack = (): Promise<[string, string]> =>
  Promise.all([
    ensureGoPrograms(join(import.meta.dirname, "device-plugin")),
    ensureGoPrograms(join(import.meta.dirname, "kube-router")),
  ]);

export class Stack implements AsyncDisposable {
  readonly #layout: ClusterLayout;
  #plugin: Program | undefined;
  #router: Program | undefined;

  constructor(clusterDir: string) {
    this.#layout = clusterLayout(clusterDir);
  }

  /** Replaces the cluster's own packet filter, after cutting the cluster off from the Internet. New pods then start open. */
  async startKubeRouter(): Promise<void> {
    const { netnsPath, kubeconfig, stateDir } = this.#layout;
    await inNamespace(netnsPath, ["ip", "link", "set", WAN_LINK, "down"]);
    // Only the supervisor sees this mount. It would otherwise restore its filter for each new pod.
    const ignoreRules = join(stateDir, "ignore-rules");
    writeFileSync(ignoreRules, "#!/bin/sh\ncat >/dev/null\n", { mode: 0o755 });
    await this.#inCluster("mount", "--bind", ignoreRules, "/usr/sbin/nft").output();
    await inNamespace(netnsPath, ["nft", "delete", "table", "inet", "dekuper"]);
    this.#router = this.#inCluster(
      join((await ensureStack())[1], "kube-router"),
      ...["--run-firewall", "--run-router=false", "--run-service-proxy=false", "--health-port=0"],
      `--kubeconfig=${kubeconfig}`,
      `--hostname-override=${(await this.#machine()).metadata?.name}`,
    );
    await this.#router.until(/Starting network policy controller full sync/);
  }

  /** Suspends kube-router until the result is disposed. */
  delayPolicies(): Disposable {
    this.#router?.child.kill("SIGSTOP");
    return { [Symbol.dispose]: () => void this.#router?.child.kill("SIGCONT") };
  }

  /** Starts the device plugin, or replaces it, and waits until the kubelet offers this many GPUs. */
  async startDevicePlugin(gpus: number, config: object = {}): Promise<void> {
    await this.#plugin?.[Symbol.asyncDispose]();
    await this.#untilOffered(0);
    const file = join(this.#layout.stateDir, "device-plugin.yaml");
    writeFileSync(file, JSON.stringify({ version: "v1", ...config }));
    this.#plugin = this.#inCluster(
      join((await ensureStack())[0], "nvidia-device-plugin"),
      ...[`--config-file=${file}`, "--driver-root-ctr-path=/"],
    );
    await this.#plugin.until(/Registered device plugin/);
    await this.#untilOffered(gpus);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const program of [this.#plugin, this.#router]) await program?.[Symbol.asyncDispose]();
  }

  async #machine() {
    return (await coreOf(this.#layout.kubeconfig).listNode()).items[0] ?? assert.fail();
  }

  async #untilOffered(gpus: number): Promise<void> {
    const offered = async () => Number((await this.#machine()).status?.allocatable?.["nvidia.com/gpu"] ?? 0);
    await until(`${gpus} GPUs on the machine`, async () => (await offered()) === gpus);
  }

  /** Starts a program with the cluster's network and mounts. */
  #inCluster(...command: string[]): Program {
    const { supervisorLock, netnsPath } = this.#layout;
    const { pid } = lockHolder(supervisorLock) ?? assert.fail("The cluster has no supervisor.");
    const namespaces = [`--mount=/proc/${pid}/ns/mnt`, `--net=${netnsPath}`];
    return new Program("nsenter", [...namespaces, ...endingWithUs(command, "KILL")]);
  }
}

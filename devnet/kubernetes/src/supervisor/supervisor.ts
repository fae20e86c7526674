import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { ApiClient } from "../control-plane/api-client.ts";
import { applyClusterObjects } from "../control-plane/cluster-objects.ts";
import { apiServerUrl, type Component, planComponents, STOP_ORDER } from "../control-plane/components.ts";
import { writeConfiguration } from "../control-plane/configuration.ts";
import { advertiseGpus, isReady, type NodeObject, nodePath, showsGpus } from "../control-plane/node.ts";
import { createPki, type Identity, renderKubeconfig } from "../control-plane/pki.ts";
import { KubernetesError } from "../errors.ts";
import {
  adoptImageStore,
  answersAt,
  importImage,
  recordedImages,
  recordImages,
} from "../images/image-store.ts";
import type { ClusterLayout } from "../layout.ts";
import { enterSystemCgroup } from "../machine/cgroups.ts";
import { applyRuleset } from "../network/network.ts";
import { followPods } from "../network/pod-policy.ts";
import { renderRuleset } from "../network/ruleset.ts";
import {
  type ClusterPhase,
  type ClusterSettings,
  type SupervisorStatus,
  writeJson,
  writeWhole,
} from "../settings.ts";
import { prepareMounts } from "./mounts.ts";
import { SupervisedProcess } from "./supervised-process.ts";

/** How long one step of a start may take. Slow machines need minutes for all steps together. */
const STEP_DEADLINE_MS = 120_000;
const HOPELESS_RESTARTS = 5;
const POLL_MS = 40;
/** Interval between checks of the node after the start, in milliseconds. */
const NODE_CHECK_MS = 3000;
/** Time for components to end by themselves. It is short, because they keep no important data in memory. */
const STOP_GRACE_MS = 2000;

const NODE_IDENTITIES: Identity[] = ["controller-manager", "scheduler", "kubelet", "dns"];

/** Writes a line into the supervisor's log. */
export function log(event: string, fields: Record<string, unknown> = {}): void {
  console.log(JSON.stringify({ time: new Date().toISOString(), event, ...fields }));
}

/** Runs one cluster: starts its parts in order, keeps them running, and stops them in order. */
export class Supervisor {
  readonly #layout: ClusterLayout;
  readonly #settings: ClusterSettings;
  readonly #processes = new Map<string, SupervisedProcess>();
  readonly #stopping = new AbortController();
  /** When the start last made progress. */
  #movedAt = performance.now();
  #status: SupervisorStatus = { phase: "starting", components: [] };
  #following: Promise<unknown> = Promise.resolve();

  constructor(layout: ClusterLayout, settings: ClusterSettings) {
    this.#layout = layout;
    this.#settings = settings;
  }

  /** Brings the cluster up; it is ready when this returns. */
  async start(): Promise<void> {
    const { pkiDir, logDir, etcdDir, podLogsDir } = this.#layout;
    this.#publish("starting");
    for (const folder of [logDir, podLogsDir]) mkdirSync(folder, { recursive: true });
    mkdirSync(etcdDir, { recursive: true, mode: 0o700 });
    enterSystemCgroup(this.#layout.cgroup);
    await Promise.all([
      prepareMounts(this.#layout),
      this.#adoptImages(),
      createPki(pkiDir, this.#settings.name, this.#settings.addresses),
    ]);
    mkdirSync(this.#layout.containerdTmpDir);
    this.#writeFiles();
    this.#mark("prepared");
    const components = planComponents(this.#layout, this.#settings);
    this.#startThose(components, "nothing");
    const api = new ApiClient(apiServerUrl(this.#settings), pkiDir);
    await this.#until("api", () => api.call("/livez", { timeoutMs: 1000 }));
    this.#startThose(components, "api");
    await this.#until("runtime", () => answersAt(this.#layout.containerdSocket));
    this.#startThose(components, "api-and-runtime");
    await Promise.all([this.#addMissingImages(), this.#applyObjects(api), this.#untilNodeReady(api)]);
    this.#following = Promise.all([this.#followPods(api), this.#followNode(api)]);
    this.#publish("ready");
  }

  /** Stops every part. Pods end with the cluster's cgroups. */
  async stop(): Promise<void> {
    if (this.#stopping.signal.aborted) return;
    this.#stopping.abort();
    this.#publish("stopping");
    for (const stage of STOP_ORDER) {
      await Promise.all(stage.map((name) => this.#processes.get(name)?.stop(STOP_GRACE_MS)));
    }
    await this.#following;
    this.#publish("stopped");
  }

  /** Records why the cluster did not come up. */
  fail(error: unknown): void {
    const code = error instanceof KubernetesError ? error.code : "CLUSTER_FAILED";
    const message = error instanceof Error ? error.message : String(error);
    const hint = error instanceof KubernetesError ? error.hint : undefined;
    this.#status.error = { code, message, ...(hint ? { hint } : {}) };
    this.#publish("failed");
  }

  #writeFiles(): void {
    const { configDir, kubeconfig, pkiDir } = this.#layout;
    writeConfiguration(this.#layout, this.#settings);
    const server = apiServerUrl(this.#settings);
    const render = (identity: Identity): string =>
      renderKubeconfig(pkiDir, this.#settings.name, identity, server);
    for (const identity of NODE_IDENTITIES)
      writeWhole(join(configDir, `${identity}.kubeconfig`), render(identity), 0o600);
    writeWhole(kubeconfig, render("admin"), 0o600);
  }

  async #adoptImages(): Promise<void> {
    // Keep containerd's root from an earlier run, because it also records that run's containers.
    if (existsSync(join(this.#layout.containerdDir, "io.containerd.metadata.v1.bolt"))) return;
    await adoptImageStore(this.#settings.imageStore, this.#layout.containerdDir);
  }

  /** Imports what the store or an earlier run lacks: a new agent, or another choice of images. */
  async #addMissingImages(): Promise<void> {
    const { containerdDir, containerdSocket } = this.#layout;
    const { binDir, images } = this.#settings;
    const present = recordedImages(containerdDir);
    const missing = images.filter(({ reference }) => !present.has(reference));
    for (const image of missing) await importImage(binDir, containerdSocket, image);
    if (missing.length > 0) recordImages(containerdDir, images);
  }

  #startThose(components: Component[], needs: Component["needs"]): void {
    for (const component of components.filter((candidate) => candidate.needs === needs)) {
      const supervised = new SupervisedProcess(component, {
        netnsPath: this.#layout.netnsPath,
        logDir: this.#layout.logDir,
        onChange: () => this.#publish(this.#status.phase),
        onCrash: (name, exit, restartInMs) => log("component crashed", { name, exit, restartInMs }),
      });
      this.#processes.set(component.name, supervised);
      supervised.start();
    }
  }

  async #applyObjects(api: ApiClient): Promise<void> {
    await this.#until("objects", () => applyClusterObjects(api));
    // A pod is refused in a namespace without its service account; `default` is there from the start.
    await this.#until("account", () => api.call("/api/v1/namespaces/default/serviceaccounts/default"));
  }

  async #untilNodeReady(api: ApiClient): Promise<void> {
    const since = Date.now();
    await this.#until("node", async () => {
      const node = await this.#checkNode(api);
      return isReady(node, since) && showsGpus(node, this.#settings.gpus);
    });
  }

  /** Reads the node, and advertises its GPUs if it lacks them. */
  async #checkNode(api: ApiClient): Promise<NodeObject> {
    const { gpus, name } = this.#settings;
    const node = await api.call<NodeObject>(nodePath(name), { signal: this.#stopping.signal });
    if (gpus && !showsGpus(node, gpus))
      await advertiseGpus(api, name, gpus).catch((error) => this.#logError("gpus not advertised", error));
    return node;
  }

  #followPods(api: ApiClient): Promise<void> {
    return followPods({
      api,
      apply: (...wanted) =>
        applyRuleset(
          this.#layout.netnsPath,
          renderRuleset(this.#settings.addresses, ...wanted, this.#settings.internet),
        ),
      onError: (error) => this.#logError("pod policy", error),
      signal: this.#stopping.signal,
    });
  }

  /** A kubelet that starts again registers without GPUs. */
  async #followNode(api: ApiClient): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      await this.#checkNode(api).catch(() => undefined);
      await delay(NODE_CHECK_MS, undefined, { signal }).catch(() => undefined);
    }
  }

  /** Repeats a step of the start while it throws or returns false. */
  async #until(step: string, attempt: () => Promise<unknown>): Promise<void> {
    const { signal } = this.#stopping;
    while ((await attempt().catch(() => false)) === false) {
      if (signal.aborted)
        throw new KubernetesError("CLUSTER_FAILED", "the cluster was stopped while it started");
      this.#refuseCrashLoop();
      if (performance.now() - this.#movedAt > STEP_DEADLINE_MS) {
        throw new KubernetesError(
          "CLUSTER_FAILED",
          `the cluster did not come up: still waiting for "${step}"`,
          {
            hint: `read the logs in ${this.#layout.logDir}`,
          },
        );
      }
      await delay(POLL_MS);
    }
    this.#mark(step);
  }

  /** Gives up if a part crashes repeatedly while the cluster starts. */
  #refuseCrashLoop(): void {
    const looping = [...this.#processes.values()].find((one) => one.status().restarts >= HOPELESS_RESTARTS);
    if (!looping) return;
    throw new KubernetesError("CLUSTER_FAILED", `${looping.name} crashes repeatedly`, {
      hint: `read ${join(this.#layout.logDir, `${looping.name}.log`)}`,
    });
  }

  #mark(step: string): void {
    this.#movedAt = performance.now();
    log("step done", { step });
  }

  #logError(event: string, error: unknown): void {
    if (!this.#stopping.signal.aborted) log(event, { error: error instanceof Error ? error.message : error });
  }

  #publish(phase: ClusterPhase): void {
    this.#status.phase = phase;
    this.#status.components = [...this.#processes.values()].map((one) => one.status());
    writeJson(this.#layout.statusFile, this.#status);
  }
}

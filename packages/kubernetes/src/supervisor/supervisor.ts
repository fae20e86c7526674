import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { writeFileAtomically } from "../../../protocol/src/node/host/index.ts";
import { ApiClient } from "../control-plane/api-client.ts";
import { applyClusterObjects } from "../control-plane/cluster-objects.ts";
import { apiServerUrl, type Component, planComponents, STOP_ORDER } from "../control-plane/components.ts";
import { corefile } from "../control-plane/configuration.ts";
import { createPki, type Identity, renderKubeconfig } from "../control-plane/pki.ts";
import { applyGatePolicy, followGatedPods } from "../cuda-torch/controller.ts";
import { KubernetesError } from "../errors.ts";
import { answersAt } from "../images/image-store.ts";
import type { ClusterLayout } from "../layout.ts";
import { createCgroups, enterSystemCgroup, moveToRuntimeCgroup } from "../machine/cgroups.ts";
import { type Patience, pollMsSince } from "../machine/patience.ts";
import { enterScope } from "../machine/systemd.ts";
import { machinesOf } from "../machines.ts";
import { applyRuleset } from "../network/network.ts";
import { followPods } from "../network/pod-policy.ts";
import { renderRuleset } from "../network/ruleset.ts";
import { type ClusterPhase, type ClusterSettings, type SupervisorStatus, writeJson } from "../settings.ts";
import { patienceWith } from "../status.ts";
import { lastLineOf, rotateLogs } from "./logs.ts";
import { prepareMounts } from "./mounts.ts";
import { SupervisedProcess } from "./supervised-process.ts";
import { WorkerMachine } from "./worker-machine.ts";

/** How long the components may sit idle before the start's next step is done. */
const STEP_PATIENCE_MS = 120_000;
const HOPELESS_RESTARTS = 5;
/** Interval between checks of the node after the start, in milliseconds. */
const NODE_CHECK_MS = 3000;
/** Time for components to end by themselves. It is short, because they keep no important data in memory. */
const STOP_GRACE_MS = 2000;

const IDENTITIES: Identity[] = ["controller-manager", "scheduler", "dns"];

/** Writes a line into the supervisor's log. */
export function log(event: string, fields: Record<string, unknown> = {}): void {
  console.log(JSON.stringify({ time: new Date().toISOString(), event, ...fields }));
}

/** Runs one cluster: starts its parts in order, keeps them running, and stops them in order. */
export class Supervisor {
  readonly #layout: ClusterLayout;
  readonly #settings: ClusterSettings;
  readonly #machines: readonly WorkerMachine[];
  readonly #processes = new Map<string, SupervisedProcess>();
  readonly #stopping = new AbortController();
  readonly #patience: Patience;
  #status: SupervisorStatus = { phase: "starting", components: [] };
  #following: Promise<unknown> = Promise.resolve();

  constructor(layout: ClusterLayout, settings: ClusterSettings) {
    this.#layout = layout;
    this.#settings = settings;
    this.#patience = patienceWith(layout, STEP_PATIENCE_MS);
    this.#machines = machinesOf(layout, settings).map((planned) => new WorkerMachine(planned, settings));
  }

  /** Brings the cluster up; it is ready when this returns. */
  async start(): Promise<void> {
    const { pkiDir, logDir, etcdDir } = this.#layout;
    const machines = this.#machines;
    this.#publish("starting");
    mkdirSync(logDir, { recursive: true });
    mkdirSync(etcdDir, { recursive: true, mode: 0o700 });
    await this.#enterCgroups();
    await Promise.all([
      prepareMounts(this.#layout),
      ...machines.map((machine) => machine.adoptImages()),
      createPki(
        pkiDir,
        machines.map(({ planned }) => planned),
        this.#settings.addresses,
      ),
    ]);
    for (const machine of machines) machine.prepare();
    this.#writeFiles();
    this.#mark("prepared");
    const components = planComponents(this.#layout, this.#settings);
    this.#startThose(components, "nothing");
    const api = new ApiClient(apiServerUrl(this.#settings), pkiDir);
    await Promise.all([
      this.#until("api", () => api.call("/livez", { signal: this.#stopping.signal })).then(() =>
        this.#startThose(components, "api"),
      ),
      // Before the kubelets start: they would name a later image only after half a minute, and nodes decline it until then.
      ...machines.map(async (machine) => {
        await this.#until("runtime", () => answersAt(machine.planned.layout.containerdSocket));
        await machine.addMissingImages();
        this.#mark("images");
      }),
    ]);
    const since = Date.now();
    this.#startThose(components, "api-and-runtime");
    await Promise.all([
      this.#applyObjects(api),
      ...machines.map((machine) =>
        this.#until("node", () => machine.tend(api, since, this.#stopping.signal)),
      ),
    ]);
    this.#following = Promise.all([
      this.#followPods(api),
      this.#followMachines(api),
      this.#followGatedPods(api),
    ]);
    this.#publish("ready");
  }

  /** Stops every part. Pods end with the cluster's cgroups. */
  async stop(): Promise<void> {
    if (this.#stopping.signal.aborted) return;
    this.#stopping.abort();
    this.#publish("stopping");
    for (const stage of STOP_ORDER) {
      const isDue = ({ name }: SupervisedProcess) =>
        stage.some((program) => program === name.replace(/-\d+$/, ""));
      await Promise.all([...this.#processes.values()].filter(isDue).map((one) => one.stop(STOP_GRACE_MS)));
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

  async #enterCgroups(): Promise<void> {
    const { cgroup, scope } = this.#layout;
    const { name, usedBy } = this.#settings;
    if (scope !== undefined) await enterScope(scope, `Dekuper: the Kubernetes cluster ${name}`, usedBy);
    createCgroups(cgroup, this.#machines.length);
    enterSystemCgroup(cgroup);
  }

  #writeFiles(): void {
    const { configDir, kubeconfig, pkiDir } = this.#layout;
    writeFileSync(join(configDir, "Corefile"), corefile(this.#layout, this.#settings));
    const server = apiServerUrl(this.#settings);
    const render = (identity: Identity): string =>
      renderKubeconfig(pkiDir, this.#settings.name, identity, server);
    const kubelets = this.#machines.map(({ planned }): Identity => `kubelet${planned.suffix}`);
    for (const identity of [...IDENTITIES, ...kubelets])
      writeFileAtomically(join(configDir, `${identity}.kubeconfig`), render(identity), { flush: false });
    writeFileAtomically(kubeconfig, render("admin"), { flush: false });
  }

  #startThose(components: Component[], needs: Component["needs"]): void {
    for (const component of components.filter((candidate) => candidate.needs === needs)) {
      const supervised = new SupervisedProcess(component, {
        netnsPath: this.#layout.netnsPath,
        logDir: this.#layout.logDir,
        onSpawn: (pid) => {
          if (component.name.startsWith("containerd")) moveToRuntimeCgroup(this.#layout.cgroup, pid);
        },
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
    await this.#until("admission policy", () => applyGatePolicy(api, this.#settings));
  }

  #followGatedPods(api: ApiClient): Promise<void> {
    return followGatedPods({
      api,
      layout: this.#layout,
      settings: this.#settings,
      onError: (error) => this.#logError("CUDA torch", error),
      signal: this.#stopping.signal,
    });
  }

  #followPods(api: ApiClient): Promise<void> {
    return followPods({
      api,
      apply: (...wanted) =>
        applyRuleset(
          this.#layout.netnsPath,
          renderRuleset(
            this.#settings.addresses,
            ...wanted,
            this.#settings.internet,
            this.#settings.workstation !== undefined,
          ),
        ),
      onError: (error) => this.#logError("pod policy", error),
      signal: this.#stopping.signal,
    });
  }

  /** A kubelet that starts again has forgotten its devices. */
  async #followMachines(api: ApiClient): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      for (const machine of this.#machines) await machine.tend(api, 0, signal).catch(() => undefined);
      await rotateLogs(this.#layout.logDir).catch((error) => this.#logError("log rotation", error));
      await delay(NODE_CHECK_MS, undefined, { signal }).catch(() => undefined);
    }
  }

  /** Repeats a step of the start while it throws or returns false. */
  async #until(step: string, attempt: () => Promise<unknown>): Promise<void> {
    const { signal } = this.#stopping;
    for (;;) {
      let reason = "";
      const isDone = await attempt().catch((error: Error) => {
        reason = ` (${error.message})`;
        return false;
      });
      if (isDone !== false) break;
      if (signal.aborted)
        throw new KubernetesError("CLUSTER_FAILED", "the cluster was stopped while it started");
      this.#refuseCrashLoop();
      if (this.#patience.isOver()) {
        throw new KubernetesError(
          "CLUSTER_FAILED",
          `the cluster did not come up: still waiting for "${step}"${reason}`,
          {
            hint: `read the logs in ${this.#layout.logDir}`,
          },
        );
      }
      await delay(pollMsSince(0)); // since this process began
    }
    this.#mark(step);
  }

  /** Gives up if a part crashes repeatedly while the cluster starts. */
  #refuseCrashLoop(): void {
    const looping = [...this.#processes.values()].find((one) => one.status().restarts >= HOPELESS_RESTARTS);
    if (!looping) return;
    const logFile = join(this.#layout.logDir, `${looping.name}.log`);
    throw new KubernetesError(
      "CLUSTER_FAILED",
      `${looping.name} crashes repeatedly: ${lastLineOf(logFile)}`,
      {
        hint: `read ${logFile}`,
      },
    );
  }

  #mark(step: string): void {
    this.#patience.renew();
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

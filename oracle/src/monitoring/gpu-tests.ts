import type { Clock } from "../base/clock.ts";
import { errorFields, type OracleLog } from "../base/log.ts";
import type { ClusterCapacity, ClusterDriver } from "../cluster/driver.ts";
import type { GpuVerdict } from "../cluster/gpu-verdicts.ts";
import type { HealthWarning } from "../offers/availability/health.ts";
import type { MachineThrottling } from "../offers/availability/throttling.ts";
import type { PriceList } from "../offers/plan/prices.ts";
import { checkGpuPrice } from "./doctor/cluster-facts.ts";
import {
  type GpuFindings,
  type GpuMachine,
  MAX_CONCURRENT_GPU_TESTS,
  testableGpuMachines,
} from "./doctor/gpu-probe.ts";
import type { DoctorCheck } from "./doctor/report.ts";

export interface GpuTestsDeps {
  /** Returns undefined if the test could not run. */
  readonly testGpus: (
    machine: GpuMachine,
    options: { readonly isQuick: boolean; readonly userNamespaces: boolean },
    signal: AbortSignal,
  ) => Promise<GpuFindings | undefined>;
  /** The test results, shared with the cluster driver, which only offers GPUs that have passed. */
  readonly gpuVerdicts: Map<string, GpuVerdict>;
  readonly driver: Pick<ClusterDriver, "capacity">;
  readonly settings: () => { readonly rates: PriceList };
  /** A local market has its images already, and must start even if all of its GPUs fail. */
  readonly isLocalMarket?: boolean;
  readonly clock: Pick<Clock, "now">;
  readonly log: Pick<OracleLog, "info" | "warn">;
}

/** The delay before the next test, by last result. `doubted` applies if a consumer's pod has failed since a passing test. */
export const RETEST_DELAY_MS = { passed: 24 * 3_600_000, doubted: 5 * 60_000, failed: 30_000 } as const;
const POLL_INTERVAL_MS = 10_000;

interface GpuTestState {
  readonly host: string;
  found?: GpuFindings;
  testedAt: number;
  nextAt: number;
}

/** Tests each machine's GPUs when they appear or change, and daily after that. A slow machine does not delay the others. */
export class GpuTests {
  private readonly deps: GpuTestsDeps;
  private readonly onChange: () => void;
  /** Keyed by the ID of a machine's set of GPUs. */
  private readonly known = new Map<string, GpuTestState>();
  /** The next two maps are keyed by host name, so their entries survive a change of the machine's GPUs. */
  private readonly running = new Map<string, Promise<void>>();
  private readonly withoutUsers = new Map<string, DoctorCheck>();
  private unsold: readonly HealthWarning[] = [];
  private lookAt = 0;

  constructor(deps: GpuTestsDeps, onChange: () => void) {
    this.deps = deps;
    this.onChange = onChange;
  }

  /** Set if the GPUs of all machines have failed. */
  get failure(): DoctorCheck | undefined {
    if (this.deps.isLocalMarket) return undefined;
    const all = [...this.known.values()];
    return all.every(({ found }) => found?.state === "failed") ? all[0]?.found?.check : undefined;
  }

  get hasFailures(): boolean {
    return [...this.known.values()].some(({ found }) => found?.state === "failed");
  }

  get withoutUserNamespaces(): DoctorCheck | undefined {
    return this.withoutUsers.values().next().value;
  }

  get warnings(): HealthWarning[] {
    const all = [...this.known.values()];
    const checks = this.failure ? [] : all.map(({ found }) => found?.check);
    const waiting = all.filter(({ found }) => found?.state === "untested").map(({ host }) => host);
    return [
      ...this.unsold,
      ...checks.flatMap((check) => (check?.hint ? { words: check.detail, hint: check.hint } : [])),
      ...waiting.map((host) => ({
        words: `The GPUs of ${host} are not for sale until a kernel has run on them`,
        hint: "The first test waits while the machine pulls the market's PyTorch image.",
      })),
    ];
  }

  get throttling(): MachineThrottling[] {
    return [...this.known.values()].flatMap(({ found }) => found?.throttling ?? []);
  }

  doubt(): void {
    for (const known of this.known.values())
      known.nextAt = Math.min(known.nextAt, known.testedAt + RETEST_DELAY_MS.doubted);
  }

  /** Reads the cluster, and refreshes the warnings about hardware that is not for sale. */
  async review(signal: AbortSignal): Promise<ClusterCapacity> {
    const { driver, settings, log } = this.deps;
    const capacity = await driver.capacity(signal);
    const hardware = capacity.unsold?.() ?? [];
    const price = checkGpuPrice(
      capacity.free.some(({ gpuSet }) => gpuSet),
      settings().rates,
    );
    const unsold =
      hardware.length === 0 && price?.hint ? [{ words: price.detail, hint: price.hint }] : hardware;
    const reported = new Set(this.unsold.map(({ words }) => words));
    for (const { words, hint } of unsold)
      if (!reported.has(words)) log.warn({ found: words, hint }, price ? "no-gpus" : "not-for-sale");
    this.unsold = unsold;
    return capacity;
  }

  /** Refreshes the list of machines and starts any tests that are due. */
  async look(userNamespaces: boolean, signal: AbortSignal): Promise<void> {
    const { clock, gpuVerdicts } = this.deps;
    if (clock.now() < this.lookAt) return;
    this.lookAt = clock.now() + POLL_INTERVAL_MS;
    const { free } = await this.review(signal);
    const sets = new Map(free.flatMap(({ gpuSet }) => (gpuSet ? [[gpuSet.id, gpuSet.host]] : [])));
    for (const id of this.known.keys()) if (!sets.has(id) && this.known.delete(id)) gpuVerdicts.delete(id);
    for (const [id, host] of sets)
      if (!this.known.has(id)) this.known.set(id, { host, testedAt: 0, nextAt: 0 });
    const due = testableGpuMachines(free).flatMap((machine) => {
      const known = this.known.get(machine.id);
      return known && known.nextAt <= clock.now() && !this.running.has(machine.host)
        ? { machine, known }
        : [];
    });
    due.sort((one, other) => one.known.nextAt - other.known.nextAt);
    for (const { machine, known } of due.slice(0, MAX_CONCURRENT_GPU_TESTS - this.running.size)) {
      const test = this.test(machine, known, userNamespaces, signal);
      this.running.set(
        machine.host,
        test.finally(() => this.running.delete(machine.host)),
      );
    }
  }

  async settled(): Promise<void> {
    await Promise.all(this.running.values());
  }

  private async test(machine: GpuMachine, known: GpuTestState, userNamespaces: boolean, signal: AbortSignal) {
    const { testGpus, gpuVerdicts, clock, log } = this.deps;
    const { id, host } = machine;
    const options = { isQuick: known.found === undefined && !this.deps.isLocalMarket, userNamespaces };
    const earlier = known.found?.devices;
    const found = await testGpus({ ...machine, earlier }, options, signal).catch((error: unknown) => {
      if (!signal.aborted) log.warn({ machine: host, error: errorFields(error) }, "gpus-not-tested");
      return undefined;
    });
    known.testedAt = clock.now();
    known.nextAt =
      found?.state === "untested" ? 0 : known.testedAt + RETEST_DELAY_MS[found?.state ?? "failed"];
    this.lookAt = 0;
    if (found === undefined || this.known.get(id) !== known) return;
    const { state, check, withoutUserNamespaces } = found;
    if (check.detail !== known.found?.check.detail)
      log[check.hint ? "warn" : "info"](
        { machine: host, found: check.detail, hint: check.hint },
        "gpus-tested",
      );
    if (withoutUserNamespaces) this.withoutUsers.set(host, withoutUserNamespaces);
    else if (state === "passed" && userNamespaces) this.withoutUsers.delete(host);
    known.found = { ...found, devices: found.devices ?? earlier };
    gpuVerdicts.set(id, known.found);
    this.onChange();
  }
}

import type { Clock } from "../base/clock.ts";
import { errorFields } from "../base/log.ts";
import type { ClusterDriver } from "../cluster/driver.ts";
import type { Health } from "../offers/availability/health.ts";
import type { ClusterTestResult } from "./doctor/doctor.ts";
import { GpuTests, type GpuTestsDeps, RETEST_DELAY_MS } from "./gpu-tests.ts";

export interface SelfTestDeps extends GpuTestsDeps {
  /** Tests the cluster. Returns undefined if no machine has enough free capacity for the test. */
  readonly test: (signal: AbortSignal) => Promise<ClusterTestResult | undefined>;
  readonly driver: Pick<ClusterDriver, "useUserNamespaces" | "capacity">;
  readonly health: Pick<
    Health,
    "testProblem" | "hints" | "gpuTestWarnings" | "throttlingInTests" | "hasFailedGpus"
  >;
  readonly clock: Clock;
}

const TICK_MS = 5_000;
/** A local market's first GPU test includes the kernel. If that hangs, the market starts without those GPUs. */
const LOCAL_GPU_TEST_WAIT_MS = 90_000;

/**
 * Lets the node accept orders only while its cluster passes a test that uses the node's own pods. Consumers' pods never
 * decide the result, because their images could make a healthy cluster look broken or trick it into disabling user
 * namespaces.
 */
export class SelfTest {
  private readonly deps: SelfTestDeps;
  private readonly gpus: GpuTests;
  private readonly tried = Promise.withResolvers<void>();
  private found: ClusterTestResult | undefined;
  private hasSeenGpus = false;
  private hasUserNamespaces = true;
  private testedAt = 0;
  private nextAt = 0;
  /** Resolves after the first attempt, whatever its result. */
  readonly first: Promise<void> = this.tried.promise;

  constructor(deps: SelfTestDeps) {
    this.deps = deps;
    this.gpus = new GpuTests(deps, () => this.apply());
    deps.health.testProblem = "untested";
  }

  /** Schedules the next tests sooner. Call it when a consumer's pod fails to start. */
  doubt(): void {
    this.nextAt = Math.min(this.nextAt, this.testedAt + RETEST_DELAY_MS.doubted);
    this.gpus.doubt();
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.deps;
    while (!signal.aborted) {
      if (clock.now() >= this.nextAt) {
        const found = await this.deps.test(signal).catch((error: unknown) => {
          if (!signal.aborted) log.warn({ error: errorFields(error) }, "cluster-not-tested");
          return undefined;
        });
        const hasPassed = found !== undefined && found.failure === undefined;
        if (hasPassed) log.info({}, "cluster-tested");
        this.found = found ?? this.found;
        this.testedAt = clock.now();
        this.nextAt = this.testedAt + RETEST_DELAY_MS[hasPassed ? "passed" : "failed"];
        this.apply();
      }
      await this.lookAtGpus(signal).catch(() => undefined); // an unreachable cluster is reported elsewhere
      this.apply();
      this.tried.resolve();
      await clock.sleep(TICK_MS, signal);
    }
    this.tried.resolve();
    await this.gpus.settled();
  }

  private async lookAtGpus(signal: AbortSignal): Promise<void> {
    const { found, gpus } = this;
    if (found === undefined) await gpus.review(signal); // explains why no machine is for sale
    if (found === undefined || found.failure !== undefined) return;
    await gpus.look(found.withoutUserNamespaces === undefined, signal);
    // Wait for the first GPU tests: they are quick, and they determine which isolation level the node offers.
    if (!this.hasSeenGpus) await this.awaitFirstGpuTests();
    this.hasSeenGpus = true;
  }

  private async awaitFirstGpuTests(): Promise<void> {
    const { clock, isLocalMarket } = this.deps;
    if (!isLocalMarket) return this.gpus.settled();
    const settled = new AbortController();
    await Promise.race([this.gpus.settled(), clock.sleep(LOCAL_GPU_TEST_WAIT_MS, settled.signal)]);
    settled.abort();
  }

  private apply(): void {
    const { driver, health, log } = this.deps;
    const failure = this.found?.failure ?? this.gpus.failure;
    health.testProblem = failure ? "test-failed" : this.hasSeenGpus ? undefined : "untested";
    if (failure) health.hints["test-failed"] = `${failure.detail}. ${failure.hint}`;
    health.gpuTestWarnings = this.gpus.warnings;
    health.throttlingInTests = this.gpus.throttling;
    health.hasFailedGpus = this.gpus.hasFailures;
    const without = this.found?.withoutUserNamespaces ?? this.gpus.withoutUserNamespaces;
    if (this.found?.failure || this.hasUserNamespaces === !without) return;
    this.hasUserNamespaces = !without;
    driver.useUserNamespaces?.(!without);
    if (without) log.warn({ why: without.detail, hint: without.hint }, "container-isolation");
  }
}

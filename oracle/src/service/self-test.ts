import type { Clock } from "../chain/clock.ts";
import type { ClusterDriver } from "../cluster/driver.ts";
import type { ClusterTest } from "../doctor/doctor.ts";
import type { Health } from "./health.ts";
import { errorFields, type OracleLog } from "./log.ts";

export interface SelfTestDeps {
  /** Returns undefined if no machine has room for the test. */
  readonly test: (signal: AbortSignal) => Promise<ClusterTest | undefined>;
  readonly driver: Pick<ClusterDriver, "useUserNamespaces">;
  readonly health: Pick<Health, "testProblem" | "hints">;
  readonly clock: Clock;
  readonly log: Pick<OracleLog, "info" | "warn">;
}

/** Time until the next test, in milliseconds: after one that has passed, that found no free GPU, and any other. */
const PASSED_MS = 24 * 3_600_000;
const PARTLY_MS = 3_600_000;
const FAILED_MS = 30_000;
/** Shortest time between a test that has passed and one that a consumer's pod causes, in milliseconds. */
const DOUBT_MS = 5 * 60_000;
const TICK_MS = 5_000;

/**
 * Lets the node sell only while its cluster passes a test with the node's own pods. Consumers' pods decide nothing, because
 * their images could make a sound cluster look broken, or give up its user namespaces.
 */
export class SelfTest {
  private readonly deps: SelfTestDeps;
  private readonly tried = Promise.withResolvers<void>();
  private testedAt = 0;
  private nextAt = 0;
  /** Resolves after the first attempt, whatever its result. */
  readonly first: Promise<void> = this.tried.promise;

  constructor(deps: SelfTestDeps) {
    this.deps = deps;
    deps.health.testProblem = "untested";
  }

  /** Brings the next test forward, because a consumer's pod did not start. */
  doubt(): void {
    this.nextAt = Math.min(this.nextAt, this.testedAt + DOUBT_MS);
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.deps;
    while (!signal.aborted) {
      if (clock.now() >= this.nextAt) {
        const waitMs = await this.test(signal).catch((error: unknown) => {
          if (!signal.aborted) log.warn({ error: errorFields(error) }, "cluster-not-tested");
          return FAILED_MS;
        });
        this.testedAt = clock.now();
        this.nextAt = this.testedAt + waitMs;
        this.tried.resolve();
      }
      await clock.sleep(TICK_MS, signal);
    }
    this.tried.resolve();
  }

  /** Returns the time until the next test. */
  private async test(signal: AbortSignal): Promise<number> {
    const { test, driver, health, log } = this.deps;
    const result = await test(signal);
    if (result === undefined) return FAILED_MS;
    const { failure, withoutUserNamespaces, isComplete } = result;
    health.testProblem = failure && "test-failed";
    if (failure !== undefined) {
      health.hints["test-failed"] = `${failure.detail}. ${failure.hint}`;
      return FAILED_MS;
    }
    // Without a free GPU, the test cannot take back what an earlier one has found.
    if (withoutUserNamespaces !== undefined || isComplete) driver.useUserNamespaces?.(!withoutUserNamespaces);
    if (withoutUserNamespaces === undefined) log.info({}, "cluster-tested");
    else
      log.warn(
        { why: withoutUserNamespaces.detail, hint: withoutUserNamespaces.hint },
        "container-isolation",
      );
    return isComplete ? PASSED_MS : PARTLY_MS;
  }
}

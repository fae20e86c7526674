import { isDeepStrictEqual } from "node:util";
import { systemClock } from "../base/clock.ts";
import { errorFields, type OracleLog } from "../base/log.ts";
import type { OracleConfig } from "../config/schema.ts";
import type { Health } from "./availability/health.ts";
import { readConsolePrices, writeConsolePrices } from "./console-prices.ts";

/** The settings that take effect without a restart when the configuration file changes. */
export const RELOADABLE_SETTINGS: readonly (keyof OracleConfig)[] = [
  "provider",
  "region",
  "rates",
  "remoteControl",
  "consumers",
  "nodeSelector",
  "tolerations",
  "maxDuration",
  "releaseIdleAfter",
];

/** Applies changes to the configuration file while the daemon runs. An invalid file is ignored with a warning. */
export class ConfigWatcher {
  private readonly log: Pick<OracleLog, "info" | "warn">;
  private readonly health: Pick<Health, "configWarnings">;
  private warned = "";
  /** The settings as the configuration file has them. */
  configured: OracleConfig;
  /** The prices that the owner has set in the app, while they are in force. */
  consolePrices: OracleConfig["rates"] | undefined;

  constructor(
    config: OracleConfig,
    log: Pick<OracleLog, "info" | "warn">,
    health: Pick<Health, "configWarnings">,
  ) {
    this.configured = config;
    this.consolePrices = readConsolePrices(config);
    this.log = log;
    this.health = health;
  }

  /** The settings in force. */
  get current(): OracleConfig {
    return this.consolePrices ? { ...this.configured, rates: this.consolePrices } : this.configured;
  }

  /** Overrides the configured prices, or returns to them if `rates` is undefined. */
  setConsolePrices(rates: OracleConfig["rates"] | undefined): void {
    writeConsolePrices(this.configured, rates);
    this.consolePrices = readConsolePrices(this.configured);
  }

  /** Polls the configuration until `signal` fires. */
  async follow(reload: (text?: string) => OracleConfig, signal: AbortSignal): Promise<void> {
    const { settingsSecret, kubeconfig, pollInterval } = this.current;
    const secret =
      settingsSecret &&
      (await import("../cluster/settings-secret.ts")).settingsSecretOf(settingsSecret, kubeconfig);
    for (;;) {
      await systemClock.sleep(pollInterval, signal);
      if (signal.aborted) return;
      await this.refresh(async () => reload(secret ? await secret(signal) : undefined));
    }
  }

  private async refresh(read: () => Promise<OracleConfig>): Promise<void> {
    try {
      const fresh = await read();
      const keys = Object.keys({ ...this.configured, ...fresh }) as (keyof OracleConfig)[];
      const changed = keys.filter((key) => !isDeepStrictEqual(fresh[key], this.configured[key]));
      const live = changed.filter((key) => RELOADABLE_SETTINGS.includes(key));
      this.configured = { ...this.configured, ...Object.fromEntries(live.map((key) => [key, fresh[key]])) };
      if (live.length > 0) this.log.info({ settings: live }, "settings-changed");
      this.refreshConsolePrices();
      this.reportUnapplied(changed.filter((key) => !live.includes(key)));
    } catch (error) {
      // The error may quote a secret from the file, so it stays out of /status.
      this.health.configWarnings = [
        {
          words: "the settings cannot be reloaded, so the previous ones still apply",
          hint: "Look for settings-invalid in the daemon's log.",
        },
      ];
      this.warnOnce(
        { error: errorFields(error), hint: "The former settings stay in force." },
        "settings-invalid",
      );
    }
  }

  private reportUnapplied(settings: readonly string[]): void {
    if (settings.length === 0) {
      this.health.configWarnings = [];
      this.warned = "";
      return;
    }
    const hint = "Restart the daemon to apply them.";
    this.health.configWarnings = [{ words: `changes to ${settings.join(", ")} are not in effect`, hint }];
    this.warnOnce({ settings, hint }, "settings-not-applied");
  }

  private refreshConsolePrices(): void {
    const before = this.consolePrices;
    this.consolePrices = readConsolePrices(this.configured);
    if (this.consolePrices !== undefined) return;
    // Delete lapsed prices, or a rollback of the configuration would revive them.
    writeConsolePrices(this.configured, undefined);
    if (before !== undefined) this.log.info({}, "console-prices-dropped");
  }

  private warnOnce(fields: object, event: string): void {
    const text = JSON.stringify(fields);
    if (text !== this.warned) this.log.warn(fields, event);
    this.warned = text;
  }
}

import { isDeepStrictEqual } from "node:util";
import { systemClock } from "../chain/clock.ts";
import type { OracleConfig } from "../config/schema.ts";
import { errorFields, type OracleLog } from "./log.ts";

/** The settings that take effect without a restart when the configuration file changes. */
export const RELOADABLE_SETTINGS: readonly (keyof OracleConfig)[] = [
  "provider",
  "region",
  "rates",
  "consumers",
  "nodeSelector",
  "tolerations",
  "maxDuration",
];

/** Applies changes to the configuration file while the daemon runs. An invalid file is ignored with a warning. */
export class ConfigWatcher {
  private readonly log: Pick<OracleLog, "info" | "warn">;
  private warned = "";
  current: OracleConfig;

  constructor(config: OracleConfig, log: Pick<OracleLog, "info" | "warn">) {
    this.current = config;
    this.log = log;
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
      const keys = Object.keys({ ...this.current, ...fresh }) as (keyof OracleConfig)[];
      const changed = keys.filter((key) => !isDeepStrictEqual(fresh[key], this.current[key]));
      const live = changed.filter((key) => RELOADABLE_SETTINGS.includes(key));
      this.current = { ...this.current, ...Object.fromEntries(live.map((key) => [key, fresh[key]])) };
      if (live.length > 0) this.log.info({ settings: live }, "settings-changed");
      const settings = changed.filter((key) => !live.includes(key));
      if (settings.length === 0) this.warned = "";
      else this.warnOnce({ settings, hint: "Restart the daemon to apply them." }, "settings-not-applied");
    } catch (error) {
      this.warnOnce(
        { error: errorFields(error), hint: "The former settings stay in force." },
        "settings-invalid",
      );
    }
  }

  private warnOnce(fields: object, event: string): void {
    const text = JSON.stringify(fields);
    if (text !== this.warned) this.log.warn(fields, event);
    this.warned = text;
  }
}

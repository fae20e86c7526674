import { randomBytes } from "node:crypto";
import { appendFileSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { TestMarket } from "../test/kit/market.ts";
import { User } from "../test/kit/user.ts";
import { say } from "./report.ts";
import { UPTIME_COMMAND, UPTIME_LINE, uptimeMs } from "./uptime.ts";

const MIB = 2 ** 20;

/** A folder with a task that prints one line, and the real command in it. */
export class Project extends User {
  constructor(
    { state }: { readonly state: Pick<TestMarket["state"], "dir" | "networkFile"> },
    name: string,
    { template, storage }: Record<"template" | "storage", string>,
  ) {
    const env = { DEKUPER_NETWORK: state.networkFile, HOME: state.dir, XDG_CONFIG_HOME: state.dir };
    super({ stateDir: state.dir, project: join(state.dir, name), env });
    mkdirSync(this.path("data"), { recursive: true });
    const task = {
      name,
      template,
      command: "sh job.sh",
      inputs: ["."],
      resources: { cpu: 2, memory: "512Mi", storage, duration: "10m" },
    };
    writeFileSync(this.path("task.yaml"), JSON.stringify(task));
    writeFileSync(this.path("job.sh"), `${UPTIME_COMMAND.join(" ")}\n`);
  }

  fill(): void {
    for (let at = 0; at < 2_048; at++) writeFileSync(this.path("data", `item-${at}`), randomBytes(MIB / 8));
    for (let at = 0; at < 3; at++) writeFileSync(this.path("data", `shard-${at}`), randomBytes(256 * MIB));
  }

  /** Returns the milliseconds from Enter until the terminal shows the task's first line. */
  async editAndRun(...flags: string[]): Promise<number> {
    appendFileSync(this.path("job.sh"), "# an edit\n");
    await sleep(2_000); // a person's pause, in which the cluster comes to rest
    const enteredAt = uptimeMs();
    const command = this.start("--yes", "run", "task.yaml", ...flags);
    let shownAt: number | undefined;
    command.child.stdout?.on("data", () => {
      if (UPTIME_LINE.test(command.stdout())) shownAt ??= uptimeMs();
    });
    await command.output();
    const ms = (shownAt ?? Number.NaN) - enteredAt;
    say(`after an edit: ${ms} ms`);
    return ms;
  }
}

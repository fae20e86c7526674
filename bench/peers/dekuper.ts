/** A local market of one provider with eight simulated GPUs, as a scheduler of many jobs. */
import { shellQuote } from "@dekuper/protocol";
import { isOver } from "../../packages/client/src/chain/runs.ts";
import { until } from "../../test/kit/until.ts";
import { openLocalMarket } from "../local-market.ts";
import type { Member, Scheduler } from "./scheduler.ts";

const DEPOSIT = 200_000_000n;
const TASK = "job.yaml";

export async function startDekuper(mode: "light" | "kubernetes"): Promise<Scheduler> {
  const market = await openLocalMarket({ mode, providers: 1 });
  return {
    name: mode === "light" ? "light market" : "Kubernetes",
    async member(): Promise<Member> {
      const { user, session } = await market.consumer(DEPOSIT);
      // The command comes from a variable or a list, so that one task file serves all jobs.
      user.task("job", 'eval "$LINE"', { gpu: 1, resources: { duration: "5m" } });
      const run = (...words: string[]): string =>
        `dekuper run ${words.map(shellQuote).join(" ")} --wait --yes >/dev/null`;
      return {
        folder: user.project,
        marker: `DEKUPER_STATE=${user.stateDir}`,
        shell: (lines) => user.shell(lines),
        submit: ({ name, command, gpus, limitMinutes }, batch) =>
          run(
            ...[TASK, "--name", name, "--env", `LINE=${command}`, "--gpu", `${gpus}`],
            ...["--duration", `${limitMinutes}m`, "--to", `${batch}/${name}`, "--detach"],
          ),
        list(command, count, batch) {
          user.write({
            [`${batch}.txt`]: Array.from({ length: count }, (_, at) => `${command}; : ${at}\n`).join(""),
          });
          return run(TASK, "--name", batch, "--commands", `${batch}.txt`, "--to", batch);
        },
        sweep: (command, count, batch) =>
          run(
            user.task(batch, `${command} $TRIAL`, { gpu: 1, resources: { duration: "5m" } }),
            "--sweep",
            `TRIAL=1..${count}`,
            "--to",
            batch,
          ),
        logsOf: (batch) => `${batch}/*/log`,
        async billedSeconds() {
          const leases = await until("the last lease's end", async () => {
            const runs = await session.market.runs(session.key.account.address);
            return runs.every(isOver) ? runs.flatMap((run) => run.leases) : undefined;
          });
          return leases.reduce(
            (sum, { paid, ratePerHour }) => sum + (Number(paid) * 3600) / Number(ratePerHour),
            0,
          );
        },
      };
    },
    [Symbol.asyncDispose]: () => market[Symbol.asyncDispose](),
  };
}

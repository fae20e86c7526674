import { kubernetesVersion, openBareNamespace } from "../bare-jobs.ts";
import { openLocalMarket } from "../local-market.ts";
import { markdownTable, type Report, rounded } from "../report.ts";
import { type Round, TURN_MS, takeTurns } from "./turns.ts";

/** Each round has new pods, because two sets of the same pods differ by some percent. */
const ROUNDS = 5;
const TURNS = 60;

/** Measures a training beside a bare Job, as in a cluster that reserves the ordered CPUs. */
export async function measureSpeed(count = ROUNDS): Promise<Report> {
  await using network = await openLocalMarket({ providers: 1, images: ["busybox", "torch"] });
  const kubectl = await openBareNamespace(network.record.providers[0]?.kubeconfig ?? "");
  const rounds: Round[] = [];
  while (rounds.length < count) rounds.push(await takeTurns(network, kubectl, TURNS));
  const speed = speedOf(rounds);
  const method = `\`train-ddp\` trains 641 parameters on CPUs. A paid run and a bare Job on Kubernetes ${await kubernetesVersion(kubectl)} take ${TURNS} turns of ${TURN_MS} ms each, ${count} times over with new pods. The agents and the daemon do all their work during the paid run's turns. All pods and their agents share one core, while the daemon, Kubernetes and an attached client have spare capacity outside it.`;
  return {
    figures: { ddp: speed },
    section: { title: "Training on several workers", table: tableOf(speed), method },
  };
}

/** Returns our steps over the bare Job's, with the standard error of that ratio among the rounds. */
export function speedOf(rounds: readonly Round[]) {
  const sum = (of: keyof Round) => rounds.reduce((all, round) => all + round[of], 0);
  const ratio = sum("ours") / sum("bare");
  const spread = Math.hypot(...rounds.map(({ ours, bare }) => ours - ratio * bare)) / sum("bare");
  return {
    ratio: Number(ratio.toFixed(3)),
    standardError: Number((spread * Math.sqrt(rounds.length / (rounds.length - 1))).toFixed(3)),
    daemonPercent: rounded((100 * sum("daemonCores")) / rounds.length),
  };
}

function tableOf({ ratio, standardError, daemonPercent }: ReturnType<typeof speedOf>): string {
  return markdownTable(
    ["", "measured"],
    [
      ["steps per second of 4 workers, Dekuper / bare Job", ratio],
      ["standard error", standardError],
      ["daemon CPU, % of a core", daemonPercent],
    ],
  );
}

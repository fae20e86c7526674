import { join } from "node:path";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { root } from "../../test/lib/run-suite.ts";
import { openLocalMarket } from "../local-market.ts";
import { markdownTable, numberIn, type Report, rounded, say } from "../report.ts";
import { measureAllReduce } from "./all-reduce.ts";

/** Measures how many bytes the link between two providers carries when no line limits it. */
export async function measureLink(turns = 8): Promise<Report> {
  await using network = await openLocalMarket({ providers: 2, images: ["busybox", "torch"] });
  const program = network.state.path("door.test");
  await runCommand("go", ["test", "-c", "-o", program, "./internal/net/door"], { cwd: join(root, "agent") });
  const texts: string[] = [];
  const { whole, buckets, claims } = await measureAllReduce(network, turns, async () => {
    const only = ["-test.run=^$", "-test.bench=^BenchmarkLink$", "-test.benchtime=1x"];
    texts.push(await runCommand(program, only));
    say(`turn ${texts.length} of ${turns}`);
  });
  const mean = (pattern: RegExp) => texts.reduce((sum, text) => sum + numberIn(text, pattern) / turns, 0);
  const [tls, streamRatio] = [Math.round(mean(/([\d.]+) TLS-MB\/s/)), rounded(mean(/([\d.]+) of-TLS/))];
  const [ratio, bucketsRatio] = [rounded(whole / tls), rounded(buckets / tls)];
  const link = { mbPerSecond: whole, tlsMbPerSecond: tls, ratio, bucketsRatio, streamRatio };
  const table = markdownTable(
    ["", "measured"],
    [
      ["Gloo's all-reduce between two providers on one machine, MB/s", whole],
      ["the same / one plain TLS connection", ratio],
      ["the same in overlapping buckets of 25 MiB, as DDP sends them", bucketsRatio],
      ["one stream through the link's code alone, without pods / that TLS connection", streamRatio],
      [`how many of ${claims.of} claims and heartbeats were late on a saturated link`, claims.late],
    ],
  );
  const method = `The all-reduce is a paid run, and counts both directions. It alternates ${turns} times with the TLS connection, which runs over loopback. Both are CPU-bound.`;
  return { figures: { link, claims }, section: { title: "The link between providers", table, method } };
}

import type { TestMarket } from "../test/kit/market.ts";
import { DISTANT_MS, FirstLines } from "./first-lines.ts";
import { openLocalMarket } from "./local-market.ts";
import { Project } from "./project.ts";
import { markdownTable, numberIn, quantile, type Report, rounded } from "./report.ts";

/** Measures the next run after an edit. */
export async function measureLoop(runs = 9): Promise<Report> {
  await using market = await openLocalMarket({ providers: 1, images: ["busybox", "torch"] });
  await using lines = await FirstLines.open(market);
  const [bare, again]: [number[], number[]] = [[], []];
  await lines.timeRun(0); // fills the caches, which would add round trips
  for (let run = 0; run <= runs; run++) bare.push(await lines.timeJob(run / runs));
  const roundTrips = Math.max(await lines.countRoundTrips(), await lines.countRoundTrips());
  const small = new Project(market, "small", { template: "batch", storage: "64Mi" });
  for (let run = 0; run <= runs + 1; run++) again.push(await small.editAndRun("--keep", "15m"));
  await small.run("stop");

  const large = new Project(market, "large", { template: "pytorch", storage: "4Gi" });
  large.fill();
  const sent: number[] = [];
  for (const flags of [[], ["--keep", "15m"]]) {
    const before = await receivedBy(market);
    await large.editAndRun(...flags);
    sent.push((await receivedBy(market)) - before);
  }
  const largeMs = await large.editAndRun("--keep", "15m");
  await large.run("stop");

  // The first of each fills caches.
  const [bareMs, againMs] = [quantile(bare.slice(1), 0.5), quantile(again.slice(2), 0.5)];
  const [whole = Number.NaN, sentBytes = Number.NaN] = sent;
  const figures = {
    roundTrips,
    again: {
      oursMs: againMs,
      ratio: rounded(againMs / bareMs),
      largeMs,
      sentBytes,
      sentShare: Number((sentBytes / whole).toPrecision(2)),
    },
  };
  const table = markdownTable(
    ["", "measured", "baseline", "ratio"],
    [
      [
        "Enter to the first line after an edit, on a kept machine, vs. `kubectl create job`, ms",
        againMs,
        bareMs,
        figures.again.ratio,
      ],
      ["the same in a 1 GiB project, ms", largeMs, "", ""],
      [
        "bytes uploaded after a one-line edit in the large project, vs. the first run",
        sentBytes,
        whole,
        figures.again.sentShare,
      ],
      ["sequential RPC round trips to order a new machine", roundTrips, "", ""],
    ],
  );
  const method = `Times are medians of ${runs} runs of the real commands, except for a single run in the large project, which has 2,048 files of 128 KiB and 3 of 256 MiB. The daemon counts the bytes of uploaded chunks, with the second run on a new machine. Client, daemon and pod share one computer, with the image cached and one block per second. Round trips are the maximum of two further runs, through a proxy that delays each request by ${DISTANT_MS} ms. They include the order, and assume that each request depends on all earlier responses.`;
  return { figures, section: { title: "The next run", table, method } };
}

async function receivedBy({ record }: TestMarket): Promise<number> {
  const metrics = await (await fetch(`${record.providers[0]?.statusUrl}/metrics`)).text();
  return numberIn(metrics, /event="blob_bytes_in"\} (\d+)/);
}

import { openLocalMarket } from "../local-market.ts";
import { markdownTable, quantile, type Report, rounded } from "../report.ts";

const STEPS = {
  copy: "`cp` of the file, for comparison",
  closed: "a commit of the closed file",
  overwrite: "opening it for writing during its copy",
  open: "a commit while it is open for writing",
  busyCopy: "`cp` again, during the provider's copy",
} as const;

const SCRIPT = `timed() { from=$(cut -d' ' -f1 /proc/uptime); eval "$2"; echo "$1 $from $(cut -d' ' -f1 /proc/uptime)"; }
set -e; cd $CHECKPOINT_DIR; dekuper-commit
dd if=/dev/urandom of=model bs=1M count=1024 conv=fsync 2>&-
timed copy 'cp model other'; rm other
timed closed dekuper-commit
timed overwrite 'exec 3<>model'
echo changed >&3
timed open dekuper-commit
timed busyCopy 'cp model other'; rm other`;

/** Measures how long snapshots make a script wait for a file of 1 GiB. */
export async function measurePause(runs = 3): Promise<Report> {
  await using market = await openLocalMarket({ providers: 1, images: ["busybox"] });
  let logs = "";
  for (let run = 0; run < runs; run++) {
    const resources = { cpu: 2, memory: "1Gi", storage: "3Gi" };
    logs += (await market.result(await market.start({ script: SCRIPT, resources }))).log;
  }
  const secondsOf = (step: string): number => {
    const lines = [...logs.matchAll(new RegExp(`^${step} (\\S+) (\\S+)$`, "gm"))];
    if (lines.length !== runs) throw new Error(`A run has failed:\n${logs}`);
    const milliseconds = lines.map(([, from, to]) => (Number(to) - Number(from)) * 1000);
    return rounded(quantile(milliseconds, 0.5) / 1000);
  };
  const table = markdownTable(
    ["The script waits for", "seconds"],
    Object.entries(STEPS).map(([step, title]) => [title, secondsOf(step)]),
  );
  const method = `Figures are medians of ${runs} paid runs on Kubernetes, with one file of 1 GiB on a file system without reflinks. The script times itself. During the last three steps, the provider is still copying an earlier commit, on the same cores and disk.`;
  return {
    figures: { pauseSeconds: Object.fromEntries(Object.keys(STEPS).map((step) => [step, secondsOf(step)])) },
    section: { title: "Pauses for a snapshot", table, method },
  };
}

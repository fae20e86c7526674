import { execFileSync, spawnSync } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { defaultCacheDir } from "../packages/kubernetes/src/layout.ts";
import { repositoryRoot } from "../packages/provision/src/checkout.ts";
import { Program } from "../test/kit/program.ts";
import { until } from "../test/kit/until.ts";
import { cleanedUp } from "./clean-up.ts";
import { markdownTable, numberIn, type Report } from "./report.ts";

const START_TIMEOUT_MS = 3_600_000;

/** The line with which a start says that it has done everything. */
const LAST_LINE = /Ctrl-C stops everything/;

/** Without these, tools put their caches below HOME, and `go` finds its own root. */
const CACHE_VARIABLES = [
  "XDG_CACHE_HOME",
  "XDG_DATA_HOME",
  "XDG_STATE_HOME",
  "NPM_CONFIG_CACHE",
  "NODE_COMPILE_CACHE",
  "GOROOT",
  "GOPATH",
  "GOCACHE",
  "GOMODCACHE",
  "MAMBA_ROOT_PREFIX",
  "CONDA_PKGS_DIRS",
  "PIP_CACHE_DIR",
];

const ROWS = {
  marketSeconds: "Until providers offer to run the sample, s",
  seconds: "Until the sample is trained, s",
  linkSeconds: "Until the app's link is printed, s",
  diskMb: "Disk, MB",
};

type FirstStart = Record<keyof typeof ROWS, number>;

/** Measures the first `npm start` of the last commit. */
export async function measureStart(): Promise<Report> {
  const figures = await startFreshClone();
  const table = markdownTable(
    ["`npm start`", "measured"],
    Object.entries(ROWS).map(([key, title]) => [title, figures[key as keyof FirstStart]]),
  );
  const method = `One start, in a fresh clone with an empty home folder and empty caches, so npm packages, tools, images and builds all count. So do Node 26 and Go, unless the machine has its own; this one has ${ownTools()}. It cannot count [the Debian packages of the embedded Kubernetes](../../packages/kubernetes/debian-packages.txt), which this machine already has and a first start installs with apt. Downloads take the time of this machine's network. Disk is that folder once the app is built, with the clone, all caches and the running market.`;
  return { figures, section: { title: "The first start", table, method } };
}

/** Returns the PATH without the Node and the Go that set-up has installed for this benchmark, which a newcomer lacks. */
export function newcomersPath(path = process.env.PATH ?? "", cacheDir = defaultCacheDir()): string {
  const isOurs = (folder: string): boolean => folder.startsWith(`${cacheDir}/`);
  return path
    .split(delimiter)
    .filter((folder) => !isOurs(folder))
    .join(delimiter);
}

function ownTools(): string {
  const env = { PATH: newcomersPath() };
  const ask = (program: string, argument: string): string =>
    /\d+\.\d+/.exec(spawnSync(program, [argument], { env, cwd: "/", encoding: "utf8" }).stdout ?? "")?.[0] ??
    "";
  const go = ask("go", "version");
  return `Node ${ask("node", "--version")} and ${go ? `Go ${go}` : "no Go"}`;
}

/** Runs `npm start` with empty caches, and removes everything again. */
async function startFreshClone(): Promise<FirstStart> {
  await using cleanUp = await cleanedUp(async () => new AsyncDisposableStack());
  const home = await mkdtemp(join(tmpdir(), "dkp-"));
  cleanUp.defer(() => rm(home, { recursive: true, force: true, maxRetries: 3 }));
  const cwd = join(home, "clone");
  execFileSync("git", ["init", "--quiet", cwd]);
  execFileSync("git", ["fetch", "--quiet", "--depth=1", repositoryRoot, "HEAD"], { cwd });
  execFileSync("git", ["checkout", "--quiet", "FETCH_HEAD"], { cwd });
  const unset = CACHE_VARIABLES.map((name) => `--unset=${name}`);
  const args = [...unset, "npm", "start", "--", "--kubernetes", "--state", join(home, "state")];
  const began = performance.now();
  const start = new Program("env", args, {
    cwd,
    env: { HOME: home, PATH: newcomersPath(), DEKUPER_REAL_GPUS: "none" },
    hasTerminal: true,
  });
  cleanUp.defer(async () => {
    if (start.child.exitCode === null) start.type("\u0003");
    await start.ended;
  });
  const secondsUntil = async (pattern: RegExp): Promise<number> => {
    const isShown = (): boolean => pattern.test(start.stdout());
    const waiting = { timeoutMs: START_TIMEOUT_MS, intervalMs: 250, context: () => start.tail() };
    const isOver = (): boolean => LAST_LINE.test(start.stdout()) || start.child.exitCode !== null;
    await until(`${pattern}`, () => isShown() || isOver(), waiting);
    if (!isShown()) throw new Error(`The start ended without ${pattern}: ${start.tail()}`);
    return Math.round((performance.now() - began) / 1000);
  };
  const [linkSeconds, marketSeconds, seconds] = await Promise.all([
    secondsUntil(/app at http/),
    secondsUntil(/providers? can run/),
    secondsUntil(/^outcome /m),
    secondsUntil(LAST_LINE),
  ]);
  if (!/outcome +Success/.test(start.stdout())) throw new Error(`The sample failed: ${start.tail()}`);
  const [results] = /\S*dekuper-demo-\w+/.exec(start.stdout()) ?? [];
  if (results) await rm(results, { recursive: true, force: true });
  // du fails if a file vanishes while it counts, but still prints the total.
  const { stdout } = spawnSync("du", ["--summarize", "--one-file-system", "--block-size=1MB", home], {
    encoding: "utf8",
  });
  const diskMb = numberIn(stdout, /^(\d+)/);
  return { linkSeconds, marketSeconds, seconds, diskMb };
}

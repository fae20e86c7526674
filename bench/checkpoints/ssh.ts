import { randomBytes } from "node:crypto";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestMarket } from "../../test/kit/market.ts";
import { Program } from "../../test/kit/program.ts";
import { root } from "../../test/lib/run-suite.ts";
import { openLocalMarket } from "../local-market.ts";
import { startOpenSsh } from "../open-ssh.ts";
import { markdownTable, quantile, type Report, rounded, say } from "../report.ts";

const MIB = 2 ** 20;
const TASK = {
  name: "rsync",
  template: "pytorch",
  command: "sleep 1800",
  resources: { cpu: 2, memory: "512Mi", storage: "4Gi", duration: "30m" },
};

/** Medians of whole commands, with the start of ssh, in milliseconds. `ratio` is of speeds: ours / OpenSSH's. */
type SshFigures = Readonly<Record<"oursMs" | "bareMs" | "ratio", number>>;

/** Measures rsync into a pod, beside OpenSSH. */
export async function measureRsync(runs = 5): Promise<Report> {
  await using market = await openLocalMarket({ providers: 1, images: ["busybox", "torch"] });
  const ssh = await measureSsh(market, runs);
  const table = markdownTable(
    ["", "into a pod", "OpenSSH on loopback", "speed ratio"],
    [["`rsync` of 1 GiB, ms", ssh.oursMs, ssh.bareMs, ssh.ratio]],
  );
  const method = `Figures are medians of ${runs} alternating commands, including ssh's startup. Each copies 2,048 files of 128 KiB and 3 of 256 MiB. Dekuper uses the settings from \`dekuper ssh-config\` and the node's open port, and OpenSSH uses its default cipher. All programs share two cores.`;
  return { figures: { ssh }, section: { title: "rsync", table, method } };
}

/**
 * Copies 1 GiB with `rsync` into a run and to OpenSSH on loopback, in turns: 2,048 files of 128 KiB and 3 of 256 MiB. The market
 * needs the image `torch`, which has rsync.
 */
async function measureSsh({ state }: TestMarket, runs: number): Promise<SshFigures> {
  const cwd = state.path("rsync");
  const env = {
    DEKUPER_STATE: state.dir,
    DEKUPER_NETWORK: state.networkFile,
    HOME: cwd,
    XDG_CONFIG_HOME: state.dir,
  };
  const run = async (program: string, ...args: string[]): Promise<void> => {
    const command = new Program(program, args, { cwd, env });
    if ((await command.ended) !== 0) throw new Error(`${program} ${args.join(" ")}:\n${command.stderr()}`);
  };
  const dekuper = (...args: string[]) =>
    run(process.execPath, join(root, "cli/bin/dekuper.mjs"), "--yes", ...args);

  await using ends = new AsyncDisposableStack();
  mkdirSync(join(cwd, "data"), { recursive: true });
  for (const name of ["data", "copy"])
    ends.defer(() => rmSync(join(cwd, name), { recursive: true, force: true }));
  writeFileSync(join(cwd, "task.yaml"), JSON.stringify(TASK));
  await dekuper("run", "task.yaml", "--detach");
  ends.defer(() => dekuper("stop", TASK.name, "--now"));
  await dekuper("ssh-config");
  for (let at = 0; at < 2_048; at++) writeFileSync(join(cwd, "data", `item-${at}`), randomBytes(MIB / 8));
  for (let at = 0; at < 3; at++) writeFileSync(join(cwd, "data", `shard-${at}`), randomBytes(256 * MIB));

  const ways = [
    { ssh: ["ssh", "-F", join(cwd, ".ssh/config")], host: `${TASK.name}.dekuper`, to: "/var/tmp/copy" },
    { ...ends.use(await startOpenSsh(join(cwd, "sshd"))), to: join(cwd, "copy") },
  ].map((way) => ({ ...way, times: [] as number[] }));
  for (let turn = 0; turn < runs; turn++)
    for (const { ssh, host, to, times } of ways) {
      await run("ssh", ...ssh.slice(1), host, "rm", "-rf", to); // the first also waits for the run's start
      const began = performance.now();
      await run("rsync", "-a", "-e", ssh.join(" "), "data/", `${host}:${to}`);
      times.push(Math.round(performance.now() - began));
      say(`rsync to ${host}: ${times.at(-1)} ms`);
    }
  const [oursMs = 0, bareMs = 0] = ways.map(({ times }) => quantile(times, 0.5));
  return { oursMs, bareMs, ratio: rounded(bareMs / oursMs) };
}

/** Debian's Slurm as one node with eight counted GPUs. It is only unpacked, and runs in namespaces of its own. */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { shellQuote } from "@dekuper/protocol";
import { defaultCacheDir } from "../../packages/kubernetes/src/layout.ts";
import { Program } from "../../test/kit/program.ts";
import { cleanedUp } from "../clean-up.ts";
import { GPUS, type Member, type Scheduler } from "./scheduler.ts";

/** What Slurm's guide to high throughput advises. Accounting, which it would turn off, is off by default. */
const ADVISED = ["SchedulerType=sched/builtin", "MinJobAge=5", "SlurmctldDebug=error", "SlurmdDebug=error"];

const NO_DELAYS = "batch_sched_delay=0,sched_min_interval=0,sched_interval=1";

/** Lines of `slurm.conf`, by the name of a tuning. */
export const TUNINGS = {
  defaults: [],
  "the guide's sample": [
    ...ADVISED,
    "SchedulerParameters=batch_sched_delay=20,partition_job_depth=500,sched_max_job_start=200,sched_min_interval=2000000",
  ],
  "no delays": [...ADVISED, `SchedulerParameters=${NO_DELAYS}`],
  "backfill without delays": [
    `SchedulerParameters=${NO_DELAYS},bf_interval=1,bf_resolution=1,default_queue_depth=1000`,
  ],
} as const satisfies Record<string, readonly string[]>;
export type Tuning = keyof typeof TUNINGS;

/** Downloads the packages and whatever they need that this machine lacks. */
const UNPACK = `names=$(apt-get install --print-uris -qq --reinstall --no-install-recommends \\
    slurmctld slurmd slurm-client slurm-wlm-basic-plugins munge libmunge2 | cut -d' ' -f2 | cut -d_ -f1)
  apt-get download -qq $names 2>/dev/null
  for file in *.deb; do dpkg -x "$file" .; rm "$file"; done
  for name in slurmctld slurmd slurmstepd; do [ -e usr/sbin/$name ] || ln -s $name-wlm usr/sbin/$name; done`;

const SERVE = `ip link set lo up; ip address add 127.0.0.2/8 dev lo; hostname localhost
  mount -t overlay -o "lowerdir=$0/usr:/usr" overlay /usr
  mkdir state spool; for gpu in $(seq 0 ${GPUS - 1}); do mknod gpu$gpu c 1 3; done
  munged --force --num-threads 10 --key-file "$PWD/munge.key" --socket "$PWD/munge.socket" \\
    --pid-file "$PWD/munge.pid" --log-file "$PWD/munge.log" --seed-file "$PWD/munge.seed"
  slurmctld; slurmd -N localhost
  until [ "$(sinfo -ho %t 2>/dev/null)" = idle ]; do sleep 0.2; done
  echo "ready: $(sinfo --version)"; while :; do sleep 1000 & wait; done`;

const configOf = (folder: string, tuning: Tuning): string =>
  [
    "ClusterName=bench",
    "SlurmctldHost=localhost(127.0.0.1)",
    `AuthInfo=socket=${folder}/munge.socket`,
    `StateSaveLocation=${folder}/state`,
    `SlurmdSpoolDir=${folder}/spool`,
    ...["Slurmctld", "Slurmd"].flatMap((name) => [
      `${name}PidFile=${folder}/${name}.pid`,
      `${name}LogFile=${folder}/${name}.log`,
    ]),
    "ProctrackType=proctrack/linuxproc",
    "TaskPlugin=task/none",
    "SelectType=select/cons_tres",
    "SelectTypeParameters=CR_CPU",
    "SlurmdParameters=config_overrides",
    "GresTypes=gpu",
    "MaxArraySize=10001",
    "MaxJobCount=20000",
    ...TUNINGS[tuning],
    `NodeName=localhost NodeAddr=127.0.0.1 CPUs=64 Gres=gpu:${GPUS}`,
    "PartitionName=all Nodes=ALL Default=YES",
    "",
  ].join("\n");

function unpackedSlurm(): string {
  const folder = join(defaultCacheDir(), "slurm");
  if (existsSync(folder)) return folder;
  mkdirSync(defaultCacheDir(), { recursive: true });
  const cwd = mkdtempSync(`${folder}-`);
  execFileSync("sh", ["-ec", UNPACK], { cwd });
  renameSync(cwd, folder);
  return folder;
}

/** Starts Slurm. Disposing ends its process namespace, and with it every daemon and job. */
export function startSlurm(tuning: Tuning): Promise<Scheduler & { readonly version: string }> {
  return cleanedUp(async () => {
    await using stack = new AsyncDisposableStack();
    const cwd = mkdtempSync(join(tmpdir(), "dekuper-slurm-"));
    stack.defer(() => rmSync(cwd, { recursive: true, force: true }));
    const env = { SLURM_CONF: join(cwd, "slurm.conf") };
    writeFileSync(env.SLURM_CONF, configOf(cwd, tuning));
    writeFileSync(join(cwd, "gres.conf"), `Name=gpu File=${cwd}/gpu[0-${GPUS - 1}]\n`);
    writeFileSync(join(cwd, "munge.key"), randomBytes(128), { mode: 0o600 });
    const namespaces = ["--net", "--uts", "--mount-proc", "--pid", "--fork", "--kill-child"];
    const server = stack.use(
      new Program("unshare", [...namespaces, "sh", "-ec", SERVE, unpackedSlurm()], { cwd, env }),
    );
    const version = await server.untilFound("Slurm", () => /^ready: \S+ (\S+)/m.exec(server.stdout())?.[1]);
    const { pid } = server.child;
    const inside = [
      "--target",
      `${pid}`,
      "--net",
      "--uts",
      "--mount",
      `--pid=/proc/${pid}/ns/pid_for_children`,
    ];
    const owned = stack.move();
    return {
      name: "Slurm",
      version,
      async member(): Promise<Member> {
        const folder = mkdtempSync(join(cwd, "member-"));
        const array = (command: string, count: number, batch: string): string =>
          `sbatch -Q --gres gpu:1 -t 5 --array 1-${count} -o ${batch}-%a.log --wrap ${shellQuote(command)}`;
        return {
          folder,
          marker: `SLURM_CONF=${env.SLURM_CONF}`,
          shell: (lines) =>
            owned.use(
              new Program("nsenter", [...inside, "bash", "-ec", `cd "$0"\n${lines}`, folder], { env }),
            ),
          submit: ({ name, command, gpus, limitMinutes }, batch) =>
            `sbatch -Q -J ${name} --gres gpu:${gpus} -t ${limitMinutes} -o ${batch}-%j.log --wrap ${shellQuote(command)}`,
          list: array,
          sweep: array,
          logsOf: (batch) => `${batch}-*.log`,
        };
      },
      [Symbol.asyncDispose]: () => owned.disposeAsync(),
    };
  });
}

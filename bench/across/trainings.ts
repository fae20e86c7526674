import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { defaultCacheDir, ensureImage } from "@dekuper/kubernetes";
import { METRICS_FILE, readMetrics } from "@dekuper/protocol";
import { runCommand } from "../../devnet/kubernetes/src/machine/command.ts";
import { root } from "../../test/lib/run-suite.ts";
import { Line } from "./line.ts";

/** What one provider of a training has measured. */
export interface Trained {
  /** Final loss of the common model on text that it was not trained on. */
  readonly loss: number;
  /** Share of the time that was not lost to syncs. */
  readonly computeShare: number;
  /** What a sync moves, in MB. */
  readonly syncMB: number;
}

interface Training {
  readonly providers: 1 | 2;
  /** At each provider. */
  readonly processes: number;
  readonly env: Readonly<Record<string, string>>;
}

const SHELL = `
  for name in null zero urandom; do mount --bind /dev/$name "$0/dev/$name"; done
  mount -t proc proc "$0/proc"
  mkdir -p "$0/dev/shm"
  mount -t tmpfs shm "$0/dev/shm"
  exec chroot "$0" env -i "$@"`;

/** Runs examples/train-across with the Python of the test image. It needs no cluster, but root. */
export class Trainings implements AsyncDisposable {
  /** The image's files. */
  private readonly tree: string;

  private constructor(tree: string) {
    this.tree = tree;
  }

  static async open(): Promise<Trainings> {
    const { tar } = await ensureImage("torch", { cacheDir: defaultCacheDir() });
    const tree = await mkdtemp(join(tmpdir(), "dekuper-torch-"));
    const layer = `$(tar -tvf "$0" | sort -nk 3 | tail -n 1 | awk '{ print $6 }')`; // the largest file
    await runCommand("sh", ["-c", `tar -xOf "$0" ${layer} | tar -xC "$1" --exclude "./dev/*"`, tar, tree]);
    for (const device of ["null", "zero", "urandom"]) await writeFile(join(tree, "dev", device), "");
    await writeFile(join(tree, "etc/hosts"), `127.0.0.1 localhost\n${Line.address} worker-0\n`);
    return new Trainings(tree);
  }

  /** Trains at both ends of an open line, or without one at a single provider. Returns the figures of provider 0. */
  async train(training: Training): Promise<Trained> {
    const providers = Array.from({ length: training.providers }, (_, provider) => provider);
    const [first] = await Promise.all(providers.map((provider) => this.trainAt(provider, training)));
    if (first === undefined) throw new Error("There is no provider.");
    return first;
  }

  private async trainAt(provider: number, { providers, processes, env }: Training): Promise<Trained> {
    const place = `/train-${providers}-${provider}`;
    const folder = join(this.tree, place);
    await mkdir(folder);
    await cp(join(root, "examples/train-across"), folder, { recursive: true });
    const variables = {
      PATH: "/usr/local/bin:/usr/bin:/bin",
      HOME: "/tmp",
      USER: "task",
      OMP_NUM_THREADS: "1",
      GLOO_SOCKET_IFNAME: "lo",
      DEKUPER_PROVIDER: `${provider}`,
      DEKUPER_PROVIDERS: `${providers}`,
      ...env,
    };
    const settings = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
    const script = `cd ${place} && torchrun --master-port 29501 --nproc-per-node ${processes} train.py`;
    const inside = providers === 1 ? [] : ["ip", "netns", "exec", Line.namespaces[provider] ?? ""];
    const words = [...inside, "sh", "-ec", SHELL, this.tree, ...settings, "sh", "-c", script];
    const [command = "", ...args] = words;
    await runCommand(command, args, { endsWholeWithUs: true });
    return figuresOf(await readFile(join(folder, METRICS_FILE), "utf8"));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await rm(this.tree, { recursive: true });
  }
}

function figuresOf(text: string): Trained {
  const metrics = readMetrics(text);
  const valuesOf = (name: string) => (metrics.get(name) ?? []).map(({ value }) => value);
  const sumOf = (name: string) => valuesOf(name).reduce((sum, value) => sum + value, 0);
  const trained = sumOf("trainSeconds");
  return {
    loss: valuesOf("loss").at(-1) ?? Number.NaN,
    computeShare: trained / (trained + sumOf("syncSeconds")),
    syncMB: valuesOf("syncMB").at(-1) ?? Number.NaN,
  };
}

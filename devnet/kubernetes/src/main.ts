// Runs a bare cluster of packages/kubernetes, for its developers.
import { parseArgs } from "node:util";
import {
  clusterStatus,
  defaultCacheDir,
  ensureBinaries,
  KubernetesError,
  prepareCluster,
  printProgress,
  startCluster,
  stopCluster,
} from "@dekuper/kubernetes";

const USAGE = `node devnet/kubernetes/src/main.ts COMMAND [options]

  build                      install or build every program into the cache
  images                     make every program and image in the cache
  up      --state DIR        start a cluster and print its kubeconfig
  status  --state DIR        print what runs
  down    --state DIR        stop the cluster and leave nothing behind

  --name NAME     cluster's and node's name [dekuper]
  --gpus N        simulated GPUs [0]
  --gang          have the PodGroup API: pods start together or not at all
  --torch         have the torch image too
  --remove        with down: delete the state folder
  --cache DIR     [\${XDG_CACHE_HOME:-~/.cache}/dekuper]

DEKUPER_KUBERNETES=source builds the newest Kubernetes even if conda is on the PATH. So does --gang.`;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    state: { type: "string" },
    cache: { type: "string", default: defaultCacheDir() },
    name: { type: "string", default: "dekuper" },
    gpus: { type: "string", default: "0" },
    gang: { type: "boolean", default: false },
    torch: { type: "boolean", default: false },
    remove: { type: "boolean", default: false },
  },
});

const onProgress = printProgress();

function stateDir(): string {
  if (values.state) return values.state;
  console.error(`--state DIR is missing\n\n${USAGE}`);
  process.exit(2);
}

async function up(): Promise<void> {
  const count = Number(values.gpus);
  const cluster = await startCluster({
    name: values.name,
    stateDir: stateDir(),
    cacheDir: values.cache,
    gang: values.gang,
    images: values.torch ? ["busybox", "torch"] : ["busybox"],
    onProgress,
    ...(count > 0 ? { gpus: { count, product: "NVIDIA-H100-80GB-HBM3", memoryMiB: 81_559 } } : {}),
  });
  for (const image of cluster.images) console.error(`image ${image.reference}`);
  console.log(`export KUBECONFIG=${cluster.kubeconfigPath}`);
}

const commands: Record<string, () => Promise<void>> = {
  up,
  build: async () => {
    const folder = await ensureBinaries({ cacheDir: values.cache, gang: values.gang, onProgress });
    console.log(folder);
  },
  images: async () => {
    const wanted = { cacheDir: values.cache, gang: values.gang, onProgress };
    const { images } = await prepareCluster({ ...wanted, images: ["busybox", "torch"] });
    for (const { reference } of images) console.log(reference);
  },
  status: async () => console.log(JSON.stringify(await clusterStatus(stateDir()), undefined, 2)),
  down: async () => {
    await stopCluster(stateDir(), { remove: values.remove });
  },
};

const command = commands[positionals[0] ?? ""];
if (!command) {
  console.error(USAGE);
  process.exit(2);
}
try {
  await command();
} catch (error) {
  if (!(error instanceof KubernetesError)) throw error;
  console.error(`${error.code}: ${error.message}`);
  if (error.hint) console.error(`  ${error.hint}`);
  console.error(JSON.stringify(error.details, undefined, 2));
  process.exit(1);
}

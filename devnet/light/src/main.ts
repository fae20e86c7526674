/** The one process of a light cluster: `node main.ts SETTINGS_FILE`. It sends its port to its parent, and ends with SIGTERM. */
import { readFileSync, rmSync, statfsSync } from "node:fs";
import { availableParallelism, totalmem } from "node:os";
import { GPU_RESOURCE, gpuLabels } from "../../../packages/kubernetes/src/devices/gpus.ts";
import { type Node, ObjectStore } from "./api/objects.ts";
import { createApiServer } from "./api/server.ts";
import { reconcile } from "./controllers.ts";
import { Kubelet } from "./kubelet.ts";
import type { ClusterSettings } from "./settings.ts";

/** Deadlines pass without a change of any object. */
const RESYNC_MS = 1_000;

function nodeOf({ name, gpus, images, podsDir }: ClusterSettings): Node {
  const disk = statfsSync(podsDir);
  const allocatable = {
    cpu: String(availableParallelism()),
    memory: String(totalmem()),
    "ephemeral-storage": String(disk.blocks * disk.bsize),
    pods: "1000",
    [GPU_RESOURCE]: String(gpus.count),
  };
  return {
    metadata: {
      name,
      labels: { ...gpuLabels(gpus), "kubernetes.io/arch": process.arch === "x64" ? "amd64" : process.arch },
    },
    status: {
      allocatable,
      conditions: [{ type: "Ready", status: "True" }],
      images: images.map(({ reference }) => ({ names: [reference] })),
    },
  };
}

const settings: ClusterSettings = JSON.parse(readFileSync(process.argv[2] ?? "", "utf8"));
const store = new ObjectStore();
const kubelet = new Kubelet(store, settings);
const server = createApiServer(store, settings, (pod) => kubelet.agentSocketOf(pod));
let isStopping = false;
let isPassQueued = false;

function requestPass(): void {
  if (isPassQueued) return;
  isPassQueued = true;
  setImmediate(() => {
    isPassQueued = false;
    if (isStopping) for (const pod of store.list("pods")) store.delete("pods", pod, 0);
    else reconcile(store, Date.now());
    kubelet.reconcile();
    if (isStopping && store.list("pods").length === 0) {
      rmSync(settings.podsDir, { recursive: true, force: true });
      process.exit();
    }
  });
}

store.on("change", requestPass).save("nodes", nodeOf(settings));
setInterval(requestPass, RESYNC_MS);
process.on("SIGTERM", () => {
  isStopping = true;
  server.close().closeAllConnections();
  requestPass();
});
server.listen(0, "127.0.0.1", () => process.send?.(server.address()));

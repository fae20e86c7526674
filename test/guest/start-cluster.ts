/** Runs in a guest: starts a workstation's cluster in the given folder, and prints what its trial pod has found. */
import { defaultCacheDir, startCluster } from "@dekuper/kubernetes";
import { runTrialPod } from "../../oracle/src/index.ts";
import { tryCluster } from "../../packages/provision/src/trial.ts";

const [stateDir = ""] = process.argv.slice(2);
const { images } = await startCluster({
  name: "guest",
  stateDir,
  cacheDir: defaultCacheDir(),
  images: ["busybox"],
  internet: true,
  workstation: { memoryBytes: 2 ** 30, diskBytes: 2 ** 30 },
});
const agent = images.find(({ name }) => name === "agent")?.reference ?? "";
console.log(JSON.stringify(await tryCluster(runTrialPod, stateDir, agent)));

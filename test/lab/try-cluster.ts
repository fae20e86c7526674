import { runTrialPod } from "../../oracle/src/index.ts";
import { tryCluster } from "../../packages/provision/src/trial.ts";

export const tryWithDaemon = (stateDir: string, agentImage: string) =>
  tryCluster(runTrialPod, stateDir, agentImage);

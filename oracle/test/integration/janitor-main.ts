import { stopCluster } from "../../../packages/kubernetes/src/stop.ts";

/**
 * Runs beside an embedded cluster, in a session of its own. When the process that holds its standard input has ended, also by
 * Ctrl-C or kill -9, it stops the cluster and deletes its folder.
 */
const [stateDir = ""] = process.argv.slice(2);
for await (const _ of process.stdin);
await stopCluster(stateDir, { remove: true });

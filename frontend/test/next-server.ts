import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { startDetached } from "../../cli/src/base/processes.ts";
import { freePort } from "../../devnet/market/src/ports.ts";
import { stopProcess, untilReady } from "../../devnet/market/src/processes.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";

/** Serves the app of the checkout `root` with `next build` and `next start`. */
export async function serveWithNext(root: string, network: unknown, { isBuiltOnce = false } = {}) {
  const [cwd, next] = [join(root, "frontend"), join(root, "node_modules/next/dist/bin/next")];
  const folder = scratchFolder({ "network.json": JSON.stringify(network) });
  const env = { NEXT_TELEMETRY_DISABLED: "1", DEKUPER_NETWORK_FILE: join(folder, "network.json") };
  if (!isBuiltOnce || !existsSync(join(cwd, ".next/prerender-manifest.json")))
    await promisify(execFile)(process.execPath, [next, "build"], { cwd, env: { ...process.env, ...env } });
  const port = await freePort();
  const url = `http://localhost:${port}`;
  const args = [next, "start", "--hostname", "127.0.0.1", "--port", `${port}`];
  const server = startDetached({
    name: "next",
    file: process.execPath,
    args,
    cwd,
    env,
    logFile: join(folder, "log"),
  });
  await untilReady(server, async () => (await fetch(url)).ok, { timeoutMs: 180_000 });
  return {
    url,
    port,
    networkFile: env.DEKUPER_NETWORK_FILE,
    [Symbol.asyncDispose]: () => stopProcess(server),
  };
}

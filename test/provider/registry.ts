/** A founder's registry for tests: Debian's docker-registry, which chosen programs and clusters reach by one name. */

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { clusterLayout } from "@dekuper/kubernetes";
import { freePort } from "../../devnet/market/src/ports.ts";
import {
  introduceRegistry,
  LOGIN,
  mountsOf,
  prepareRegistry,
  REGISTRY_NAME,
  serveRegistry,
} from "../../packages/kubernetes/test/internet/docker-registry.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { Program } from "../kit/program.ts";

export interface FoundersRegistry {
  /** `registry.example.org:PORT`. */
  readonly host: string;
  readonly login: typeof LOGIN;
  /** Starts a program that finds and trusts the registry, as its children do. Other programs do not know the name. */
  readonly start: (...how: ConstructorParameters<typeof Program>) => Program;
  /** Lets a running cluster pull from it. Call it before that cluster's first pull. */
  serve(stateDir: string): Promise<void>;
  /** From now on, nobody needs a login. */
  makePublic(): Promise<void>;
  stop(): Promise<void>;
}

/** Starts an empty registry, which wants the login for each request. */
export async function startRegistry(): Promise<FoundersRegistry> {
  const [dir, port] = [scratchFolder(), await freePort()];
  prepareRegistry(dir);
  const addr = `127.0.0.1:${port}`;
  const script = `${mountsOf(dir, "127.0.0.1")} && exec "$@"`;
  let stop = await serveRegistry(dir, { addr });
  return {
    host: `${REGISTRY_NAME}:${port}`,
    login: LOGIN,
    start: (file, args, options) =>
      new Program("unshare", ["--mount", "sh", "-c", script, "sh", file, ...args], options),
    serve: async (stateDir) => introduceRegistry(stateDir, dir, await forwardToCluster(stateDir, port)),
    makePublic: async () => {
      await stop();
      stop = await serveRegistry(dir, { addr, isPublic: true });
    },
    stop: () => stop(),
  };
}

/** Opens a port of the loopback address at this machine's end of a cluster's link too. Returns that end's address. */
export async function forwardToCluster(stateDir: string, port: number): Promise<string> {
  const { addresses } = JSON.parse(readFileSync(clusterLayout(stateDir).clusterFile, "utf8"));
  const [host] = addresses.hostCidr.split("/");
  const server = createServer((from) => {
    const to = connect(port, "127.0.0.1");
    for (const end of [from, to]) end.on("error", () => [from, to].map((socket) => socket.destroy())).unref();
    from.pipe(to).pipe(from);
  });
  await once(server.listen(port, host).unref(), "listening");
  return host;
}

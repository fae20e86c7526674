/** A company's network: a namespace whose only way out is Debian's tinyproxy. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, writeFile } from "node:fs/promises";
import { connect, type Server } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { LOCAL_MARKET } from "@dekuper/protocol";
import { freePort } from "../../devnet/market/src/ports.ts";
import { Program } from "../kit/program.ts";
import { until } from "../kit/until.ts";
import { installTinyproxy } from "../provider/programs.ts";

export const PROXY = "127.0.0.1:3128";

/** Holds the namespace, and hands a port of it to this process. */
const HOLDER = `const server = require("node:net").createServer().listen(3128, "127.0.0.1", () => process.send("", server, () => server.close()));
  process.on("disconnect", () => process.exit());`;

export interface Office extends Disposable {
  /** Runs a script of `sh` in the namespace. */
  run(script: string, env: Readonly<Record<string, string>>): Program;
  /** How many tunnels the proxy has opened to a port. */
  tunnelsTo(port: number): Promise<number>;
}

/** The proxy wants the login `ada:secret`, and leads `LOCAL_MARKET.host` to this machine. `ports`: the only ones that it serves. */
export async function openOffice(parent: string, ports: readonly number[]): Promise<Office> {
  const [cwd, port] = [await mkdtemp(join(parent, "office-")), await freePort()];
  const settings = [
    `Port ${port}`,
    "Listen 127.0.0.1",
    "BasicAuth ada secret",
    'LogFile "log"',
    "LogLevel Info",
  ];
  await writeFile(
    join(cwd, "conf"),
    [...settings, ...ports.map((open) => `ConnectPort ${open}`), ""].join("\n"),
  );
  await writeFile(join(cwd, "hosts"), `127.0.0.1 localhost ${LOCAL_MARKET.host}\n`);
  const serve = 'mount --bind hosts /etc/hosts && exec "$0" -d -c conf';
  const proxy = spawn("unshare", ["--mount", "sh", "-c", serve, await installTinyproxy()], {
    cwd,
    stdio: "inherit",
  });
  const log = () => readFile(join(cwd, "log"), "utf8").catch(() => "");
  await until("tinyproxy listens", async () => /Accepting connections/.test(await log()));
  const hold = ["--net", "sh", "-c", 'ip link set lo up && exec "$0" -e "$1"', process.execPath, HOLDER];
  const holder = spawn("unshare", hold, { stdio: ["ignore", "inherit", "inherit", "ipc"] });
  const [, server] = (await once(holder, "message")) as [string, Server];
  server.on("connection", (near) => pipeline(near, connect(port, "127.0.0.1"), near, () => undefined));
  return {
    run: (script, env) =>
      new Program("nsenter", [`--net=/proc/${holder.pid}/ns/net`, "sh", "-ec", script], { env, cwd }),
    tunnelsTo: async (to) => (await log()).split(`CONNECT ${LOCAL_MARKET.host}:${to} `).length - 1,
    [Symbol.dispose]() {
      server.close();
      for (const child of [holder, proxy]) child.kill("SIGKILL");
    },
  };
}

/** Serves a mock as huggingface.co, in a network namespace without a way out. Daemons download only from public addresses. */
import { execFileSync } from "node:child_process";
import { getServers } from "node:dns";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import { isIPv4 } from "node:net";
import { join } from "node:path";
import type { MockHub } from "../../packages/client/test/mock-hub.ts";
import { serveNames } from "../../packages/kubernetes/test/internet/dns.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { enterNewNetwork } from "./own-network.ts";

export const ADDRESS = "93.184.215.16";
const HOSTS = ["huggingface.co", "cdn.hf.co"];

/** Starts this program again in that namespace: see `enterNewNetwork`. Its children trust the mock, and have no login. */
export async function enterNetworkWithHub(
  hub: MockHub,
  prepare: () => Promise<unknown> = async () => undefined,
): Promise<void> {
  await enterNewNetwork(prepare);
  const resolver = getServers().find(isIPv4) ?? "127.0.0.1";
  const input = `link set lo up\naddress replace ${resolver}/32 dev lo\naddress add ${ADDRESS}/32 dev lo\n`;
  execFileSync("ip", ["-batch", "-"], { input });
  (await serveNames(resolver, Object.fromEntries(HOSTS.map((host) => [host, ADDRESS])))).unref();
  const cwd = scratchFolder();
  const names = HOSTS.map((host) => `DNS:${host}`).join();
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=hub -keyout key -out cert -addext subjectAltName=${names}`;
  execFileSync("openssl", request.split(" "), { cwd, stdio: "pipe" });
  const [key, cert] = ["key", "cert"].map((name) => readFileSync(join(cwd, name)));
  await once(createServer({ key, cert }, hub.listener).listen(443, ADDRESS).unref(), "listening");
  hub.cdn = "https://cdn.hf.co";
  for (const name of Object.keys(process.env))
    if (/^HF_|^HUGGING_FACE|_proxy$/i.test(name)) delete process.env[name];
  Object.assign(process.env, { NODE_EXTRA_CA_CERTS: join(cwd, "cert"), HF_HOME: cwd });
}

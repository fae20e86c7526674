import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { stopChild } from "@dekuper/protocol/host";
import { KubeConfig } from "@kubernetes/client-node";
import { ensureCondaPrograms, findConda } from "../../../packages/kubernetes/src/build/conda.ts";
import { endingWithUs } from "../../../packages/kubernetes/src/machine/command.ts";
import { eventually } from "../../../packages/kubernetes/test/processes.ts";
import { supportsUserNamespaces } from "../../src/cluster/abilities.ts";
import { KubernetesApi } from "../../src/cluster/api/kubernetes-api.ts";

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

/** Starts only etcd and the API server of conda-forge's Kubernetes, on loopback, until the test ends. */
async function startApiServer(t: TestContext, flags: readonly string[]): Promise<KubernetesApi> {
  const binDir = await ensureCondaPrograms({ cacheDir: defaultCacheDir() });
  const cwd = mkdtempSync(join(tmpdir(), "dkp-api-"));
  const run = (name: string, ...args: string[]) => {
    const [program = "", ...rest] = endingWithUs([join(binDir, name), ...args], "KILL");
    return spawn(program, rest, { cwd, stdio: "ignore" });
  };
  const token = randomUUID();
  writeFileSync(join(cwd, "tokens"), `${token},admin,admin,system:masters\n`);
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  writeFileSync(join(cwd, "key"), privateKey.export({ type: "sec1", format: "pem" }));
  const [etcd, port] = ["unix://etcd:0", await freePort()];
  const children = [
    run(
      "etcd",
      `--listen-client-urls=${etcd}`,
      `--advertise-client-urls=${etcd}`,
      "--listen-peer-urls=unix://peer:0",
    ),
    run(
      "kube-apiserver",
      `--etcd-servers=unix://${cwd}/etcd:0`,
      "--bind-address=127.0.0.1",
      "--advertise-address=127.0.0.1",
      "--endpoint-reconciler-type=none",
      `--secure-port=${port}`,
      "--cert-dir=.",
      "--token-auth-file=tokens",
      "--service-account-key-file=key",
      "--service-account-signing-key-file=key",
      "--service-account-issuer=https://localhost",
      ...flags,
    ),
  ];
  t.after(async () => {
    await Promise.all(children.map((child) => stopChild(child, 0)));
    rmSync(cwd, { recursive: true, force: true });
  });
  const config = new KubeConfig();
  const cluster = { name: "test", server: `https://127.0.0.1:${port}`, skipTLSVerify: true };
  config.loadFromClusterAndUser(cluster, { name: "admin", token });
  const api = new KubernetesApi(config, 180_000);
  await eventually("the API server", () => api.get("/api/v1/namespaces/default", t.signal));
  return api;
}

const hasStock = process.arch === "x64" && findConda(process.env) !== undefined;

describe("Kubernetes before 1.35", { skip: !hasStock && "needs conda on x64" }, () => {
  for (const hasGate of [true, false]) {
    it(`${hasGate ? "lets tasks be root with" : "keeps tasks from being root without"} its feature gate`, async (t) => {
      const api = await startApiServer(t, [`--feature-gates=UserNamespacesPodSecurityStandards=${hasGate}`]);
      assert.equal(await supportsUserNamespaces(api, "localhost/agent:1", t.signal), hasGate);
    });
  }
});

import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { parseConfig } from "../../src/config/load.ts";
import { checkSettings } from "../../src/monitoring/doctor/settings-check.ts";
import { chain } from "./chain.ts";
import { startOracle } from "./running-oracle.ts";

it("the check beside a running daemon refuses the settings with which the next one would not start", async (t) => {
  const { stateDir, node } = await startOracle(t);
  const empty = scratchFolder();
  const { network } = chain;
  const settings = {
    ...{ network, stateDir: stateDir(), keystore: join(empty, "none"), owner: chain.deployer.address },
    ...{ provider: "Test", rates: { vCpuHour: 1 }, agentImage: `localhost/agent@sha256:${"aa".repeat(32)}` },
  };
  const check = (change: object) => checkSettings(parseConfig({ ...settings, ...change }), t.signal);
  const deployed = (change: object) => ({
    network: { ...network, deployment: { ...network.deployment, ...change } },
  });
  await check({});
  await assert.rejects(check({ partsPort: 4_001 }), /name TCP port 4001 twice/);
  await assert.rejects(check({ httpHost: "192.0.2.1" }), /192\.0\.2\.1 is no address of this machine/);
  await assert.rejects(check({ tls: { certFile: empty, keyFile: empty } }), /no certificate with its key/);
  await assert.rejects(check({ internet: { proxy: "http://127.0.0.1:3128" } }), /internet\.proxy/);
  await assert.rejects(check(deployed({ chainId: 5 })), { code: "NETWORK_MISMATCH" });
  await assert.rejects(check(deployed({ taskRegistry: node })), /belongs to another deployment/);
  await assert.rejects(
    check({ keystore: join(stateDir(), "../key.json"), owner: node }),
    /^DekuperError: owner: got .* but the node was registered for/,
  );
});

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { labHostReader } from "../../src/cluster/lab-hosts.ts";
import { caCertificatesFor } from "../../src/cluster/private-hosts.ts";

/** A workstation whose DNS and network file tests may change. */
function aWorkstation(dns: Record<string, string>) {
  const state = { dns, privateHosts: [] as string[], nowMs: 0 };
  const lookUp = async (host: string) => [state.dns[host] ?? assert.fail("ENOTFOUND")];
  const read = labHostReader(
    { labHosts: () => state },
    async () => ({ lookUp, cluster: ["198.19.0.2"], own: ["10.0.0.5"], fromPods: ["198.19.0.1"] }),
    () => state.nowMs,
  );
  return {
    state,
    read: async () => (await read()).map(({ host, port, addresses }) => `${host}:${port}=${addresses}`),
  };
}

describe("a lab's private hosts", () => {
  it("open and close with the network file, also on the workstation itself", async () => {
    const { state, read } = aWorkstation({
      "git.test": "10.0.0.8",
      "self.test": "127.0.1.1",
      "lan.test": "10.0.0.5",
    });
    assert.deepEqual(await read(), []);
    state.privateHosts = ["git.test", "self.test:5000", "lan.test:22"];
    assert.deepEqual(await read(), [
      "git.test:443=10.0.0.8",
      "self.test:5000=198.19.0.1",
      "lan.test:22=198.19.0.1",
    ]);
    state.privateHosts = ["git.test"];
    assert.deepEqual(await read(), ["git.test:443=10.0.0.8"]);
  });

  it("keep their last address while DNS fails, and get none that is link-local", async () => {
    const { state, read } = aWorkstation({ "git.test": "10.0.0.8", "link.test": "169.254.7.7" });
    state.privateHosts = ["git.test", "link.test"];
    await read();
    Object.assign(state, { dns: {}, nowMs: 60_000 });
    assert.deepEqual(await read(), ["git.test:443=10.0.0.8"]);
  });

  it("bring their authorities only to tasks that may reach one", () => {
    const options = { labHosts: () => ({ privateHosts: ["git.test"], privateCa: "LAB" }) };
    assert.equal(caCertificatesFor(["git.test"], options), "LAB");
    assert.equal(caCertificatesFor(["pypi.org"], options), undefined);
    assert.equal(
      caCertificatesFor(["*"], { ...options, privateHosts: ["a.test"], privateCa: "OWN" }),
      "OWN\nLAB",
    );
  });
});

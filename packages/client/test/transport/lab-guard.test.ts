import assert from "node:assert/strict";
import { it } from "node:test";
import { permittedAddresses } from "../../src/transport/lab-guard.ts";

const NAMES: Record<string, string[]> = {
  self: ["127.0.1.1"],
  both: ["127.0.1.1", "10.0.0.2"],
  gpu2: ["fd12::2"],
};
const permitted = (multiaddrs: string[], { isEndorsed = true, isBrowser = false } = {}) =>
  permittedAddresses(
    { node: "0x1", multiaddrs },
    {
      wasEndorsed: async () => isEndorsed,
      resolveHost: isBrowser ? undefined : async (host) => NAMES[host] ?? [],
    },
  );

it("dials private addresses only for a node that the founder has endorsed", async () => {
  const own = [
    "/ip4/10.0.0.2/tcp/1",
    "/ip6/fd12::2/tcp/1/ws",
    "/ip4/10.0.0.2/udp/1/webrtc-direct/certhash/uEi-_",
    "/dns/gpu2/tcp/1/tls/ws",
  ];
  for (const isBrowser of [false, true]) {
    assert.deepEqual(await permitted(own, { isBrowser }), own);
    await assert.rejects(permitted(own, { isBrowser, isEndorsed: false }), /has not endorsed it/);
  }
  assert.deepEqual(await permitted([...own, "/ip4/11.0.0.1/tcp/1"], { isEndorsed: false }), [
    "/ip4/11.0.0.1/tcp/1",
  ]);
});

it("dials no loopback or link-local address, even for an endorsed node", async () => {
  const hosts = [
    "/ip4/127.0.0.1",
    "/ip4/169.254.7.7",
    "/ip6/::ffff:7f00:1",
    "/dns4/localhost",
    "/dns4/self",
    "/dns4/127.1",
  ];
  const others = [
    "/unix/socket",
    "/ip4/10.0.0.2/tcp/1/tls/sni/localhost/ws",
    "/dns/both/tcp/1/wss",
    "/dnsaddr/gpu2",
  ];
  await assert.rejects(permitted([...hosts.map((host) => `${host}/tcp/1`), ...others]), /only loopback/);
});

it("leaves a name that only the proxy resolves to the proxy, if its node is endorsed", async () => {
  const node = { node: "0x1" as const, multiaddrs: ["/dns4/gpu2/tcp/1"] };
  const guard = (isEndorsed: boolean) => ({
    wasEndorsed: async () => isEndorsed,
    resolveHost: async () => undefined,
  });
  assert.deepEqual(await permittedAddresses(node, guard(true)), node.multiaddrs);
  await assert.rejects(permittedAddresses(node, guard(false)), /has not endorsed it/);
});

it("dials the address that it has checked, instead of the name", async () => {
  assert.deepEqual(await permitted(["/dns4/both/tcp/1/ws", "/dns/gpu2/tcp/1"]), [
    "/ip4/10.0.0.2/tcp/1/ws",
    "/ip6/fd12::2/tcp/1",
  ]);
});

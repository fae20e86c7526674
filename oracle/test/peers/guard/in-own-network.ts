/** Tests that guard.test.ts runs in a new network namespace, where every address leads to a listener of this process. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createSocket } from "node:dgram";
import dns from "node:dns/promises";
import { once } from "node:events";
import { syncBuiltinESMExports } from "node:module";
import { createServer } from "node:net";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { beforeEach, describe, it, mock } from "node:test";
import { encodeFrame } from "@dekuper/protocol";
import { toCidr, useProxy } from "@dekuper/protocol/node";
import { multiaddr } from "@multiformats/multiaddr";
import { generatePrivateKey } from "viem/accounts";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { systemClock } from "../../../src/base/clock.ts";
import { ownSubnets } from "../../../src/base/own-subnets.ts";
import { peerIdOfNode } from "../../../src/peers/dialer.ts";
import { DialPolicy } from "../../../src/peers/guard/policy.ts";
import { MeshRelay } from "../../../src/peers/mesh/relay.ts";
import { labAddressOf } from "../../../src/peers/reach/lab-address.ts";
import { openDialPolicy } from "../../../src/startup/dial-policy.ts";
import { aStore, storeProgram } from "../../stores.ts";
import { eventually, PATIENT_MS, Registry, started, startTestNode } from "../network.ts";
import { startStranger } from "../stranger.ts";
import { startWebRtcCaller } from "./webrtc-caller.ts";

assert.deepEqual(Object.keys(networkInterfaces()), [], "This program needs an empty network namespace.");
const [PUBLIC, CLUSTER, ANNOUNCED, NEIGHBOUR] = ["11.0.0.1", "11.0.0.2", "11.0.0.3", "12.0.0.2"] as const;
const [LAN, ALLOWED, LISTED] = ["192.168.7.1", "10.8.0.5", "10.9.0.5"] as const;
const CLOSED = [
  "127.0.0.1",
  "0.0.0.0",
  "169.254.7.7",
  LAN,
  "12.0.0.1",
  NEIGHBOUR,
  CLUSTER,
  ANNOUNCED,
  LISTED,
];
const [TRAP, LISTED_PORT] = [7000, 7001];
execFileSync("ip", ["-batch", "-"], {
  input: `link set lo up
    address add 12.0.0.1/24 dev lo
    route add local default dev lo
    link add lan up type veth peer name switch
    link set switch up
    address add ${LAN}/24 dev lan\n`,
});

// The guard hears that `localhost` is public, and any second lookup that it is not, as in DNS rebinding.
const NAMES: Record<string, string[]> = {
  localhost: [PUBLIC],
  "lan.test": [LAN],
  "both.test": [LAN, PUBLIC],
  "self.test": ["127.0.1.1"],
  "own.test": [ANNOUNCED],
};
const { lookup } = dns;
mock.method(
  dns,
  "lookup",
  async (host: string) => NAMES[host]?.map((address) => ({ address })) ?? lookup(host, { all: true }),
);
syncBuiltinESMExports();

/** The addresses at which something has connected, and the first line of what it sent. */
const reached = new Set<string>();
let request = "";
const socketPath = join(scratchFolder(), "socket");
for (const place of [{ port: TRAP }, { port: LISTED_PORT }, { path: socketPath }]) {
  const trap = createServer((socket) => {
    reached.add(socket.localAddress?.replace("::ffff:", "") ?? socketPath);
    socket.on("error", () => socket.destroy()).unref();
    socket.once("data", (data) => {
      [request = ""] = `${data}`.split("\r\n");
    });
    socket.end(`HTTP/1.1 302 Found\r\nLocation: http://${LAN}:${TRAP}/\r\n\r\n`);
  });
  await once(trap.listen(place).unref(), "listening");
}

/** Counts the UDP packets to one address. */
async function udpTrap(address: string): Promise<{ readonly port: number; packets: number }> {
  const socket = createSocket("udp4").bind(0, address).unref();
  await once(socket, "listening");
  const trap = { port: socket.address().port, packets: 0 };
  socket.on("message", () => trap.packets++);
  return trap;
}

/** The node dials only when a test makes it. */
const quiet = { limits: { dialedNodes: 0 } };
const registry = new Registry();
const listedKey = generatePrivateKey();
const listed = {
  ...registry.register(listedKey, [`/ip4/${LISTED}/tcp/7002`]),
  links: { door: [`${LISTED}:${LISTED_PORT}`] },
};
registry.nodes.set(listed.node, listed);
const dialPolicy = await openDialPolicy(
  {
    config: { privatePeers: ["10.8.0.0/24"], announce: ["/dns4/own.test/tcp/4001"] },
    network: { local: false, providers: [listed.node] },
    clock: systemClock,
    life: { signal: AbortSignal.abort(), run: () => undefined },
  } as never,
  { directory: registry } as never,
  { driver: { addresses: async () => [CLUSTER] } } as never,
);
const node = await startTestNode({
  ...quiet,
  registry,
  dialPolicy,
  listen: [`/ip4/${LAN}/tcp/7003`, `/ip4/${LAN}/udp/7003/webrtc-direct`],
  webRtc: { certificateFile: join(scratchFolder(), "webrtc.pem"), iceServers: [] },
});
const webRtcDirect = node.peer.multiaddrs.find((address) => address.includes("/webrtc-direct")) as string;
const patient = (): AbortSignal => AbortSignal.timeout(PATIENT_MS);
const dialStrangerAt = (...addresses: string[]): Promise<string> =>
  node.peer.hostOf(registry.register(generatePrivateKey(), addresses).node, 4003, patient());
const REFUSAL = { code: "PEER_UNREACHABLE", message: /`privatePeers`/ };

describe("a node of an open market", () => {
  beforeEach(() => reached.clear());

  it("dials nothing on its machine or in its network, and names the setting", async () => {
    const hosts = [
      ...CLOSED.map((address) => `/ip4/${address}`),
      ...["::1", "::ffff:7f00:1", "::ffff:b00:2", "64:ff9b::b00:2"].map((address) => `/ip6/${address}`),
      ...["lan.test", "own.test", "127.0.0.1", "0x7f.1", "2130706433"].map((name) => `/dns4/${name}`),
    ];
    for (const host of hosts)
      await assert.rejects(
        dialStrangerAt(...["", "/ws", "/tls/ws"].map((end) => `${host}/tcp/${TRAP}${end}`)),
        REFUSAL,
        host,
      );
    await assert.rejects(dialStrangerAt(`/unix/${encodeURIComponent(socketPath)}`));
    await assert.rejects(dialStrangerAt(webRtcDirect), REFUSAL);
    assert.deepEqual([...reached], []);
  });

  it("dials no relay there, even under the peer id of a listed node", async () => {
    await assert.rejects(
      dialStrangerAt(`/ip4/${LISTED}/tcp/${TRAP}/p2p/${peerIdOfNode(listed)}/p2p-circuit`),
      REFUSAL,
    );
    assert.deepEqual([...reached], []);
  });

  it("dials the address that it has checked, despite DNS rebinding, a server name or a redirect", async () => {
    for (const host of ["/dns4/localhost", "/dns/both.test", `/ip4/${PUBLIC}`])
      for (const end of [
        "",
        "/ws",
        "/wss",
        ...["localhost", "127.1", "[::1]", `a@${LAN}`].map((name) => `/tls/sni/${name}/ws`),
      ]) {
        reached.clear();
        await assert.rejects(dialStrangerAt(`${host}/tcp/${TRAP}${end}`));
        assert.deepEqual([...reached], [PUBLIC], host + end);
      }
  });

  it("connects to public nodes and to those in `privatePeers`, and gives the chunk store a checked address", async () => {
    for (const [host, address, end] of [
      ["/dns4/localhost", PUBLIC, "/ws"],
      [`/ip4/${ALLOWED}`, ALLOWED, ""],
    ]) {
      const key = generatePrivateKey();
      await startTestNode({ ...quiet, key, listen: [`/ip4/0.0.0.0/tcp/${end ? 7004 : 7005}${end}`] });
      const other = registry.register(key, [`${host}/tcp/${end ? 7004 : 7005}${end}`]);
      assert.equal(await node.peer.hostOf(other.node, TRAP, patient()), address);
    }
    assert.ok(dialPolicy.allows("64:ff9b::b00:1"), "a public address behind NAT64");
  });

  it("connects to a listed node, but lets no consumer probe its other ports", async () => {
    await startTestNode({ ...quiet, key: listedKey, listen: ["/ip4/0.0.0.0/tcp/7002"] });
    assert.equal(await node.peer.hostOf(listed.node, 4003, patient()), LISTED);
    await assert.rejects(node.peer.hostOf(listed.node, TRAP, patient()), REFUSAL);
  });

  it("copies no chunks from the private address that a stranger's connection seems to come from", async () => {
    const key = generatePrivateKey();
    const other = registry.register(key, []);
    await (await startStranger(key)).libp2p.dial(multiaddr(`/ip4/${LAN}/tcp/7003`));
    await eventually("the connection", () => node.peer.connectedNodes().includes(other.node));
    await assert.rejects(node.peer.hostOf(other.node, 4003, patient()), REFUSAL);
  });

  it("sends STUN probes only to allowed candidates, in an offer or after it", async () => {
    const [closed, offered, trickled] = [
      await udpTrap("0.0.0.0"),
      await udpTrap("0.0.0.0"),
      await udpTrap("0.0.0.0"),
    ];
    const candidate = (host: string, port: number, priority = 1): string =>
      `candidate:1 1 UDP ${priority} ${host} ${port} typ host`;
    // These have the higher priority, so they would be probed first.
    const hostile = [LAN, NEIGHBOUR, "localhost", "3232237313"].map((host) =>
      candidate(host, closed.port, 2 ** 30),
    );
    const offer = [
      ...[
        "v=0",
        "o=- 0 0 IN IP4 0.0.0.0",
        "s=-",
        "t=0 0",
        "m=application 9 UDP/DTLS/SCTP webrtc-datachannel",
      ],
      ...[
        "a=mid:0",
        "a=setup:actpass",
        "a=sctp-port:5000",
        "a=ice-ufrag:test",
        `a=ice-pwd:${"p".repeat(22)}`,
      ],
      `a=fingerprint:sha-256 ${Array(32).fill("00").join(":")}`,
      ...[...hostile, hostile[0]?.replace("candi", "candi\r"), candidate(PUBLIC, offered.port)].map(
        (line) => `a=${line}`,
      ),
    ];
    const { libp2p } = await startStranger();
    const stream = await libp2p.dialProtocol(multiaddr(`/ip4/${LAN}/tcp/7003`), "/webrtc-signaling/0.0.1");
    // The protobuf message of libp2p's signalling has a type and a text.
    const send = (type: number, text: string): boolean =>
      stream.send(encodeFrame(Uint8Array.of(0x08, type, 0x12, ...encodeFrame(Buffer.from(text)))));
    send(0, offer.join("\r\n"));
    for (const line of [...hostile, candidate(ALLOWED, trickled.port)])
      send(2, JSON.stringify({ candidate: line, sdpMid: "0" }));
    await eventually(
      "repeated probes of the allowed candidates",
      () => offered.packets > 1 && trickled.packets > 1,
    );
    assert.equal(closed.packets, 0);
  });

  it("accepts WebRTC from a consumer in its own network, directly and after signalling", async () => {
    for (const address of [webRtcDirect, `/ip4/${LAN}/tcp/7003/p2p/${node.peer.peerId}`]) {
      const caller = await startWebRtcCaller();
      let connection = await caller.dial(multiaddr(address), { signal: patient() });
      // Signalling uses the open connection in place of the relay.
      const signalled = `/ip4/${LAN}/tcp/${TRAP}/p2p/${peerIdOfNode(listed)}/p2p-circuit/webrtc/p2p/${node.peer.peerId}`;
      if (address !== webRtcDirect)
        connection = await caller.dial(multiaddr(signalled), { force: true, signal: patient() });
      assert.match(connection.remoteAddr.toString(), /\/webrtc/);
      await connection.newStream("/ipfs/ping/1.0.0");
    }
  });

  it("downloads nothing from its own public addresses and subnets", async (t) => {
    const [store, own] = [await aStore(t), [...dialPolicy.ownAddresses(), ...ownSubnets()].map(toCidr)];
    for (const host of ["12.0.0.1", NEIGHBOUR, CLUSTER, ANNOUNCED])
      assert.match(
        JSON.stringify(await store.listing({ url: `http://${host}:${TRAP}/`, own }, patient())),
        /may not reach/,
      );
    assert.deepEqual([...reached], []);
  });

  it("applies the same rules in its mesh relay", async () => {
    const relay = new MeshRelay({
      program: await storeProgram(),
      port: 0,
      dialPolicy,
      onLinks: () => undefined,
      onProblem: assert.ifError,
    });
    started.push(relay);
    await relay.start();
    for (const host of [...CLOSED, "localhost"])
      await assert.rejects(relay.measure([`${host}:${TRAP}`]), REFUSAL, host);
    assert.deepEqual([...reached], []);
    for (const endpoint of [`${PUBLIC}:${TRAP}`, `${ALLOWED}:${TRAP}`, ...listed.links.door])
      await assert.rejects(relay.measure([endpoint]));
    assert.deepEqual([...reached], [PUBLIC, ALLOWED, LISTED]);
  });
});

describe("a node of a lab", async () => {
  const endorsed: (typeof listed)[] = [];
  const dialPolicy = new DialPolicy({ isLocalNetwork: false, endorsedNodes: () => endorsed });
  const { peer } = await startTestNode({ ...quiet, registry, dialPolicy });
  const endorse = (multiaddrs: string[], door: string[] = [], key = generatePrivateKey()) => {
    const entry = { ...registry.register(key, multiaddrs), links: { door } };
    endorsed.push(entry);
    return entry.node;
  };
  const NEVER = ["127.0.0.1", "127.0.1.1", "0.0.0.0", "169.254.7.7"];
  const NEVER_IPV6 = ["::1", "::", "fe80::1", "::ffff:7f00:1", "::ffff:a9fe:707", "64:ff9b::7f00:1"];
  beforeEach(() => reached.clear());

  it("reaches an endorsed node's private address and chunk store, until the node is removed", async () => {
    for (const [host, address] of [
      ["/dns4/lan.test", LAN],
      [`/ip4/${NEIGHBOUR}`, NEIGHBOUR],
    ]) {
      const key = generatePrivateKey();
      await startTestNode({ ...quiet, key, listen: [`/ip4/${address}/tcp/7010`] });
      const other = endorse([`${host}/tcp/7010`], [], key);
      assert.equal(await peer.hostOf(other, 4003, patient()), address);
      await assert.rejects(peer.hostOf(other, TRAP, patient()), REFUSAL);
      endorsed.length = 0;
      await assert.rejects(peer.hostOf(other, 4003, patient()), REFUSAL);
    }
  });

  it("dials no loopback or link-local address of an endorsed node, and no private one of a stranger", async () => {
    const hosts = [
      ...NEVER.map((ip) => `/ip4/${ip}`),
      ...NEVER_IPV6.map((ip) => `/ip6/${ip}`),
      "/dns4/self.test",
    ];
    for (const host of hosts) {
      const other = endorse([`${host}/tcp/${TRAP}`, `${host}/tcp/${TRAP}/ws`]);
      await assert.rejects(peer.hostOf(other, 4003, patient()), REFUSAL, host);
    }
    endorse([`/ip4/${LAN}/tcp/4001`]);
    const stranger = registry.register(generatePrivateKey(), [`/ip4/${LAN}/tcp/${TRAP}`]);
    await assert.rejects(peer.hostOf(stranger.node, 4003, patient()), REFUSAL);
    assert.deepEqual([...reached], []);
  });

  it("applies the same rules in its mesh relay", async () => {
    const relay = new MeshRelay({
      program: await storeProgram(),
      port: 0,
      dialPolicy,
      onLinks: () => undefined,
      onProblem: assert.ifError,
    });
    started.push(relay);
    await relay.start();
    const open = [LAN, "100.64.0.9", NEIGHBOUR];
    const closed = [...NEVER, ...NEVER_IPV6.map((ip) => `[${ip}]`), "localhost"];
    endorse(
      [],
      [...open, ...closed].map((host) => `${host}:${TRAP}`),
    );
    for (const endpoint of [...closed.map((host) => `${host}:${TRAP}`), `${LAN}:${LISTED_PORT}`])
      await assert.rejects(relay.measure([endpoint]), REFUSAL, endpoint);
    assert.deepEqual([...reached], []);
    for (const host of open) await assert.rejects(relay.measure([`${host}:${TRAP}`]));
    assert.deepEqual([...reached], open);
  });

  it("announces only its address in the lab, also on the founder's machine and after a new DHCP lease", async () => {
    assert.equal(await labAddressOf("https://lan.test:4443"), LAN);
    const ip = (input: string) => execFileSync("ip", ["-batch", "-"], { input: `${input}\n` });
    ip("address add 10.7.0.5/24 dev switch\nroute add default dev switch");
    const labAddress = () => labAddressOf("https://self.test:4443");
    const own = await startTestNode({ ...quiet, labAddress, listen: ["/ip4/0.0.0.0/tcp/7011"] });
    assert.deepEqual(own.peer.reachability.announce, ["/ip4/10.7.0.5/tcp/7011"]);
    ip("address add 10.7.1.6/24 dev switch\naddress delete 10.7.0.5/24 dev switch");
    await eventually(
      "the new address",
      () => `${own.peer.reachability.announce}` === "/ip4/10.7.1.6/tcp/7011",
    );
  });
});

it("a node of a local market dials private addresses", async () => {
  const local = await startTestNode({
    ...quiet,
    registry,
    dialPolicy: new DialPolicy({ isLocalNetwork: true }),
  });
  assert.equal(await local.peer.hostOf(node.node, TRAP, patient()), LAN);
});

// This comes last, because the proxy applies to the whole process.
it("a node behind a proxy gives it the checked address of a WebSocket", async () => {
  process.env.HTTP_PROXY = `http://${LAN}:${TRAP}`;
  useProxy();
  request = "";
  await assert.rejects(dialStrangerAt("/dns4/both.test/tcp/4002/ws"));
  await eventually("the request", () => request !== "");
  assert.equal(request, `CONNECT ${PUBLIC}:4002 HTTP/1.1`);
});

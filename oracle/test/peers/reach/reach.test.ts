import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { FREE_RELAY_BYTES } from "@dekuper/protocol";
import { generateKeyPair } from "@libp2p/crypto/keys";
import type { Connection, Stream } from "@libp2p/interface";
import { peerIdFromPrivateKey } from "@libp2p/peer-id";
import { multiaddr } from "@multiformats/multiaddr";
import { pino } from "pino";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import type { PeerContext } from "../../../src/peers/options.ts";
import { isPublic, portsOfMultiaddrs, replaceHosts } from "../../../src/peers/reach/addresses.ts";
import { RelayMeter } from "../../../src/peers/reach/relay-meter.ts";
import { RelayReservations } from "../../../src/peers/reach/reservations.ts";
import { readCertificate, secureWebSocketAddresses } from "../../../src/peers/reach/tls-certificate.ts";
import { webRtcCertificateIn } from "../../../src/peers/reach/webrtc-certificate.ts";
import { addressOfPeer } from "../../../src/peers/remote.ts";

describe("a node's addresses", () => {
  it("are public if they have a name or a public IP address", () => {
    const addresses = [
      "/dns4/a.example",
      "/ip4/11.0.0.1",
      "/ip4/100.64.0.1",
      "/ip4/192.168.1.2",
      "/dns4/localhost",
      "/ip6/fd00::1",
    ];
    assert.deepEqual(
      addresses.map((host) => isPublic(`${host}/tcp/1`)),
      [true, true, false, false, false, false],
    );
  });

  it("move to a router's address with all their ports", () => {
    const listening = [
      "/ip4/127.0.0.1/tcp/1",
      "/ip4/10.0.0.2/tcp/1",
      "/ip4/10.0.0.2/udp/1/webrtc-direct/certhash/uEiA",
      "/ip6/::1/tcp/2",
    ];
    assert.deepEqual(replaceHosts(["11.0.0.1", "a.example"], listening), [
      "/ip4/11.0.0.1/tcp/1",
      "/ip4/11.0.0.1/udp/1/webrtc-direct/certhash/uEiA",
    ]);
    assert.deepEqual(portsOfMultiaddrs(listening), [
      { protocol: "tcp", port: 1 },
      { protocol: "udp", port: 1 },
    ]);
  });

  it("get wss only for names of the certificate, which must have its key", async () => {
    const [one, other] = ["one", "other"].map((name) => join(scratchFolder(), name)) as [string, string];
    const made = await webRtcCertificateIn(one);
    assert.deepEqual(await webRtcCertificateIn(one), made);
    await webRtcCertificateIn(other);
    const addresses = [
      "/dns4/dekuper/tcp/1",
      "/dns4/dekuper/tcp/2/ws",
      "/dns4/a.example/tcp/2/ws",
      "/ip4/11.0.0.1/tcp/2/ws",
    ];
    assert.deepEqual(secureWebSocketAddresses(readCertificate({ certFile: one, keyFile: one }), addresses), [
      "/dns4/dekuper/tcp/2/tls/ws",
    ]);
    for (const keyFile of [other, `${other}.missing`])
      assert.throws(() => readCertificate({ certFile: one, keyFile }), {
        code: "CONFIG_INVALID",
        message: /^tls: /,
      });
  });
});

describe("a relay", () => {
  /** Returns whether a circuit survives so many bytes in one direction. */
  function carries(
    meter: RelayMeter,
    host: string,
    isCustomer: boolean,
    byteLength: number,
    isUpload = false,
  ): boolean {
    const circuit = Object.assign(new EventTarget(), {
      isOpen: true,
      send: (_: object) => true,
      abort: () => Object.assign(circuit, { isOpen: false }),
    });
    meter.watch(circuit as unknown as Stream, host, () => isCustomer);
    if (isUpload) circuit.dispatchEvent(Object.assign(new Event("message"), { data: { byteLength } }));
    else circuit.send({ byteLength });
    return circuit.isOpen;
  }

  it("carries a little for each host, also over new circuits, and the owner's amount only for customers", () => {
    const meter = new RelayMeter(10 * FREE_RELAY_BYTES, () => undefined);
    assert.equal(meter.bytesLeft("a", true), 11 * FREE_RELAY_BYTES);
    assert.equal(carries(meter, "a", false, FREE_RELAY_BYTES, true), true);
    assert.equal(carries(meter, "a", false, FREE_RELAY_BYTES), false);
    assert.equal(carries(meter, "a", true, 9 * FREE_RELAY_BYTES), true);
    assert.equal(carries(meter, "b", true, 2 * FREE_RELAY_BYTES, true), false);
    assert.equal(carries(meter, "b", false, FREE_RELAY_BYTES), true);
  });
});

describe("a node without an open port", () => {
  async function setUp(...offers: object[]) {
    const peers = await Promise.all(
      offers.map(async () => peerIdFromPrivateKey(await generateKeyPair("secp256k1"))),
    );
    const nodes = peers.map((peer, at) => ({ node: addressOfPeer(peer), ...offers[at] }));
    const connections = peers.map((remotePeer, at) => ({
      ...{ remotePeer, direct: true, direction: "outbound", remoteAddr: multiaddr("/ip4/11.0.0.1/tcp/1") },
      ...offers[at],
    })) as unknown as Connection[];
    const clock = { ms: 0, now: () => clock.ms };
    const directory = { find: (address: string) => nodes.find(({ node }) => node === address) };
    const reservations = new RelayReservations({
      clock,
      directory,
      log: pino({ level: "silent" }),
    } as unknown as PeerContext);
    const store = { hasReservation: () => false, addRelay: async () => undefined };
    const tend = async (...connected: number[]) => {
      await reservations.tend(
        store,
        connections.filter((_, at) => connected.includes(at)),
      );
      return reservations.relays.map((relay) => nodes.findIndex(({ node }) => node === relay)).sort();
    };
    return { tend, clock };
  }

  it("takes only relays that it has reached at a public address", async () => {
    const { tend } = await setUp(
      { direction: "inbound" },
      { remoteAddr: multiaddr("/ip4/10.0.0.1/tcp/1") },
      { relays: [] },
      {},
    );
    assert.deepEqual(await tend(0, 1, 2, 3), [3]);
  });

  it("keeps its two relays, unless one is lost for a minute or another carries files", async () => {
    const { tend, clock } = await setUp({}, {}, {}, { relayBytesPerDay: 1 }, { relayBytesPerDay: 2 });
    assert.deepEqual(await tend(0, 1, 2), [0, 1]);
    clock.ms = 59_000;
    assert.deepEqual(await tend(1, 2), [0, 1]);
    clock.ms = 60_000;
    assert.deepEqual(await tend(1, 2), [1, 2]);
    assert.deepEqual(await tend(1, 2, 3), [1, 3]);
    assert.deepEqual(await tend(1, 2, 3, 4), [1, 3]);
  });
});

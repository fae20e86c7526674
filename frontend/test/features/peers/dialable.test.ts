import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { isDialable } from "../../../features/peers/dialable.ts";

const WS = "/dns4/node.example/tcp/4001/ws";
const WSS = "/dns4/node.example/tcp/443/wss";
const TLS_WS = "/dns4/node.example/tcp/443/tls/sni/node.example/ws";
const TCP = "/dns4/node.example/tcp/4001";
const LOCAL = "/ip4/127.0.0.1/tcp/4001/ws/p2p/16Uiu2HAmKey";

describe("a browser", () => {
  it("dials WebSockets with or without TLS from a page served over http", () => {
    for (const address of [WS, WSS, TLS_WS, LOCAL]) assert.equal(isDialable([address], false), true, address);
  });

  it("dials only WebRTC Direct and WebSockets over TLS from a page served over https", () => {
    assert.equal(isDialable(["/ip4/203.0.113.7/udp/4001/webrtc-direct/certhash/uEiA"], true), true);
    assert.equal(isDialable([WSS], true), true);
    assert.equal(isDialable([TLS_WS], true), true);
    assert.equal(isDialable([WS], true), false);
  });

  it("dials its own computer without TLS from any page", () => {
    assert.equal(isDialable([LOCAL], true), true);
  });

  it("never dials plain TCP, and needs only one address that it can dial", () => {
    assert.equal(isDialable([TCP], false), false);
    assert.equal(isDialable([], false), false);
    assert.equal(isDialable([TCP, WSS], true), true);
  });
});

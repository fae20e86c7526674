import assert from "node:assert/strict";
import { it } from "node:test";
import { addressScopeOf, isInRange } from "../../src/base/address-scope.ts";

const HOSTS = {
  private:
    "10.0.0.1 172.16.0.1 172.31.255.255 192.168.1.1 100.64.0.1 fd12:3456::1 FC00::1 012.1 100.127.255.255",
  global: "11.0.0.1 172.32.0.1 100.128.0.1 2a00::1 2001:470::1 010.0.0.1 223.255.255.255",
  closed: `127.0.0.1 127.0.1.1 127.1 0x7f.1 2130706433 0.0.0.0 169.254.7.7 224.0.0.1 100.100.100.200 localhost a.LOCALHOST. a@127.0.0.1
    ::1 0:0:0:0:0:0:0:1 :: fe80::1 fd12::1%eth0 ::ffff:127.0.0.1 ::ffff:a9fe:707 64:ff9b::7f00:1 2002:7f00:1:: 2001::1 fd00:ec2::254 fd::1
    0177.0.0.1 168.63.129.16 192.0.0.192 fd20:ce::254 ::7f00:1 4000::1 256.0.0.1`,
};

for (const [scope, hosts] of Object.entries(HOSTS))
  it(`recognizes ${scope} addresses in each notation`, () => {
    for (const host of hosts.split(/\s+/)) assert.equal(addressScopeOf(host), scope, host);
  });

it("gives a name no scope", () => {
  for (const host of ["gpu1", "10.example.org", "0x7g", "beef"])
    assert.equal(addressScopeOf(host), undefined);
});

it("finds an address in a range only if both are written in full", () => {
  assert.ok(isInRange("10.1.2.3", "10.1.0.0/16") && isInRange("fd00::1", "fc00::/7"));
  for (const [address, range] of [
    ["10.2.0.1", "10.1.0.0/16"],
    ["012.1.2.3", "10.1.0.0/16"],
    ["10.1", "10.0.0.0/8"],
    ["169.0.0.1", "169.254/16"],
    ["10.1.2.3", "10.1.0.0/33"],
    ["10.1.2.3", "::/0"],
    ["::1", "0.0.0.0/0"],
    ["example.org", "0.0.0.0/0"],
  ] as const)
    assert.equal(isInRange(address, range), false, `${address} in ${range}`);
});

import assert from "node:assert/strict";
import { it } from "node:test";
import { addressScopeOf } from "../../src/base/address-scope.ts";

const HOSTS = {
  private: "10.0.0.1 172.16.0.1 172.31.255.255 192.168.1.1 100.64.0.1 fd12:3456::1 FC00::1",
  global: "11.0.0.1 172.32.0.1 100.128.0.1 2a00::1 2001:470::1",
  closed: `127.0.0.1 127.0.1.1 127.1 0x7f.1 2130706433 0.0.0.0 169.254.7.7 224.0.0.1 100.100.100.200 localhost a.LOCALHOST. a@127.0.0.1
    ::1 0:0:0:0:0:0:0:1 :: fe80::1 fd12::1%eth0 ::ffff:127.0.0.1 ::ffff:a9fe:707 64:ff9b::7f00:1 2002:7f00:1:: 2001::1 fd00:ec2::254 fd::1`,
};

for (const [scope, hosts] of Object.entries(HOSTS))
  it(`recognizes ${scope} addresses in each notation`, () => {
    for (const host of hosts.split(/\s+/)) assert.equal(addressScopeOf(host), scope, host);
  });

it("gives a name no scope", () => {
  for (const host of ["gpu1", "10.example.org"]) assert.equal(addressScopeOf(host), undefined);
});

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { it } from "node:test";
import { checkRpcUrl, hostOf, mayHoldSecret, originOf } from "../../src/founder/address.ts";
import { newCertificate } from "../../src/founder/certificate.ts";

it("--host takes a name, IPv4 or IPv6, and the certificate is valid for it", async () => {
  const hosts = {
    "GPU1.example.org.": "gpu1.example.org",
    gpu1: "gpu1",
    "10.0.0.5": "10.0.0.5",
    "fd00:0::5": "[fd00::5]",
    "[::1]": "[::1]",
    "2001:db8::": "[2001:db8::]",
  };
  for (const [typed, expected] of Object.entries(hosts)) {
    const url = originOf(typed, "4443");
    assert.equal(url, `https://${expected}:4443`);
    const host = hostOf(url);
    const certificate = new X509Certificate(await newCertificate(host));
    assert.equal(isIP(host) ? certificate.checkIP(host) : certificate.checkHost(host), host);
    assert.equal(certificate.ca, false);
  }
});

it("--host and --port refuse what others could not dial", () => {
  for (const host of [
    undefined,
    "https://a",
    "a:1",
    "a/b",
    "me@a",
    "a b",
    "10.1",
    "300.1.1.1",
    "0.0.0.0",
    "::",
    "fe80::1",
    "fd00::1%eth0",
  ])
    assert.throws(() => originOf(host, "4443"), /--host/, host);
  for (const port of ["0", "65536", "x", ""]) assert.throws(() => originOf("a", port), /--port/);
});

it("--rpc-url is refused without being repeated, and a possible API key is noticed", () => {
  for (const url of ["wss://a/SECRET", "SECRET", "https://me:SECRET@a", "http://localhost:8545/SECRET"])
    assert.throws(() => checkRpcUrl(url, "https://gpu1:4443"), { code: "USAGE", message: /^(?!.*SECRET)/ });
  assert.deepEqual(["https://a", "https://a/v2/k", "https://a?k=1"].map(mayHoldSecret), [false, true, true]);
});

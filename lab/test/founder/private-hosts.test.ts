import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { describe, it } from "node:test";
import { newCertificate } from "../../src/founder/certificate.ts";
import { readAuthorities, readPrivateHost, readRegistry } from "../../src/founder/private-hosts.ts";

describe("what the founder allows", () => {
  it("is a host with one port, also when it is typed as a URL", () => {
    for (const [typed, entry] of [
      ["Git.Example.org", "git.example.org"],
      ["git.example.org:443", "git.example.org"],
      ["mlflow.example.org:5000", "mlflow.example.org:5000"],
      ["http://mlflow.example.org/#/experiments", "mlflow.example.org:80"],
      ["ssh://git@git.example.org/ada/project.git", "git.example.org:22"],
    ] as const)
      assert.equal(readPrivateHost(typed), entry);
  });

  it("is a registry with TLS, unless it is typed with http", () => {
    assert.deepEqual(["hub.example.org:443/team/app", "http://hub.example.org:5000"].map(readRegistry), [
      "https://hub.example.org",
      "http://hub.example.org:5000",
    ]);
  });

  it("is never an address, a pattern, a single word or a name of Dekuper's own", () => {
    const names = [
      "10.0.0.8",
      "[fd00::1]:80",
      "*.example.org",
      "gpu1",
      "a.localhost",
      "lab.dekuper.internal",
    ];
    for (const typed of [
      ...names,
      "a.example.org:25",
      "a.example.org:0",
      "a.example.org:70000",
      "ftp://a.org",
      "",
    ])
      for (const read of [readPrivateHost, readRegistry])
        assert.throws(() => read(typed), { code: "USAGE" }, typed);
  });

  it("has only the certificates of a file of authorities, and no key", async () => {
    const pem = await newCertificate("hub.example.org");
    const certificate = new X509Certificate(pem).toString();
    assert.equal(readAuthorities(`# Ask Ada.\n${certificate}`), certificate);
    assert.throws(() => readAuthorities(pem), /no private key/);
    assert.throws(() => readAuthorities("text"), /PEM file/);
  });
});

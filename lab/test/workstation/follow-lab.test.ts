import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import type { Lab, Network } from "@dekuper/protocol";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { newCertificate } from "../../src/founder/certificate.ts";
import { writeLabHosts } from "../../src/workstation/follow-lab.ts";

describe("containerd's registries on a workstation", async () => {
  const certificate = new X509Certificate(await newCertificate("gpu1.example.org")).toString();
  const network = (lab: Partial<Lab> = {}) =>
    ({ images: {}, lab: { url: "https://gpu1.example.org:4443", certificate, ...lab } }) as Network;
  const hostsOf = (folder: string, host: string) => readFileSync(join(folder, host, "hosts.toml"), "utf8");

  it("are those of the network file, and only those with TLS get its authorities", () => {
    const folder = scratchFolder();
    const named = network({
      registries: ["https://a.example.org", "http://b.example.org:5000"],
      privateCa: "CA",
    });
    assert.deepEqual([writeLabHosts(folder, named), writeLabHosts(folder, named)], [true, false]);
    assert.match(hostsOf(folder, "a.example.org"), /^ca = /m);
    assert.doesNotMatch(hostsOf(folder, "b.example.org:5000"), /^ca = |https/m);
    assert.equal(writeLabHosts(folder, network()), true);
    assert.deepEqual(readdirSync(folder), ["lab.dekuper.internal"]);
  });

  it("check the founder's certificate, unless the lab has moved to a name that it lacks", () => {
    const folder = scratchFolder();
    writeLabHosts(folder, network());
    assert.doesNotMatch(hostsOf(folder, "lab.dekuper.internal"), /skip_verify/);
    writeLabHosts(folder, network({ url: "https://lab.example.org:4443" }));
    assert.match(hostsOf(folder, "lab.dekuper.internal"), /lab\.example\.org:4443.*skip_verify = true/s);
  });
});

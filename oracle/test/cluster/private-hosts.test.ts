import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { rootCertificates } from "node:tls";
import { renderGateway, renderGatewayPolicy } from "../../src/cluster/objects/gateway.ts";
import {
  caCertificatesFor,
  findProxy,
  isHostAllowlisted,
  PrivateHostResolver,
  whyAddressBlocked,
} from "../../src/cluster/private-hosts.ts";
import { parseConfig } from "../../src/config/load.ts";
import { judgePrivateHosts } from "../../src/monitoring/doctor/private-hosts.ts";
import { agentImage, anOrder, node } from "./builders.ts";

const cluster = ["10.0.0.2", "fd12::2", "88.99.1.2"];

describe("the setting of private hosts", () => {
  const paths = { network: "network.json", stateDir: "state", keystore: "key.json" };
  const minimal = { ...paths, agentImage, owner: node, provider: "Farm", rates: { vCpuHour: 1 } };
  const read = (internet: object) => parseConfig({ ...minimal, internet }).internet;

  it("is off by default, and takes names with ports and an authority", () => {
    assert.equal(read({}).privateHosts, undefined);
    const given = { privateHosts: ["a.example.net", "b.example.net:8080"], privateCa: rootCertificates[0] };
    assert.deepEqual(read(given), { allow: ["*"], sets: {}, ...given });
    assert.ok(read({ ...given, allow: [], sets: { mirror: ["*.example.net"] } }));
  });

  it("names the entry that is wrong, and what is expected", () => {
    for (const entry of [
      "*.example.net",
      "10.0.0.8",
      "https://a.example.net/simple",
      "localhost",
      "a.example.net:0",
    ])
      assert.throws(() => read({ privateHosts: [entry] }), /privateHosts\.0: got ".*", expected one name/);
    assert.throws(() => read({ privateHosts: ["a.example.net:25"] }), /another port than 25/);
    assert.throws(() => read({ privateHosts: ["a.example.net:70000"] }), /up to 65535/);
    assert.throws(() => read({ allow: ["github"], privateHosts: ["a.example.net"] }), /`internet.allow`/);
    assert.throws(() => read({ privateCa: "ca.pem" }), /expected the text of a PEM file/);
    const withKey = `-----BEGIN PRIVATE KEY-----\nabc\n${rootCertificates[0]}`;
    assert.throws(() => read({ privateCa: withKey }), /got \[secret\], expected no private key/);
  });
});

describe("a private host", () => {
  it("may have an address of the provider's network", () => {
    for (const address of ["10.0.0.8", "172.16.3.1", "192.168.1.9", "100.64.0.7", "fd12::8", "93.184.215.14"])
      assert.equal(whyAddressBlocked(address, cluster), undefined, address);
  });

  it("never leads to a metadata service, the cluster or the gateway itself", () => {
    for (const address of [
      ...[
        "169.254.169.254",
        "100.100.100.200",
        "168.63.129.16",
        "192.0.0.192",
        "fd00:ec2::254",
        "fd20:ce::254",
      ],
      ...["::ffff:169.254.169.254", "::ffff:100.100.100.200", "64:ff9b::a9fe:a9fe", "::ffff:10.0.0.2"],
      ...["127.0.0.1", "::1", "0.0.0.0", "fe80::1", "224.0.0.1", ...cluster],
    ])
      assert.notEqual(whyAddressBlocked(address, cluster), undefined, address);
  });

  it("keeps its open addresses, also while the resolver fails, and the doctor names those without any", async () => {
    const names: Record<string, string[]> = { "a.test": ["10.0.0.2", "10.0.0.8"], "api.test": ["10.0.0.2"] };
    let now = 0;
    const hosts = new PrivateHostResolver(["a.test:8080", "api.test", "typo.test"], {
      lookUp: async (host) => names[host] ?? Promise.reject(new Error("no answer")),
      cluster: async () => cluster,
      now: () => now,
    });
    assert.equal(
      judgePrivateHosts(await hosts.read()).detail,
      "api.test leads to 10.0.0.2, a machine of the cluster, or its API; typo.test cannot be found",
    );
    const first = async () => (await hosts.read())[0];
    delete names["a.test"];
    now += 60_000;
    assert.deepEqual(await first(), { host: "a.test", port: 8080, addresses: ["10.0.0.8"] });
    names["a.test"] = ["10.0.0.9"];
    now += 60_000;
    assert.deepEqual((await first())?.addresses, ["10.0.0.9"]);
  });

  it("is opened in the gateway and in its policy for exactly its addresses and its port", () => {
    const hosts = [
      { host: "a.test", port: 8080, addresses: ["10.0.0.8", "fd12::8"] },
      { host: "typo.test", port: 443, addresses: [] },
    ];
    const ports = [{ protocol: "TCP", port: 8080 }];
    assert.deepEqual(
      renderGatewayPolicy(node, anOrder(), hosts).spec.egress?.slice(2),
      ["10.0.0.8/32", "fd12::8/128"].map((cidr) => ({ to: [{ ipBlock: { cidr } }], ports })),
    );
    const options = { agentImage, userNamespaces: true, machines: [], token: "secret" };
    const { env } = renderGateway(node, anOrder(), options, hosts).spec?.template.spec?.containers[0] ?? {};
    const named = env?.find(({ name }) => name === "GATEWAY_PRIVATE");
    assert.equal(named?.value, "a.test:8080=10.0.0.8 a.test:8080=fd12::8");
  });

  it("is open only to tasks that name it exactly, if it is a local market", () => {
    const host = "market.dekuper.internal";
    assert.deepEqual(
      [host, "*", "*.dekuper.internal"].map((word) => isHostAllowlisted(host, [word])),
      [true, false, false],
    );
  });

  it("has its authority trusted only by tasks that may reach it", () => {
    const options = { privateHosts: ["a.test:8080"], privateCa: "PEM", networkSets: { mirror: ["a.test"] } };
    for (const word of ["*", "a.test", "mirror"]) assert.equal(caCertificatesFor([word], options), "PEM");
    for (const network of [undefined, ["github", "b.test"]])
      assert.equal(caCertificatesFor(network, options), undefined);
  });
});

describe("the provider's proxy", () => {
  const url = "http://me:p%40ss@proxy.test:3128";

  it("reaches the gateway and its policy by its addresses, and tasks with a network trust its authority", async () => {
    const proxy = (await findProxy(url, async () => ["10.0.0.9", "127.0.0.1", "fd12::9"])) ?? assert.fail();
    const options = { agentImage, userNamespaces: true, machines: [], token: "" };
    const { env } =
      renderGateway(node, anOrder(), options, [], proxy).spec?.template.spec?.containers[0] ?? {};
    assert.deepEqual(
      env?.filter(({ name }) => name.startsWith("GATEWAY_PR")).map(({ value }) => value),
      ["", "10.0.0.9:3128 [fd12::9]:3128", btoa("me:p@ss")],
    );
    assert.deepEqual(renderGatewayPolicy(node, anOrder(), [proxy]).spec.egress?.[2], {
      to: [{ ipBlock: { cidr: "10.0.0.9/32" } }],
      ports: [{ protocol: "TCP", port: 3128 }],
    });
    assert.equal(caCertificatesFor(["pypi"], { proxy: url, privateCa: "PEM" }), "PEM");
    assert.equal(caCertificatesFor(undefined, { proxy: url, privateCa: "PEM" }), undefined);
  });

  it("is refused without its login if pods have no address for it", async () => {
    await assert.rejects(
      findProxy(url, async () => ["127.0.0.1"]),
      { message: "internet.proxy: proxy.test has no address that pods can reach." },
    );
  });
});

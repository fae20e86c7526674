/** Renders the chart with real Helm. found-a-market.slow.test.ts installs it. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { describe, it } from "node:test";
import { rootCertificates } from "node:tls";
import { parseAllDocuments } from "yaml";
import { parseConfig } from "../../oracle/src/config/load.ts";
import { deployment } from "../../packages/protocol/test/builders.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { root } from "../lib/run-suite.ts";
import { installHelm } from "./programs.ts";

const program = join(await installHelm(), "helm");
const image = `registry.example/image@sha256:${"ab".repeat(32)}`;
const values = {
  network: JSON.stringify({ deployment }),
  owner: `0x${"12".repeat(20)}`,
  rates: { vCpuHour: 0.05 },
  image,
  agentImage: image,
};
const cwd = scratchFolder({ "values.json": JSON.stringify(values), "ca.pem": rootCertificates[0] ?? "" });

const helm = (command: string, ...flags: string[]) =>
  spawnSync(program, [command, join(root, "deploy", "chart"), "-f", "values.json", ...flags], {
    cwd,
    encoding: "utf8",
  });

function render(...flags: string[]) {
  const { stdout, stderr, status } = helm("template", "--name-template", "node", ...flags);
  assert.equal(status, 0, stderr);
  const objects = parseAllDocuments(stdout).map((document) => document.toJS());
  const find = (kind: string, name = "node") =>
    objects.find((one) => one?.kind === kind && one.metadata.name === name);
  return { find, config: parseConfig(JSON.parse(atob(find("Secret").data["node.yaml"]))) };
}

describe("the chart", () => {
  it("passes Helm's lint", () => {
    const { status, stdout } = helm("lint", "--strict");
    assert.equal(status, 0, stdout);
  });

  for (const [value, said] of [
    ["owner=0x12", /owner.*does not match/],
    ["network=network.json", /--set-file network=network\.json/],
    ["rates.gpuhour=2", /gpuhour/],
    ["settings.maxDuraton=1h", /maxDuraton/],
    ["settings.maxDuration=72", /settings\/maxDuration.*want string/],
    ["settings.relay.use=allways", /relay\/use.*'auto', 'always', 'never'/],
    ["settings.tolerations[0].key=gpu", /tolerations\/0.*want string/],
    ["settings.volumes.maxbytes=100Gi", /volumes.*'maxbytes' not allowed/],
    ["settings.httpPort=70000", /httpPort.*maximum/],
    ["rates.gpus.H100=cheap", /H100.*does not match/],
    ["address=gpus.example:4001", /address: got gpus.example:4001, expected .* without a port/],
    ["storage.size=lots", /storage.size: got lots, expected a size/],
    ["proxy=proxy.example:3128", /proxy.*does not match/],
  ] as const)
    it(`refuses ${value}`, () => assert.match(helm("template", "--set", value).stderr, said));

  it("gives runs a priority below ordinary pods with one value", () => {
    const { find, config } = render("--set", "ownerFirst=true");
    const { value, preemptionPolicy } = find("PriorityClass", config.guestPriorityClass);
    assert.deepEqual(
      [config.ownerFirst, config.maxNotice, value, preemptionPolicy],
      [true, 120, -10, "Never"],
    );
    assert.equal(render("--set", "ownerFirst=true,maxNotice=10m").config.maxNotice, 600);
    assert.throws(() => render("--set", "ownerFirst=true,maxNotice=1s"), /maxNotice.*10s to 6h/);
    assert.equal(render().config.ownerFirst, false);
  });

  it("passes on the ranges in which the daemon may dial other nodes", () => {
    const { config } = render("--set", "settings.privatePeers={10.8.0.0/24,fd00::7}");
    assert.deepEqual(config.privatePeers, ["10.8.0.0/24", "fd00::7"]);
  });

  it("changes remoteControl without a restart, and restarts for ownerFirst", () => {
    const podWith = (value: string): unknown => render("--set", value).find("Deployment").spec.template;
    const usual = podWith("ownerFirst=false");
    assert.deepEqual(podWith("settings.remoteControl=read-only"), usual);
    assert.notDeepEqual(podWith("ownerFirst=true"), usual);
    assert.equal(render("--set", "settings.remoteControl=false").config.remoteControl, false);
  });

  it("mentions the console in its notes only if that can change the node", () => {
    const mentions = (...flags: string[]): boolean => {
      const { status, stdout, stderr } = helm("install", "--generate-name", "--dry-run=client", ...flags);
      assert.equal(status, 0, stderr);
      return stdout.includes("Provide page");
    };
    assert.ok(mentions());
    for (const value of ["false", "read-only"])
      assert.ok(!mentions("--set", `settings.remoteControl=${value}`));
  });

  it("checks the settings again beside a new daemon, where the check sees the machines", () => {
    const { metadata, spec } = render().find("Pod", "node-check-after") ?? assert.fail("no second check");
    assert.match(metadata.annotations["helm.sh/hook"], /post-install/);
    assert.equal(spec.serviceAccountName, "node");
  });

  it("adds monitoring and a certificate on request", () => {
    const wanted = "monitoring.enabled=true,monitoring.dcgmNamespace=gpu,address=gpus.example,tlsSecret=gpus";
    const { stdout } = helm("template", "--api-versions", "monitoring.coreos.com/v1", "--set", wanted);
    for (const part of [
      "kind: PodMonitor",
      "DekuperGpuFault",
      "dekuper.json",
      "pods/proxy",
      'secretName: "gpus"',
    ])
      assert.ok(stdout.includes(part), part);
  });

  it("names the network file's coin in its alert", () => {
    const alertFor = (chain?: object) => {
      const network = JSON.stringify(JSON.stringify({ deployment, chain }));
      const flags = ["--set", "monitoring.enabled=true", "--api-versions", "monitoring.coreos.com/v1"];
      return JSON.stringify(render(...flags, "--set-json", `network=${network}`).find("PrometheusRule").spec);
    };
    assert.match(alertFor(), /Send it the chain's coin\./);
    assert.match(alertFor({ name: "Base Sepolia", coin: "ETH" }), /Send it ETH on Base Sepolia\./);
    assert.match(alertFor({ name: 'a: "{{b}}" #', coin: "ETH" }), /Send it ETH on a: b #\./);
  });

  it("takes sizes as task files write them, and as earlier releases did", () => {
    for (const [given, claimed] of [
      ["100G", "100G"],
      ["2Ti", "2Ti"],
      ["500GB", "500Gi"],
      ["1.5t", "1.5Ti"],
    ]) {
      const { find, config } = render(
        "--set",
        `storage.size=${given},settings.volumes.maxBytes=100Gi,settings.maxImageBytes=68719476736`,
      );
      assert.equal(find("PersistentVolumeClaim").spec.resources.requests.storage, claimed);
      assert.deepEqual([config.volumes.maxBytes, config.maxImageBytes], [100 * 2 ** 30, 2 ** 36]);
    }
  });

  it("gives proxy and authority to the daemon, its check and the gateways, and keeps the login in secrets", () => {
    const proxy = "http://me:hunter2@proxy.example:3128";
    const { find, config } = render(
      "--set",
      `proxy=${proxy},noProxy={a.example,.b.example}`,
      "--set-file",
      "privateCa=ca.pem",
    );
    assert.partialDeepStrictEqual(config.internet, { proxy, privateCa: rootCertificates[0] });
    for (const [name, pod] of [
      ["node", find("Deployment").spec.template.spec],
      ["node-check", find("Pod", "node-check").spec],
    ]) {
      assert.partialDeepStrictEqual(pod.containers[0].env, [
        { name: "NODE_EXTRA_CA_CERTS", value: "/etc/dekuper-node/authorities.pem" },
        { name: "HTTPS_PROXY", valueFrom: { secretKeyRef: { name, key: "proxy" } } },
        { name: "NO_PROXY", value: "a.example,.b.example" },
      ]);
      const { data } = find("Secret", name);
      assert.deepEqual([data.proxy, data["authorities.pem"]].map(atob), [proxy, rootCertificates[0]]);
      assert.doesNotMatch(JSON.stringify(pod), /hunter2/);
    }
  });
});

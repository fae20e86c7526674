import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { inspect } from "node:util";
import { DekuperError } from "@dekuper/protocol";
import { Secret } from "@dekuper/protocol/node";
import { pino } from "pino";
import { stringify } from "yaml";
import { deployment } from "../../../packages/protocol/test/builders.ts";
import { NOT_TEXT, SAVED_BY_EDITORS } from "../../../packages/protocol/test/encodings.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { loadConfig, networkOf, parseConfig } from "../../src/config/load.ts";

const minimal = {
  network: "network.json",
  stateDir: "state",
  keystore: "key.json",
  agentImage: `localhost/busybox@sha256:${"ab".repeat(32)}`,
  owner: `0x${"22".repeat(20)}`,
  provider: "GPU Farm",
  rates: { gpuHour: "2.00", vCpuHour: 0.01 },
};
const network = { name: "test", local: true, rpcUrls: ["http://127.0.0.1:8545"], deployment, images: {} };
const MISTYPED = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92267";
const folder = scratchFolder();

function problemOf(change: object): DekuperError {
  try {
    parseConfig({ ...minimal, ...change }, "oracle.yaml");
  } catch (error) {
    assert.ok(error instanceof DekuperError);
    assert.equal(error.code, "CONFIG_INVALID");
    return error;
  }
  assert.fail("the configuration was taken");
}

async function configFile(content: string): Promise<string> {
  const path = join(folder, "oracle.yaml");
  await writeFile(path, content);
  return path;
}

describe("a configuration", () => {
  it("needs only a few settings, because the rest have defaults", () => {
    const config = parseConfig(minimal);
    assert.equal(config.httpPort, 9_464);
    assert.equal(config.gas.replaceAfter, 30);
    assert.deepEqual(config.rates, { gpuHour: 2_000_000n, vCpuHour: 10_000n });
    assert.deepEqual(config.imageHosts.slice(0, 2), ["docker.io", "ghcr.io"]);
  });

  it("takes every size as task files write it, and as the bytes of earlier releases", () => {
    for (const [given, bytes] of [
      ["100Gi", 100 * 2 ** 30],
      ["1.5 TB", 1.5 * 2 ** 40],
      [4_096, 4_096],
      [0, 0],
      ["none", 0],
    ]) {
      const sizes = {
        maxImageBytes: given,
        maxInputBytes: given,
        maxDownloadedBytes: given,
        diskReserve: given,
      };
      const config = parseConfig({
        ...minimal,
        ...sizes,
        volumes: { maxBytes: given },
        relay: { filesPerDay: given },
      });
      assert.partialDeepStrictEqual(config, {
        ...{ maxImageBytes: bytes, maxInputBytes: bytes, maxDownloadedBytes: bytes, diskReserve: { bytes } },
        ...{ volumes: { maxBytes: bytes }, relay: { filesPerDay: bytes } },
      });
    }
    assert.partialDeepStrictEqual(parseConfig(minimal), { maxImageBytes: 2 ** 36, maxInputBytes: 2 ** 50 });
  });

  const wrong: [change: object, key: string, got: string, expected: RegExp][] = [
    [{ httpPort: "many" }, "httpPort", '"many"', /^number$/],
    [{ httpPort: 70_000 }, "httpPort", "70000", /<=65535/],
    [{ pollInterval: 1 }, "pollInterval", "1", />=50/],
    [{ stateDir: undefined }, "stateDir", "nothing", /^string$/],
    [{ agentImage: "busybox:latest" }, "agentImage", '"busybox:latest"', /host\/name@sha256/],
    [{ rpcUrls: ["http://127.0.0.1", "nowhere"] }, "rpcUrls.1", '"nowhere"', /URL/],
    [{ rates: { vCpuHour: "cheap" } }, "rates.vCpuHour", '"cheap"', /an amount such as 2\.00/],
    [{ owner: "me" }, "owner", '"me"', /an address/],
    [{ owner: MISTYPED }, "owner", `"${MISTYPED}"`, /a right checksum/],
    [{ consumers: [MISTYPED] }, "consumers.0", `"${MISTYPED}"`, /a right checksum/],
    [
      { volumes: { maxBytes: "100 Gigs" } },
      "volumes.maxBytes",
      '"100 Gigs"',
      /^a size such as 100Gi, or none$/,
    ],
    [{ maxImageBytes: -1 }, "maxImageBytes", "-1", /^a size such as 100Gi, or none$/],
    [{ diskReserve: "120%" }, "diskReserve", '"120%"', /a share such as 20%/],
    [
      { announce: ["/ip6/gpus.example:4001/tcp/4001"] },
      "announce.0",
      '"/ip6/gpus.example:4001/tcp/4001"',
      /libp2p address/,
    ],
    [
      { internet: { proxy: "user:hunter2@proxy.example:3128" } },
      "internet.proxy",
      "[secret]",
      /^http:..HOST:PORT$/,
    ],
    [{ gas: { maxFeePerGas: "1e18" } }, "gas.maxFeePerGas", '"1e18"', /digits/],
    [{ gas: { replaceAfter: 0 } }, "gas.replaceAfter", "0", />=1/],
    [{ logLevel: "loud" }, "logLevel", '"loud"', /"debug"/],
    [{ keepFinishedPods: "yes" }, "keepFinishedPods", '"yes"', /boolean/],
    [{ network: { ...network, rpcUrls: [] } }, "network.rpcUrls", "[]", />=1/],
  ];
  for (const [change, key, got, expected] of wrong)
    it(`names key, what it got and what it takes: ${key} = ${got}`, () => {
      const { message, details } = problemOf(change);
      assert.equal(details.key, key);
      assert.equal(details.got, got);
      assert.match(String(details.expected), expected);
      assert.equal(message, `oracle.yaml: ${key}: got ${got}, expected ${details.expected}.`);
    });

  it("refuses unknown keys by name, also inside a group, and does not repeat what stood there", () => {
    assert.match(problemOf({ pasword: "hunter2" }).message, /^oracle\.yaml: pasword: there is no such key/);
    assert.match(problemOf({ gas: { cap: "hunter2" } }).message, /gas\.cap: there is no such key/);
    assert.doesNotMatch(inspect(problemOf({ pasword: "hunter2" })), /hunter2/);
  });

  it("refuses a file that is no group of settings", async () => {
    for (const content of ["[1, 2]", "just text"])
      assert.throws(() => parseConfig(content), { message: /\(whole file\): got .*, expected object/ });
    await assert.rejects(async () => loadConfig(await configFile("a: [1"), {}), { code: "CONFIG_INVALID" });
    assert.throws(() => loadConfig(join(folder, "none.yaml"), {}), { message: /none\.yaml cannot be read/ });
  });

  it("names what is wrong in a network file", async () => {
    const path = join(folder, "network.json");
    await writeFile(path, JSON.stringify({ ...network, local: "yes" }));
    assert.throws(() => networkOf(parseConfig({ ...minimal, network: path })), {
      message: 'network: local: got "yes", expected boolean.',
    });
    await writeFile(path, "{");
    assert.throws(() => networkOf(parseConfig({ ...minimal, network: path })), { code: "CONFIG_INVALID" });
    await writeFile(path, JSON.stringify(network));
    assert.equal(networkOf(parseConfig({ ...minimal, network: path })).deployment.chainId, 31337);
  });
});

describe("a configuration from file and environment", () => {
  it("prefers the environment to the file, and resolves paths from the file's folder", async () => {
    const path = await configFile(stringify({ ...minimal, httpPort: 1, logLevel: "warn" }));
    const config = loadConfig(path, {
      DEKUPER_ORACLE_HTTP_PORT: "9000",
      DEKUPER_ORACLE_LISTEN: '["/ip6/::1"]',
    });
    assert.equal(config.httpPort, 9000);
    assert.equal(config.logLevel, "warn");
    assert.deepEqual(config.listen, ["/ip6/::1"]);
    assert.equal(config.stateDir, join(folder, "state"));
    assert.equal(config.network, join(folder, "network.json"));
  });

  it("reads an address without quotes", async () => {
    const text = stringify(minimal).replace(`"${minimal.owner}"`, minimal.owner);
    assert.match(text, /^owner: 0x/m);
    assert.equal(loadConfig(await configFile(text), {}).owner, minimal.owner);
  });

  it("reads everything from the environment if the file is empty", async () => {
    const config = loadConfig(await configFile(""), {
      DEKUPER_ORACLE_NETWORK: JSON.stringify(network),
      DEKUPER_ORACLE_STATE_DIR: "/var/lib/dekuper",
      DEKUPER_ORACLE_KEYSTORE: "/etc/key",
      DEKUPER_ORACLE_AGENT_IMAGE: minimal.agentImage,
      DEKUPER_ORACLE_OWNER: minimal.owner,
      DEKUPER_ORACLE_PROVIDER: minimal.provider,
      DEKUPER_ORACLE_RATES: "{ vCpuHour: 0.01 }",
    });
    assert.equal(networkOf(config).name, "test");
    assert.equal(config.stateDir, "/var/lib/dekuper");
  });

  it("checks what the environment says as it checks the file", async () => {
    const path = await configFile(stringify(minimal));
    assert.throws(() => loadConfig(path, { DEKUPER_ORACLE_HTTP_PORT: "http" }), {
      message: /httpPort: got "http", expected number/,
    });
    assert.throws(() => loadConfig(path, { DEKUPER_ORACLE_LISTEN: "[a" }), {
      code: "CONFIG_INVALID",
      message: /DEKUPER_ORACLE_LISTEN/,
    });
  });

  it("reads a password literally, even if it would mean something else in YAML", async () => {
    const path = await configFile(stringify(minimal));
    for (const password of ["12345", "*star", "a: b", "null", " spaced "])
      assert.equal(loadConfig(path, { DEKUPER_ORACLE_PASSWORD: password }).password?.reveal(), password);
  });
});

describe("a secret", () => {
  const leak = "hunter2";
  const isShown = (text: string) => text.includes(leak);

  it("is not shown by logs, JSON, templates or inspection, wherever in an object it stands", () => {
    const lines: string[] = [];
    const out = { write: (line: string) => lines.push(line) };
    const config = parseConfig({ ...minimal, password: leak });
    const held = { inner: { password: new Secret(leak) }, list: [new Secret(leak)] };
    pino({}, out).info({ config, held }, "started");
    pino({}, out).error(new Error("failed", { cause: held.inner.password }));
    const texts = [
      ...lines,
      JSON.stringify({ ...config, rates: undefined, held }),
      inspect({ config, held }, { depth: 10, showHidden: true }),
      `${held.inner.password} ${String(held.list[0])}`,
      Object.values(held.inner.password).join(),
    ];
    assert.deepEqual(texts.filter(isShown), []);
    assert.match(lines[0] ?? "", /\[secret\]/);
    assert.equal(config.password?.reveal(), leak);
  });

  it("is not shown in errors about the configuration", () => {
    for (const password of [{ text: leak }, [leak]]) {
      const error = problemOf({ password });
      assert.equal(error.details.got, "[secret]");
      assert.ok(!isShown(error.message + JSON.stringify(error) + inspect(error)));
    }
  });
});

it("reads the settings and the network file as editors save them, and says why any other is not text", () => {
  const texts = { "node.yaml": stringify(minimal), "network.json": JSON.stringify(network) };
  for (const [name, text] of Object.entries(texts)) {
    const read = (bytes: Buffer) =>
      networkOf(loadConfig(join(scratchFolder({ ...texts, [name]: bytes }), "node.yaml"), {}));
    for (const save of Object.values(SAVED_BY_EDITORS)) assert.equal(read(save(text)).name, "test");
    for (const { save, problem } of Object.values(NOT_TEXT))
      assert.throws(() => read(save(text)), { code: "CONFIG_INVALID", message: problem(name) });
  }
});

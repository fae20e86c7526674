import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { after, beforeEach, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { HubLink, WantedHubLink } from "@dekuper/protocol";
import { type InputLinks, type RemoteInput, TaskKey, type WantedLinks } from "@dekuper/protocol";
import { hexToBytes } from "viem";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { Downloads, type LeaseInputs } from "../../../src/storage/downloads/downloads.ts";
import { openStore } from "../../stores.ts";
import { openTree } from "../../trees.ts";
import { address } from "../journal/builders.ts";

const MIB = 2 ** 20;
function bodyOf(path: string): Buffer {
  const [, name = "", size] = /(\w+)-(\d+)MiB$/.exec(path) ?? [];
  return size === undefined ? Buffer.from(path) : Buffer.alloc(Number(size) * MIB, name);
}

const requests: string[] = [];
/** Sees each request first, and returns something truthy if it has taken the response. */
let intercept: ((url: string, response: ServerResponse) => unknown) | undefined;
const server = createServer(({ url = "" }, response) => {
  const [path = ""] = url.split("?");
  requests.push(path);
  if (!intercept?.(url, response)) response.end(bodyOf(path));
});
await once(server.listen(0, "127.0.0.1"), "listening");
const { port } = server.address() as AddressInfo;
const site = `http://127.0.0.1:${port}`;

let now = 1_000_000;
const dir = scratchFolder();
const blobs = await openStore(dir);
const downloads = new Downloads({
  blobs,
  dir,
  requireSpare: async () => undefined,
  secret: new Uint8Array(32),
  maxBytes: 10 * MIB,
  ownAddresses: async () => ["127.0.0.9/8", "::1"],
  openedHosts: async () => ({ hosts: [{ host: "127.0.0.1", port, addresses: ["127.0.0.1"] }] }),
  now: () => now,
  log: { info: () => undefined, warn: () => undefined },
});
after(async () => {
  await downloads.stop();
  await blobs.close();
  server.close().closeAllConnections();
});

const leaseOf = (
  input: RemoteInput,
  { consumer = 1, workers = 1, storageMiB = 100, site = 0 } = {},
): LeaseInputs => ({
  consumer: address(consumer),
  site,
  envelope: { remoteInputs: [input], workers, resources: { storageMiB } as never },
});
const file = (path: string): RemoteInput => ({
  from: `${site}${path}#sha256=${hash("sha256", bodyOf(path))}`,
  to: "x",
});
const bucket = (name: string): RemoteInput => ({ from: `${site}/${name}#listing=00`, to: "x" });

/** Signs three files per page. Each page has a later date. */
function signerOf(...paths: string[]): (wanted: WantedLinks) => InputLinks {
  let date = 0;
  return ({ from, first }) => {
    const files = paths.slice(first, first + 3).map((path) => {
      const body = bodyOf(new URL(from).pathname + path);
      return { path, size: body.length, etag: hash("md5", body), signature: "5e" };
    });
    return { from, first, total: paths.length, query: `X-Amz-Date=${++date}`, files };
  };
}

async function settled(
  lease: LeaseInputs,
  sign = signerOf("/1"),
  supply?: (wanted: WantedHubLink) => HubLink,
) {
  let status = downloads.of(lease, undefined, undefined, supply && []);
  for (; status.kind === "coming"; await sleep(10)) {
    const { wantsLinks, wantsHubLinks = [] } = status;
    status = downloads.of(
      lease,
      wantsLinks && sign(wantsLinks),
      undefined,
      supply && wantsHubLinks.map(supply),
    );
  }
  return status;
}

async function refusalOf(...order: Parameters<typeof settled>): Promise<string> {
  const status = await settled(...order);
  return status.kind === "refused" ? `${status.refused.reason}: ${status.refused.has}` : "none";
}

async function fetched(...order: Parameters<typeof settled>) {
  const status = await settled(...order);
  assert.ok(status.kind === "ready", JSON.stringify(status));
  const [tree = assert.fail()] = downloads.placed(
    order[0],
    status.trees.map(({ root }) => root),
  );
  const { index, files } = await openTree(new TaskKey(hexToBytes(tree.seed), tree.salt), tree.root, (name) =>
    blobs.read(name),
  );
  return {
    index,
    seed: tree.seed,
    texts: Object.fromEntries([...files].map(([path, bytes]) => [path, `${bytes}`])),
  };
}

/** Lets all clients fall silent for longer than a minute. */
function passTime(...awaited: LeaseInputs[]): void {
  now += 100;
  downloads.tidy(awaited);
}

/** Starts a download, and returns the response that it is waiting for. */
function stalled(lease: LeaseInputs): Promise<ServerResponse> {
  downloads.of(lease);
  return new Promise((resolve) => {
    intercept = (_, response) => {
      intercept = undefined;
      resolve(response);
      return true;
    };
  });
}

describe("a node's downloads", () => {
  beforeEach(() => {
    passTime();
    requests.length = 0;
    intercept = undefined;
  });

  it("forget one consumer's private files on request, and neither another's nor public ones", async () => {
    const leases = [
      leaseOf(bucket("wards"), { consumer: 7 }),
      leaseOf(bucket("wards"), { consumer: 8 }),
      leaseOf(file("/handbook"), { consumer: 7 }),
    ];
    const chunks = [];
    for (const lease of leases) chunks.push((await fetched(lease)).index.parts);
    await downloads.forgetPrivate(address(7));
    const lacking = await blobs.lacks(chunks.flat());
    assert.deepEqual([lacking, lacking.length], [chunks[0], 1]);
    assert.deepEqual((await fetched(leases[0] as LeaseInputs)).texts, { "x/1": "/wards/1" });
  });

  it("come once for all leases that want them, and stay for later ones", async () => {
    await Promise.all([1, 2].map((consumer) => fetched(leaseOf(file("/weights"), { consumer }))));
    passTime();
    assert.deepEqual((await fetched(leaseOf(file("/weights")))).texts, { x: "/weights" });
    assert.deepEqual(requests, ["/weights"]);
  });

  it("are encrypted with another key for each consumer if they come from a bucket", async () => {
    const [one, other] = await Promise.all(
      [1, 2].map((consumer) => fetched(leaseOf(bucket("data"), { consumer }))),
    );
    assert.deepEqual([one?.texts["x/1"], other?.texts["x/1"], requests.length], ["/data/1", "/data/1", 2]);
    assert.notEqual(one?.seed, other?.seed);
  });

  it("ask for links page by page, and again when they have expired", async () => {
    intercept = (url, response) => /Date=[12]&/.test(url) && response.writeHead(403).end();
    const { texts } = await fetched(leaseOf(bucket("old")), signerOf("/a%2B", "/b", "/c", "/d"));
    assert.deepEqual(texts, { "x/a+": "/old/a%2B", "x/b": "/old/b", "x/c": "/old/c", "x/d": "/old/d" });
  });

  it("get a private repository through the client's links and uploads", async () => {
    const listing = ["/linked", "/sent"].map((text) => ({
      path: text.slice(1),
      size: text.length,
      oid: hash("sha256", text),
      isLfs: true,
    }));
    const lease = leaseOf({ from: "hf://org/gated@c0ffee", to: "x", privateBytes: 12 });
    const { texts } = await fetched(lease, undefined, (wanted) =>
      wanted.file === 0
        ? { ...wanted, url: `${site}/linked` }
        : { ...wanted, bytes: btoa(wanted.file ? "/sent" : JSON.stringify(listing)), isLast: true },
    );
    assert.deepEqual(texts, { "x/linked": "/linked", "x/sent": "/sent" });
  });

  it("do not follow a server that leads to a private host which is not opened", async () => {
    intercept = (_, response) =>
      response.writeHead(302, { location: `http://localhost:${port}/inside` }).end();
    assert.match(await refusalOf(leaseOf(file("/away"))), /localhost leads to .*, which tasks may not reach/);
    assert.deepEqual(requests, ["/away"]);
  });

  it("tell the client what they are retrying", async () => {
    intercept = (_, response) => response.writeHead(503).end();
    const lease = leaseOf(file("/busy"));
    while (!JSON.stringify(downloads.of(lease)).includes(`it answered 503 (${site}/busy)`)) await sleep(20);
    intercept = undefined;
    assert.equal((await fetched(lease)).texts.x, "/busy");
  });

  it("continue for hours, with their first chunks, while a lease awaits its client", async () => {
    const lease = leaseOf(file("/slow-9MiB"));
    const response = await stalled(lease);
    response.write(bodyOf("/slow-9MiB"));
    while ((await blobs.bytesOf(["spare/"], true)) < 8 * MIB) await sleep(10);
    now += 6 * 3_600;
    passTime(lease);
    await downloads.files.tidy(now);
    response.end();
    assert.deepEqual([(await fetched(lease)).texts.x?.length, requests.length], [9 * MIB, 1]);
  });

  it("end when no lease awaits them, or when they outgrow its storage", async () => {
    const abandoned = await stalled(leaseOf(file("/abandoned")));
    passTime();
    await once(abandoned, "close");
    const lease = leaseOf(file("/endless"), { storageMiB: 1 });
    const endless = await stalled(lease);
    endless.write(Buffer.alloc(2 * MIB));
    assert.match(await refusalOf(lease), /^inputs-exceed-storage/);
    passTime(lease);
    await once(endless, "close");
  });

  it("start again when the store's process is killed", async () => {
    const lease = leaseOf(file("/again"));
    await stalled(lease);
    process.kill(blobs.pid ?? assert.fail(), "SIGKILL");
    assert.equal((await fetched(lease)).texts.x, "/again");
  });

  it("stay within the setting, the oldest go first, and a task keeps its own", async () => {
    const { index } = await fetched(leaseOf(file("/old-4MiB")));
    await blobs.add("given/task", index.parts);
    for (const name of ["middle", "new", "new", "old"]) {
      passTime();
      assert.deepEqual(await blobs.lacks(index.parts), []);
      assert.equal(await refusalOf(leaseOf(file(`/${name}-4MiB`))), "none");
    }
    assert.deepEqual(requests, ["/old-4MiB", "/middle-4MiB", "/new-4MiB", "/old-4MiB"]);
    passTime();
    assert.match(await refusalOf(leaseOf(file("/large-11MiB"))), /^inputs-unfit: The provider keeps at most/);
  });

  it("fetch only this provider's shares of a split input, and mix no two workers' files in a chunk", async () => {
    const paths = [..."01234567"].map((name) => `/${name === "0" ? "cat" : "dog"}/${name}`);
    const lease = leaseOf({ ...bucket("pets"), split: 4 }, { workers: 2, site: 1 });
    const { index } = await fetched(lease, signerOf(...paths));
    assert.deepEqual(
      index.files.map(({ path, rank, parts }) => `${path} for ${rank} in ${parts[0]?.[0]}`),
      ["x/dog/2 for 2 in 0", "x/dog/3 for 3 in 1", "x/dog/6 for 2 in 0", "x/dog/7 for 3 in 1"],
    );
    assert.deepEqual([requests.length, index.folders.map(({ path }) => path)], [4, ["x/cat", "x/dog"]]);
  });

  it("need storage for only one share of a split input, and a file for each worker", async () => {
    const refusalWith = (split?: number) =>
      refusalOf(
        leaseOf({ ...bucket("shards"), split }, { workers: 2, storageMiB: 1 }),
        signerOf("/a-1MiB", "/b-1MiB"),
      );
    assert.equal(await refusalWith(2), "none");
    assert.match(await refusalWith(), /^inputs-exceed-storage/);
    assert.match(await refusalWith(4), /a file for each of the 4 workers, but the input has 2/);
  });
});

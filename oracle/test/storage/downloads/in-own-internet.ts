/** Runs in a network namespace where the first argument is a public address. Prints `Findings`. */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { type InputLinks, type RemoteInput, TaskKey } from "@dekuper/protocol";
import { type Address, hexToBytes } from "viem";
import { type DownloadStatus, Downloads } from "../../../src/storage/downloads/downloads.ts";
import { createFileFetcher, RateLimitError } from "../../../src/storage/downloads/get.ts";
import { openStore } from "../../stores.ts";
import { readTree } from "../../trees.ts";

export interface Findings {
  readonly slowBytes: number | undefined;
  readonly shared: { readonly text: string | undefined; readonly requests: number };
  readonly buckets: {
    readonly texts: readonly (string | undefined)[];
    readonly requests: number;
    readonly areKeysEqual: boolean;
  };
  readonly renewed: string | undefined;
  readonly archived: string | undefined;
  /** Seconds to wait after each answer of `LIMITS`, or its error. */
  readonly waits: Readonly<Record<string, number | string>>;
  /** Why downloads from a private address, and by way of a public one, were refused. */
  readonly refusals: readonly string[];
  readonly full: {
    readonly isOldHere: boolean;
    readonly isNewHere: boolean;
    readonly tooLarge: string | undefined;
    /** Why a download was refused for which a file of a running task would have to go. */
    readonly besideTask: string | undefined;
  };
}

const [site = "", dir = ""] = process.argv.slice(2);
const MIB = 2 ** 20;
/** Headers of answers with status 429. */
const LIMITS: Readonly<Record<string, Record<string, string>>> = {
  rateLimit: { RateLimit: '"resolvers";r=0;t=42' },
  retryAfter: { "Retry-After": "7" },
  both: { RateLimit: '"api";burst=5;r=0;t=42', "Retry-After": "7" },
  day: { RateLimit: '"api";r=0;t=86400' },
  neither: {},
};
const requests = new Map<string, number>();
const bodyOf = (path: string) => {
  const [, name = "", size = ""] = /^\/(\w+)-(\d+)MiB$/.exec(path) ?? [];
  return size === "" ? Buffer.from(path) : Buffer.alloc(Number(size) * MIB, name);
};
const server = createServer(async ({ url = "" }, response) => {
  const path = url.split("?")[0] ?? "";
  requests.set(path, (requests.get(path) ?? 0) + 1);
  const limit = LIMITS[path.slice(1)];
  if (limit !== undefined) return void response.writeHead(429, limit).end();
  const code = /^\/(ExpiredToken|InvalidObjectState)\//.exec(path)?.[1];
  if (code !== undefined && requests.get(path) === 1)
    return void response
      .writeHead(code === "ExpiredToken" ? 400 : 403)
      .end(`<Error><Code>${code}</Code></Error>`);
  if (code !== undefined) return void response.end("/data/1");
  if (path === "/away") response.writeHead(302, { location: "http://10.0.0.1/" });
  response.write(bodyOf(path));
  if (path.startsWith("/slow")) await passHoursAfterFirstPart();
  response.end();
});
server.listen(80);
await once(server, "listening");

let now = 1_000_000;
const blobs = await openStore(dir);
const downloads = new Downloads({
  blobs,
  requireSpare: async () => undefined,
  dir,
  secret: new Uint8Array(32),
  maxBytes: 16 * MIB,
  ownAddresses: async () => [],
  now: () => now,
  log: { info: () => undefined, warn: () => undefined },
});

const [alice, bob]: Address[] = [`0x${"a1".repeat(20)}`, `0x${"b0".repeat(20)}`];
const resources = { storageMiB: 100 } as never;
const sum = (path: string) => createHash("sha256").update(bodyOf(path)).digest("hex");
const file = (path: string, host = site): RemoteInput => ({
  from: `http://${host}${path}#sha256=${sum(path)}`,
  to: "x",
});

async function fetched(input: RemoteInput, consumer = alice as Address) {
  const lease = { consumer, envelope: { remoteInputs: [input], resources } };
  let standing: DownloadStatus = downloads.of(lease);
  for (; standing.kind === "coming"; await sleep(5)) {
    const { first = 0 } = standing.wantsLinks ?? {};
    const etag = createHash("md5").update("/data/1").digest("hex");
    const files = [{ path: "/1", size: 7, etag, signature: "5e".repeat(32) }];
    const links: InputLinks = { from: input.from, first, total: 1, query: "X-Amz-Date=1", files };
    standing = downloads.of(lease, standing.wantsLinks && links);
  }
  if (standing.kind === "refused") return { refused: standing.refused };
  const [tree] = downloads.placed(
    lease,
    standing.trees.map(({ root }) => root),
  );
  if (tree === undefined) throw new Error("There is no tree.");
  const key = new TaskKey(hexToBytes(tree.seed), tree.salt);
  const texts = await readTree(key, tree.root, (name) => blobs.read(name));
  return { texts, seed: tree.seed, parts: standing.trees.flatMap(({ parts }) => parts) };
}

/** Lets all clients fall silent, so that only the cache has what was downloaded. */
async function pass(): Promise<void> {
  now += 100;
  downloads.tidy();
}

async function passHoursAfterFirstPart(): Promise<void> {
  while (readdirSync(`${dir}/parts`).length === 0) await sleep(5);
  for (const end = now + 6 * 3600; now < end; now += 3600)
    await Promise.all([downloads.files.tidy(now), sleep(20)]);
}

const slowBytes = (await fetched(file("/slow-9MiB"))).texts?.x?.length;
const [weights] = await Promise.all([fetched(file("/weights")), fetched(file("/weights"), bob)]);
await pass();
await fetched(file("/weights"));
const shared = { text: weights?.texts?.x, requests: requests.get("/weights") ?? 0 };

const bucket = { from: `http://${site}/data#listing=${"00".repeat(32)}`, to: "x" };
const own = [await fetched(bucket), await fetched(bucket, bob)];
const buckets = {
  texts: own.map(({ texts }) => texts?.["x/1"]),
  requests: requests.get("/data/1") ?? 0,
  areKeysEqual: own[0]?.seed === own[1]?.seed,
};

const inBucket = (name: string) =>
  fetched({ from: `http://${site}/${name}#listing=${"00".repeat(32)}`, to: "x" });
const renewed = (await inBucket("ExpiredToken")).texts?.["x/1"];
const archived = (await inBucket("InvalidObjectState")).refused?.has;

const waits: Record<string, number | string> = {};
for (const name of Object.keys(LIMITS))
  await createFileFetcher()({ url: `http://${site}/${name}`, signal: new AbortController().signal }).catch(
    (error: Error) => {
      waits[name] = error instanceof RateLimitError ? error.seconds : error.message;
    },
  );

const refusals: string[] = [];
for (const input of [file("/a", "127.0.0.1"), file("/away")])
  refusals.push((await fetched(input)).refused?.has ?? "");

for (const path of ["/old-6MiB", "/middle-6MiB", "/new-6MiB"]) {
  await pass();
  await fetched(file(path));
}
await pass();
await fetched(file("/new-6MiB"));
const isNewHere = requests.get("/new-6MiB") === 1;
await fetched(file("/old-6MiB"));
const isOldHere = requests.get("/old-6MiB") === 1;
await pass();
const tooLarge = (await fetched(file("/large-18MiB"))).refused?.reason;
const { parts = [] } = await fetched(file("/task-10MiB"));
await blobs.add("given/task", parts);
await pass();
await fetched(file("/next-10MiB"));
const besideTask = (await blobs.lacks(parts)).length === 0 ? "whole" : "lost";
const full = { isOldHere, isNewHere, tooLarge, besideTask };
const findings: Findings = { slowBytes, shared, buckets, renewed, archived, waits, refusals, full };
process.stdout.write(JSON.stringify(findings));
await downloads.stop();
await blobs.close();
server.closeAllConnections();
server.close();

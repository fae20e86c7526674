import { type ChildProcess, execFileSync, fork, spawn } from "node:child_process";
import { once } from "node:events";
import { createWriteStream } from "node:fs";
import { mkdir, mkdtemp, rm, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { folderSink } from "@dekuper/client/node";
import {
  type AnswerOf,
  type Digest,
  FolderTree,
  type LeaseRef,
  partOf,
  sealBundle,
  type TaskFile,
  type TreePart,
} from "@dekuper/protocol";
import { openInThread, threadSealer } from "@dekuper/protocol/node";
import { bytesToHex, zeroHash } from "viem";
import { freePort } from "../../devnet/market/src/ports.ts";
import { download } from "../../packages/client/src/data/download.ts";
import { uploadChunks } from "../../packages/client/src/lease/upload/chunks.ts";
import { newSpendingKey, taskKeyOf } from "../../packages/client/src/model/keys.ts";
import { openChunkConnection } from "../../packages/client/src/node/chunk-connection.ts";
import { readInputs } from "../../packages/client/src/node/inputs.ts";

const MIB = 2 ** 20;
const signal = new AbortController().signal;

/** Seconds for the same bytes, and the most memory of any process of ours, MiB. */
export interface Transfer {
  readonly uploadSeconds: number;
  readonly downloadSeconds: number;
  /** `curl` over HTTPS, piped through `age` into a file. */
  readonly curlSeconds: number;
  readonly memoryMiB: number;
}

/** Sends a file to a node's part store and gets it back, as the command does, and has `curl` and `age` do the like. */
export async function measureTransfer(mebibytes: number): Promise<Transfer> {
  const dir = await mkdtemp(join(tmpdir(), "dekuper-bench-"));
  const key = newSpendingKey();
  const node = fork(new URL("./part-node.ts", import.meta.url), [join(dir, "node"), key.account.address]);
  try {
    await mkdir(join(dir, "from"));
    await pipeline(randomFile(mebibytes), createWriteStream(join(dir, "from", "data")));
    const [access] = (await once(node, "message")) as [AnswerOf<"parts">];
    const line = await openChunkConnection("127.0.0.1", access);
    const salt = bytesToHex(crypto.getRandomValues(new Uint8Array(32)));
    const taskKey = taskKeyOf(key, salt);

    let bundleName: Digest = zeroHash;
    const uploadSeconds = await seconds(async () => {
      const inputs = await readInputs({ inputs: [{ from: "from" }] } as unknown as TaskFile, dir);
      const tree = new FolderTree(taskKey, inputs, threadSealer(taskKey));
      const put = async (_: unknown, lease: LeaseRef, { name, size, seal }: TreePart) =>
        line.put({ ...lease, digest: name, size }, seal, signal, () => undefined);
      const [node, lease] = [key.account.address, { taskId: salt, index: 0 }];
      await uploadChunks({ put }, node, lease, tree.contents);
      const { root, ends } = await tree.sealed();
      const bundle = partOf(await sealBundle(taskKey, [{ tree: root }]));
      await uploadChunks({ put }, node, lease, [...ends, bundle]);
      bundleName = bundle.name;
    });
    const downloadSeconds = await seconds(async () => {
      const sink = await folderSink(join(dir, "to"));
      await download({
        key,
        sink,
        bundles: new Map([
          [0, { bundle: bundleName, read: (name, memory) => line.get(name, signal, memory) }],
        ]),
        open: openInThread,
      });
      await sink.commit();
    });
    line.close();
    await rm(join(dir, "to"), { recursive: true });
    const own = process.resourceUsage().maxRSS;
    return {
      uploadSeconds,
      downloadSeconds,
      curlSeconds: await curlThroughAge(join(dir, "from")),
      memoryMiB: Math.round(Math.max(own, await mostMemoryOf(node)) / 1024),
    };
  } finally {
    node.kill();
    await rm(dir, { recursive: true, force: true });
  }
}

async function* randomFile(mebibytes: number) {
  for (let left = mebibytes; left > 0; left -= 1)
    yield Buffer.concat(Array.from({ length: 16 }, () => crypto.getRandomValues(new Uint8Array(MIB / 16))));
}

async function mostMemoryOf(node: ChildProcess): Promise<number> {
  node.send("memory");
  const [kibibytes] = (await once(node, "message")) as [number];
  return kibibytes;
}

/** Serves `folder/data` with OpenSSL, and fetches it through `age` into a file. */
async function curlThroughAge(folder: string): Promise<number> {
  const run = (file: string, args: string[]) => {
    try {
      return execFileSync(file, args, { cwd: folder, stdio: ["ignore", "pipe", "ignore"] });
    } catch (cause) {
      throw new Error("The data bench needs the programs openssl, curl and age.", { cause });
    }
  };
  const names = ["-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost"];
  const curve = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];
  run("openssl", ["req", "-x509", ...curve, "-keyout", "key.pem", "-out", "cert.pem", ...names]);
  run("age-keygen", ["-o", "identity"]);
  const recipient = run("age-keygen", ["-y", "identity"]).toString().trim();
  const port = await freePort();
  const args = ["s_server", "-quiet", "-WWW", "-accept", `${port}`, "-key", "key.pem", "-cert", "cert.pem"];
  const server = spawn("openssl", args, { cwd: folder, stdio: "ignore" });
  try {
    await sleep(500);
    const fetched = `curl --silent --fail --cacert cert.pem https://localhost:${port}/data | age -r ${recipient} > copy`;
    const took = await seconds(async () => void run("bash", ["-o", "pipefail", "-c", fetched]));
    const [data, copy] = [await stat(join(folder, "data")), await stat(join(folder, "copy"))];
    if (copy.size < data.size) throw new Error(`curl fetched ${copy.size} of ${data.size} bytes`);
    return took;
  } finally {
    server.kill();
  }
}

async function seconds(work: () => Promise<void>): Promise<number> {
  const begun = performance.now();
  await work();
  return (performance.now() - begun) / 1_000;
}

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { realpathSync, symlinkSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { after, before, beforeEach, describe, it } from "node:test";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { newSpendingKey } from "../../src/model/keys.ts";
import { ensureHubRepository } from "../../src/node/hub-results.ts";
import {
  checkOutputTarget,
  copyResult,
  publishedFolder,
  requirePublishable,
} from "../../src/node/results.ts";
import { concealRecord } from "../../src/run/secrets.ts";
import { aSpec } from "../builders.ts";

/** Files from this size on go to the hub's large-file store. */
const LARGE_BYTES = 1_000;

describe("a result goes to a repository of Hugging Face", () => {
  const objects = new Map<string, Buffer>();
  const commits: { readonly title: string; readonly files: ReadonlyMap<string, string> }[] = [];
  let access: { readonly private?: boolean; readonly gated?: string };
  const created: { readonly name: string; readonly visibility: string }[] = [];
  let server: Server;
  let env: Readonly<Record<string, string>>;
  const weights = Buffer.alloc(3_000_000, "weights ");
  const files = { "output/sub/weights.bin": weights, "output/config.json": "{}", ".dekuper/state": "own" };
  const folder = scratchFolder(files);

  /** Answers as the hub does: its commit API for small files, and Git LFS for large ones. */
  const answer = (url: string, body: Buffer): object | undefined => {
    if (url.replace(/\?.*/, "") === "/api/models/org/results") return { id: "org/results", ...access };
    const json = () => JSON.parse(body.toString());
    if (url === "/api/repos/create") return { url: "", id: created.push(json()) };
    if (url === "/api/models/org/results/preupload/main")
      return {
        files: json().files.map(({ path, size }: { path: string; size: number }) => ({
          path,
          uploadMode: size < LARGE_BYTES ? "regular" : "lfs",
        })),
      };
    if (url === "/org/results.git/info/lfs/objects/batch")
      return {
        transfer: "basic",
        objects: json().objects.map(({ oid, size }: { oid: string; size: number }) => ({
          ...{ oid, size },
          actions: { upload: { href: `${env.HF_ENDPOINT}/store/${oid}` } },
        })),
      };
    if (url.startsWith("/store/")) {
      objects.set(url.slice("/store/".length), body);
      return {};
    }
    if (url !== "/api/models/org/results/commit/main") return undefined;
    const lines = body
      .toString()
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    const files = new Map<string, string>();
    for (const { key, value } of lines)
      if (key === "file") files.set(value.path, Buffer.from(value.content, value.encoding).toString());
      else if (key === "lfsFile") files.set(value.path, value.oid);
    commits.push({ title: lines[0].value.summary, files });
    return { success: true, commitOid: "1".repeat(40), commitUrl: "https://example.org", hookOutput: "" };
  };

  before(async () => {
    server = createServer(async (request, response) => {
      const body = await buffer(request);
      const isStore = request.url?.startsWith("/store/") === true;
      const isAllowed =
        isStore ||
        request.headers.authorization === "Bearer hf_own" ||
        (request.headers.authorization === "Bearer hf_reader" && !request.url?.endsWith("/write"));
      const found = isAllowed ? answer(request.url ?? "", body) : undefined;
      response.writeHead(found === undefined ? (isAllowed ? 404 : 401) : 200, {
        "content-type": "application/json",
      });
      response.end(JSON.stringify(found ?? { error: "Repository not found" }));
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const { port } = server.address() as AddressInfo;
    env = { HF_ENDPOINT: `http://127.0.0.1:${port}`, HF_TOKEN: "hf_own" };
  });
  after(() => server.close());
  beforeEach(() => {
    objects.clear();
    commits.length = 0;
    access = { private: true };
  });

  it("in one commit, with large files as LFS objects", async () => {
    await checkOutputTarget("hf://org/results", env);
    await copyResult({ folder, to: "hf://org/results/train-1234abcd", env });
    const oid = createHash("sha256").update(weights).digest("hex");
    assert.deepEqual(
      commits.map(({ title, files }) => [title, Object.fromEntries(files)]),
      [
        [
          "Result of train-1234abcd",
          {
            "train-1234abcd/output/config.json": "{}",
            "train-1234abcd/output/sub/weights.bin": oid,
          },
        ],
      ],
    );
    assert.ok(objects.get(oid)?.equals(weights));
  });

  it("with the logs only if the repository is private or the task file asks", async () => {
    const folder = scratchFolder({ "output/log": "own", log: "0", "logs/worker-1.log": "1" });
    const copy = async (publicLog?: boolean) => {
      const { isLogWithheld } = await copyResult({ folder, to: "hf://org/results", publicLog, env });
      return [isLogWithheld, [...(commits.at(-1)?.files.keys() ?? [])].sort()];
    };
    const whole = [false, ["log", "logs/worker-1.log", "output/log"]];
    assert.deepEqual(await copy(), whole);
    for (access of [{ private: false }, { private: false, gated: "manual" }, {}])
      assert.deepEqual(await copy(), [true, ["output/log"]]);
    assert.deepEqual(await copy(true), whole);
  });

  it("with its final checkpoint only if the repository is private", async () => {
    const folder = scratchFolder({ "output/report": "", "checkpoint/model.pt": "" });
    const copy = async (isOutputFolder?: boolean) => {
      await copyResult({ folder, to: "hf://org/results", isOutputFolder, env });
      return commits.at(-1)?.files.has("checkpoint/model.pt");
    };
    assert.equal(await copy(), true);
    access = { private: false };
    assert.deepEqual([await copy(), await copy(true)], [false, true]);
  });

  it("with a finding before the launch if the repository is public", async () => {
    assert.equal(await checkOutputTarget("hf://org/results", env), undefined);
    access = { private: false };
    assert.equal((await checkOutputTarget("hf://org/results", env))?.kind, "public-output");
  });

  it("in public only with consent, and without the files that contain a secret of the run", async () => {
    const [key, secret] = [newSpendingKey(), "made-up-wandb-key"];
    // The secret spans two reads.
    const large = Buffer.concat([Buffer.alloc(2 ** 20 - 5), Buffer.from(secret)]);
    const folder = scratchFolder({
      "output/config.yaml": `key: ${secret}`,
      "output/args.bin": large,
      "output/a": "",
    });
    const copy = async (isCopyPublic: boolean, isClosed?: true) => {
      const task = {
        spec: aSpec({ env: { WANDB_API_KEY: secret } }),
        secrets: ["WANDB_API_KEY"],
        isCopyPublic,
      };
      const record = await concealRecord({ id: `0x${"1".repeat(64)}`, task, isClosed } as never, key);
      const beforePublishing = () => requirePublishable(record, key);
      return (
        await copyResult({ folder, to: "hf://org/results", env, beforePublishing })
      ).withheldFiles?.toSorted();
    };
    access = { private: false };
    await assert.rejects(copy(false), /public, and you did not agree/);
    await assert.rejects(copy(true, true), /secrets have been deleted/);
    assert.deepEqual(await copy(true), ["output/args.bin", "output/config.yaml"]);
    assert.deepEqual(
      commits.map(({ files }) => [...files.keys()]),
      [["output/a"]],
    );
    access = { private: true };
    assert.equal(await copy(false), undefined);
  });

  it("which an export creates as a private one, and uses only on request if it is public", async () => {
    const ensure = (name: string, more = {}) =>
      ensureHubRepository(`hf://org/${name}`, { env, isPublic: false, ...more });
    assert.deepEqual(
      [
        await ensure("planned", { isDryRun: true }),
        await ensure("new"),
        await ensure("open", { isPublic: true }),
      ],
      [true, true, true],
    );
    assert.equal(await ensure("results"), false);
    access = { private: false };
    await assert.rejects(ensure("results"), { message: /is public/, hint: /--public/ });
    assert.equal(await ensure("results", { isPublic: true }), false);
    assert.deepEqual(
      created.map(({ name, visibility }) => `${name} ${visibility}`),
      ["new private", "open public"],
    );
  });

  it("as one folder only after a success, and never through a symlink", async () => {
    const output = realpathSync(scratchFolder({ "model/config.json": "{}", file: "" }));
    symlinkSync(scratchFolder({ "keys/own": "secret" }), join(output, "link"));
    const find = (name: string, outcome: "Success" | "Failure" = "Success") =>
      publishedFolder(output, name, { statement: { outcome } });
    assert.equal(await find("model"), join(output, "model"));
    assert.equal(await find("model", "Failure"), undefined);
    for (const name of ["link", "link/keys", "file", "file/below", "none"])
      assert.equal(await find(name), undefined);
  });

  it("unless the token may only read, which shows before anything is paid", async () => {
    await assert.rejects(checkOutputTarget("hf://org/results", { ...env, HF_TOKEN: "hf_reader" }), {
      code: "BUCKET_REFUSED",
      message: /may not write/,
    });
  });

  it("unless the repository or the login is missing, which shows before anything is paid", async () => {
    await assert.rejects(checkOutputTarget("hf://org/none", env), {
      code: "BUCKET_REFUSED",
      message: /^hf:\/\/org\/none: Repository not found/,
    });
    await assert.rejects(checkOutputTarget("hf://org/results", { ...env, HF_TOKEN: "", HF_HOME: folder }), {
      code: "LOGIN_MISSING",
    });
    await assert.rejects(checkOutputTarget("hf://results", env), { code: "TASK_FILE_INVALID" });
  });
});

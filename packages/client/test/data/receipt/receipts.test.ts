import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { MAX_PART_BYTES } from "@dekuper/protocol";
import { bytesToHex, zeroAddress, zeroHash } from "viem";
import { unless } from "../../../../../test/lib/needs.ts";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { extractReceipt } from "../../../src/data/receipt/compare.ts";
import { decodeReceipt, encodeReceipt } from "../../../src/data/receipt/in-toto.ts";
import { revealOnly } from "../../../src/data/receipt/receipt.ts";
import {
  describeLooseFiles,
  describeSignedShare,
  describeUnchecked,
  verdictOf,
} from "../../../src/data/receipt/verdict.ts";
import { verifyFiles } from "../../../src/data/receipt/verify.ts";
import { memorySink } from "../../../src/data/sink.ts";
import { folderSink } from "../../../src/node/folder-sink.ts";
import { openWithReceipt } from "../../../src/node/receipt-files.ts";
import { resultFiles } from "../../../src/node/result-files.ts";
import { folderOf } from "../../bundle-builder.ts";
import { aSignedRun, type Site } from "../../signed-run.ts";

const FILES = { "model/weights": "123", "model/config": "{}", done: "", "receipt.json": '{"total": 3}' };
const TRAINING: Site = {
  workers: [
    { files: { ...folderOf(FILES), links: [{ path: "latest", target: "model" }] }, log: "a private line" },
  ],
};
const siteWith = (...workers: Record<string, string>[]): Site => ({
  workers: workers.map((files) => ({ files })),
});
const sha256 = (text: string): string => createHash("sha256").update(text).digest("hex");

/** Downloads a run into a new folder. All paths are relative to it. */
async function aResult(...sites: readonly Site[]) {
  const run = await aSignedRun(...sites);
  const folder = join(scratchFolder(), "result");
  const at = (path: string): string => join(folder, path);
  const fetched = await run.fetch(await folderSink(folder));
  const verify = async (path = ".", given?: string) => {
    const { receipt, selection } = await openWithReceipt(at(path), given && at(given));
    const found = await verifyFiles(run.market, receipt, selection);
    return { ...found, ...verdictOf(found) };
  };
  const reveal = async (isRevealed: (name: string) => boolean): Promise<void> => {
    const { receipt } = await openWithReceipt(folder);
    writeFileSync(at("receipt.json"), Buffer.concat([...encodeReceipt(revealOnly(receipt, isRevealed))]));
  };
  return {
    ...run,
    folder,
    at,
    fetched,
    verify,
    reveal,
    strictProblems: async (path?: string) => verdictOf(await verify(path), { isStrict: true }).problems,
    write: (...paths: string[]): void => {
      for (const path of paths) {
        mkdirSync(dirname(at(path)), { recursive: true });
        writeFileSync(at(path), "bad");
      }
    },
    text: () => readFileSync(at("receipt.json"), "utf8"),
  };
}

describe("the receipt in a result folder", () => {
  it("is an in-toto statement of the output, without the key, its salt or the log", async () => {
    const { text, taskKey, folder } = await aResult(TRAINING);
    const { _type, subject } = JSON.parse(text());
    assert.equal(_type, "https://in-toto.io/Statement/v1");
    assert.deepEqual(
      new Map(subject.map(({ name, digest }: { name: string; digest: object }) => [name, digest])),
      new Map(
        Object.entries({ ...FILES, latest: "model" }).map(([path, content]) => [
          `output/${path}`,
          { sha256: sha256(content) },
        ]),
      ),
    );
    for (const secret of [taskKey.salt, bytesToHex(taskKey.reveal()), sha256("a private line")])
      assert.ok(!text().includes(secret.slice(-16)));
    assert.ok(
      (await resultFiles(folder)).some(({ path }) => path.join() === "receipt.json"),
      "output.to gets it",
    );
  });

  it("is not written into a sink that has not asked for it", async () => {
    const sink = memorySink();
    await (await aSignedRun(TRAINING)).fetch(sink);
    assert.equal(sink.receiptBytes?.(), undefined);
  });

  it("disappears when a resumed run writes into the folder, and later overwrites no file of the user", async () => {
    const { folder, at, taskKey, fetch, verify } = await aResult(TRAINING);
    const sink = await folderSink(folder);
    await sink.preserve({ id: "resumed", isRestored: true });
    await sink.begin(taskKey.salt);
    await sink.commit();
    assert.ok(!existsSync(at("receipt.json")));
    writeFileSync(at("receipt.json"), "mine");
    await fetch(sink);
    assert.equal(readFileSync(at("earlier-2/receipt.json"), "utf8"), "mine");
    assert.ok((await verify()).isVerified);
  });

  for (const [fault, cause] of [
    ["unsigned", /has not signed/],
    ["forged", /does not match its signature/],
  ] as const)
    it(`is missing if the result is ${fault}, while the files arrive`, async () => {
      const { fetched, at, verify } = await aResult({ ...TRAINING, fault });
      assert.match(fetched.receiptProblem ?? "", cause);
      assert.ok(existsSync(at("output/done")));
      await assert.rejects(verify(), { code: "RECEIPT_MISSING", message: /has not signed/ });
      rmSync(at("log"));
      await assert.rejects(verify("output/done"), /unfinished run/);
    });

  it("is missing if only the second provider's share is fetched", async () => {
    const { fetch, leases } = await aSignedRun(TRAINING, TRAINING);
    assert.match(
      (await fetch(await folderSink(scratchFolder()), leases.slice(1))).receiptProblem ?? "",
      /one provider's share/,
    );
  });

  it("survives encoding in several pieces, and a byte order mark", async () => {
    const { receipt } = await openWithReceipt((await aResult(TRAINING)).folder);
    const entries = Array.from({ length: 1_200 }, (_, size) => ({
      path: `${size}`.padEnd(900, "x"),
      size,
      digest: sha256(""),
      salt: "0".repeat(32),
    }));
    const large = {
      ...receipt,
      results: receipt.results.map((result) => ({ ...result, workers: [{ entries, withheld: [] }] })),
    };
    const pieces = [...encodeReceipt(large)];
    assert.equal(pieces.length, 2);
    assert.deepEqual(decodeReceipt(Buffer.concat([Buffer.from("\ufeff"), ...pieces])), large);
  });
});

describe("verifying files", () => {
  it("passes for the result, and for each folder and file in it", async () => {
    const { verify } = await aResult(TRAINING);
    const counts = {
      ".": 5,
      "receipt.json": 5,
      output: 5,
      "output/latest": 2,
      "output/latest/weights": 1,
      "output/receipt.json": 1,
    };
    for (const [path, count] of Object.entries(counts)) {
      const { verified, problems, warnings } = await verify(path);
      assert.deepEqual([path, verified.length, problems, warnings], [path, count, [], []]);
    }
  });

  it("names each changed and missing file", async () => {
    const { verify, at } = await aResult(TRAINING);
    writeFileSync(at("output/model/weights"), "124");
    writeFileSync(at("output/done"), "no");
    for (const path of ["model/config", "latest", "receipt.json"]) rmSync(at(`output/${path}`));
    symlinkSync("done", at("output/latest"));
    symlinkSync("nowhere", at("output/receipt.json"));
    assert.deepEqual((await verify()).problems, [
      "output/done was changed: it has 2 bytes instead of 0.",
      "output/latest was changed: it is not the signed symlink to model.",
      "output/model/weights was changed: its content differs.",
      "output/receipt.json was changed: it is not a regular file.",
      "output/model/config is missing.",
    ]);
    rmSync(at("output"), { recursive: true });
    assert.equal((await verify()).missing.length, 4);
  });

  it("finds a change in the last block of a large file", async () => {
    const start = "x".repeat(MAX_PART_BYTES);
    const { verify, at } = await aResult(siteWith({ large: `${start}a` }));
    assert.ok((await verify()).isVerified);
    writeFileSync(at("output/large"), `${start}b`);
    assert.ok(!(await verify()).isVerified);
  });

  it("fails on a file that was added to the output", async () => {
    const { verify, at } = await aResult(TRAINING);
    writeFileSync(at("output/new\u001b[2J"), "");
    assert.deepEqual((await verify()).problems, ["output/new?[2J is not in the receipt."]);
    assert.ok(!(await verify("output/new\u001b[2J")).isVerified);
  });

  it("passes after a restart, because files that the result lacks have left the output", async () => {
    const { folder, at, verify } = await aResult(siteWith({ before: "1" }));
    const sink = await folderSink(folder);
    await sink.preserve({ id: "replaced", isRestored: true });
    await (await aSignedRun(siteWith({ after: "2" }))).fetch(sink);
    const [moved = ""] = globSync("earlier-*/output/before", { cwd: folder });
    assert.equal(readFileSync(at(moved), "utf8"), "1");
    assert.ok((await verify()).isVerified);
  });

  it("warns of a file beside the output and a dropped symlink, and fails on them only if it is strict", async () => {
    const { verify, at } = await aResult(TRAINING);
    writeFileSync(at("notes"), "");
    rmSync(at("output/latest"));
    const found = await verify();
    assert.deepEqual(found.warnings, [
      "The symlink output/latest is absent.",
      "notes is not in the receipt.",
    ]);
    assert.deepEqual([found.isVerified, verdictOf(found, { isStrict: true }).isVerified], [true, false]);
  });

  it("checks a copy in place of a symlink, and a symlink in place of a file", async () => {
    const { verify, at } = await aResult(TRAINING);
    rmSync(at("output/latest"));
    cpSync(at("output/model"), at("output/latest"), { recursive: true });
    renameSync(at("output/model/weights"), at("../blob"));
    symlinkSync(at("../blob"), at("output/model/weights"));
    assert.deepEqual(verdictOf(await verify(), { isStrict: true }).problems, []);
    writeFileSync(at("output/latest/weights"), "321");
    assert.ok(!(await verify()).isVerified);
    rmSync(at("output/latest/weights"));
    assert.deepEqual((await verify()).problems, ["output/latest/weights is missing."]);
  });

  it("checks the file behind a symlink that leaves the verified folder, also with an extracted receipt", async () => {
    const links = [{ path: "snapshot/weights", target: "../model/weights" }];
    const { verify, at, folder } = await aResult({ workers: [{ files: { ...folderOf(FILES), links } }] });
    const partial = extractReceipt((await openWithReceipt(folder)).receipt, await verify("output/snapshot"));
    writeFileSync(at("partial.json"), Buffer.concat([...encodeReceipt(partial)]));
    const { isVerified, withheld } = await verify("output/snapshot", "partial.json");
    assert.deepEqual([isVerified, withheld], [true, 3]);
    writeFileSync(at("output/model/weights"), "321");
    for (const given of ["receipt.json", "partial.json"])
      assert.deepEqual((await verify("output/snapshot", given)).problems, [
        "output/snapshot/weights was changed: its content differs.",
      ]);
  });

  it("recognises a renamed file or folder, but takes no emptied file for another empty one", async () => {
    const { verify, at } = await aResult(TRAINING);
    cpSync(at("output/model"), at("../copy"), { recursive: true });
    await assert.rejects(verify("../copy"), { code: "RECEIPT_MISSING" });
    assert.match((await verify("../copy", "receipt.json")).headline, /^Verified: 2 files in output\/model\//);
    writeFileSync(at("../best"), "123");
    assert.deepEqual(describeLooseFiles(await verify("../best", "receipt.json")), [
      "best is the signed output/model/weights.",
    ]);
    writeFileSync(at("../weights"), "");
    assert.ok(!(await verify("../weights", "receipt.json")).isVerified);
    await assert.rejects(verify(".", "output/receipt.json"), /is not a receipt/);
  });

  it("passes with a receipt for one file, which cannot hide the change of another", async () => {
    const { verify, reveal, text, at } = await aResult(TRAINING);
    await reveal((name) => name !== "output/model/config");
    assert.doesNotMatch(text(), new RegExp(`config|${sha256("{}")}`));
    assert.ok((await verify("output/model/weights")).isVerified);
    writeFileSync(at("output/model/config"), "changed");
    const { problems, warnings } = await verify();
    assert.deepEqual(
      [problems, warnings],
      [["output/model/config is not in the receipt."], ["The receipt withholds 1 other file."]],
    );
  });

  it("covers all workers of all providers, except a file whose name another worker has taken", async () => {
    const second = { workers: [{}, { files: { a: "3" } }] };
    const { verify } = await aResult(siteWith({ a: "0", "worker-1/a": "mine" }, { a: "1" }), second);
    const { verified, results, isVerified, withheld } = await verify();
    assert.deepEqual(
      verified.map(({ path }) => path),
      ["output/a", "output/worker-1/a", "output/worker-3/a"],
    );
    assert.deepEqual([isVerified, results.length, withheld], [true, 2, 1]);
  });

  it("names the share of a provider that took over, and refuses one from another run", async () => {
    const taskId = `0x${sha256("another task")}` as const;
    const { verify, tasks, leases } = await aResult(
      { ...siteWith({ a: "0" }), taskId },
      siteWith({ a: "1" }),
    );
    await assert.rejects(verify(), /results of different runs/);
    const successor = Object.assign(tasks.get(taskId) ?? {}, { leases: leases.slice(0, 1) });
    const found = await verify("output/a");
    assert.deepEqual(
      found.results.map((result) => describeSignedShare(found, result)),
      ["1 file in output/", "none of these files"],
    );
    const [both, ids] = [await verify(), [...tasks.keys()]];
    assert.deepEqual(
      [
        verdictOf(found, { tasks: [taskId] }),
        verdictOf(found, { tasks: ids.slice(1) }),
        verdictOf(both, { tasks: [taskId] }),
        verdictOf(both, { tasks: ids }),
      ].map(({ isVerified }) => isVerified),
      [true, false, false, true],
      "each task that signed a verified file must be expected",
    );
    Object.assign(successor, { consumer: zeroAddress });
    await assert.rejects(verify(), /results of different runs/);
  });

  it("vouches only for the files of providers that have signed theirs", async () => {
    const { verify } = await aResult(siteWith({ a: "0" }), { ...siteWith({ a: "1" }), fault: "unsigned" });
    const { unsigned, absentProviders, isVerified } = await verify();
    assert.deepEqual([unsigned, absentProviders, isVerified], [["output/worker-1/a"], 1, false]);
    assert.ok((await verify("output/a")).isVerified);
  });

  it("tells a result that the chain records from one that is only signed", async () => {
    const { verify, leases } = await aResult(TRAINING);
    const states = {
      recorded: {},
      other: { result: zeroHash },
      none: { state: "left", result: undefined },
      pending: { state: "running" },
    };
    for (const [record, lease] of Object.entries(states)) {
      Object.assign(leases[0] ?? {}, lease);
      const { results, isVerified, warnings } = await verify();
      assert.deepEqual(
        [results[0]?.record, isVerified, warnings.length],
        [record, true, Number(record !== "recorded")],
      );
    }
    Object.assign(leases[0] ?? {}, { node: zeroAddress });
    await assert.rejects(verify(), /has not signed/);
  });

  it("refuses an edited receipt, and names the cause", async () => {
    const { verify, text, at } = await aResult(TRAINING);
    const original = text();
    const edits: readonly (readonly [string | RegExp, string, RegExp])[] = [
      [sha256("123"), sha256("124"), /list of files/],
      ["output/done", "output/failed", /list of files/],
      [/.*output\/done.*\n/, "", /list of files/],
      ['"providers": 1', '"providers": 2', /list of files/],
      [',"symlink":"model"', "", /list of files/],
      ['"symlink":"model"', '"symlink":"done"', /target of output\/latest/],
      [/.*output\/done.*\n/, "$&$&", /a file twice/],
      ["output/done", "output/../done", /not a path/],
      ['"worker":0', '"worker":1', /no provider has signed for/],
      ['"digest":{', `$&"sha256Blocks8MiB":"${sha256("")}",`, /one digest/],
      ['"exitCode": 0', '"exitCode": 1', /has not signed/],
      [/(?<="taskId": ")\w+/, zeroHash, /chain has no lease/],
      [/"chainId": \d+/, '"chainId": 5', /another market/],
      ['"signature": "0x', "$&00", /signature: expected/],
      ["receipt:v1", "receipt:v2", /newer release/],
      [/\]\n\}\n$/, "", /cut off/],
    ];
    for (const [from, to, cause] of edits) {
      writeFileSync(at("receipt.json"), original.replace(from, to));
      await assert.rejects(verify(), cause, `${from}`);
    }
  });
});

const unlisted = (paths: readonly string[]): string[] =>
  paths.toSorted().map((path) => `${path} is not in the receipt.`);

describe("a folder that tries to choose what is verified", () => {
  it("has each file beside its output named, however many there are", async () => {
    const { write, strictProblems, at } = await aResult(TRAINING);
    const added = ["model/weights", "logs/model.pt", "earlier-x/a", "x/private/a", ..."abcdefghijkl"];
    write(...added);
    symlinkSync("..", at("private"));
    for (const path of [".", "receipt.json"])
      assert.deepEqual(await strictProblems(path), unlisted([...added, "private"]));
  });

  it("passes with a result's own side files, which are named", async () => {
    const { write, strictProblems, verify } = await aResult(TRAINING);
    const own = [
      ".gitignore",
      "earlier-1/output/a",
      "earlier-logs/1/worker-0",
      "logs/worker-1.log",
      "snapshot/a",
    ];
    write(...own, ...[..."abcdefghijk"].map((name) => `private/home/${name}`));
    assert.deepEqual(await strictProblems(), []);
    const [line = ""] = describeUnchecked(await verify());
    for (const name of [...own, "all 11 files in private/"]) assert.ok(line.includes(name), name);
  });

  it("has no side folders as a copy of the output, whatever the task called its files", async () => {
    const { at, write, strictProblems } = await aResult(siteWith({ log: "1", "output/log": "2" }));
    cpSync(at("output"), at("../copy"), { recursive: true });
    cpSync(at("receipt.json"), at("../copy/receipt.json"));
    for (const path of [".", "../copy"]) assert.deepEqual(await strictProblems(path), []);
    write("../copy/private/a");
    assert.deepEqual(await strictProblems("../copy"), unlisted(["output/private/a"]));
  });

  it("cannot pass off one signed folder as another, by a copy or a symlink", async () => {
    const { at, strictProblems } = await aResult(siteWith({ "old/a": "1", "old/b": "1", "final/a": "2" }));
    cpSync(at("receipt.json"), at("../receipt.json"));
    for (const name of ["old", "final"]) cpSync(at("output/old"), at(`../${name}`), { recursive: true });
    assert.deepEqual(await strictProblems("../old"), []);
    assert.match(`${await strictProblems("../final")}`, /only output\/old\/ under another name/);
    rmSync(at("output/final"), { recursive: true });
    symlinkSync("old", at("output/final"));
    for (const path of ["output/final", "output/final/a"])
      assert.match(`${await strictProblems(path)}`, /final\/a was changed/);
  });

  it("cannot bring another run's receipt into a result, unless the result has signed it", async () => {
    const inner = await aResult(siteWith({ a: "bad" }));
    const { at, write, strictProblems } = await aResult(
      siteWith({ "model/a": "one", "copy/receipt.json": inner.text() }),
    );
    write("output/model/a");
    for (const folder of ["output/model", "output"]) {
      writeFileSync(at(`${folder}/receipt.json`), inner.text());
      assert.match(`${await strictProblems(folder)}`, /model\/a was changed/);
    }
    assert.match((await openWithReceipt(at("output/copy"))).receiptPath, /copy.receipt\.json$/);
  });

  it("fails if no file is verified", async () => {
    const empty = await aResult(siteWith({}));
    assert.match(`${(await empty.verify()).problems}`, /no signed file to check/);
    const { at, verify } = await aResult(TRAINING);
    mkdirSync(at("output/new"));
    cpSync(at("receipt.json"), at("../receipt.json"));
    for (const path of ["output/new", "../receipt.json"]) assert.ok(!(await verify(path)).isVerified, path);
  });

  it("fails with a genuine receipt of another task or payer", async () => {
    const found = await (await aResult(TRAINING)).verify();
    const { taskId, payer } = found.results[0] ?? assert.fail();
    assert.ok(verdictOf(found, { tasks: [taskId.toUpperCase()], payer }).isVerified);
    assert.deepEqual(verdictOf(found, { tasks: [zeroHash], payer: zeroAddress }).problems, [
      `Files come from another task: ${taskId}.`,
      `The payer is ${payer}, not ${zeroAddress}.`,
    ]);
  });
});

describe("verifying a ZIP archive", { skip: unless("program:python3") }, () => {
  /** Packs a result into `../r.zip` with Python, which runs `before` and `after` around the files. */
  function pack(cwd: string, { before = "", after = "" }): void {
    const script = `import pathlib, zipfile
with zipfile.ZipFile("../r.zip", "w") as z:
  prefix = ""; ${before}
  for path in sorted(pathlib.Path().rglob("*")): z.write(path, prefix + str(path))
  ${after}`;
    execFileSync("python3", ["-W", "ignore", "-c", script], { cwd });
  }
  const DEFLATE = "z.compression = zipfile.ZIP_DEFLATED";

  it("passes if it is stored, compressed or ZIP64, or has the result in a folder", async () => {
    const { folder, strictProblems } = await aResult(
      siteWith({ größe: `${"x".repeat(MAX_PART_BYTES)}y`, empty: "" }),
    );
    for (const before of ["", DEFLATE, "zipfile.ZIP64_LIMIT = 1; prefix = 'result/'"]) {
      pack(folder, { before });
      assert.deepEqual(await strictProblems("../r.zip"), [], before);
    }
  });

  it("passes with what macOS adds, and names it", async () => {
    const { folder, write, verify, strictProblems } = await aResult(siteWith({ a: "one" }));
    const after =
      "for name in ['__MACOSX/result/output/._a'] + ['.DS_Store'] * bool(prefix): z.writestr(name, 'x')";
    for (const before of ["prefix = 'result/'", ""]) {
      pack(folder, { before, after });
      assert.deepEqual(await strictProblems("../r.zip"), [], before);
      assert.match(describeUnchecked(await verify("../r.zip")).join(), /__MACOSX\/result\/output\/\._a/);
    }
    write("output/.DS_Store", "output/._a");
    pack(folder, {});
    for (const path of [".", "../r.zip"])
      assert.partialDeepStrictEqual(await verify(path), {
        isVerified: true,
        warnings: unlisted(["output/.DS_Store", "output/._a"]),
      });
  });

  it("says which folder to verify if other files lie beside it", async () => {
    const { folder, verify } = await aResult(siteWith({ a: "one" }));
    for (const name of ["README.txt", "__MACOSX/model.pt"]) {
      pack(folder, { before: "prefix = 'result/'", after: `z.writestr('${name}', 'x')` });
      await assert.rejects(verify("../r.zip"), { code: "PATH_INVALID", hint: /verify the folder result\./ });
    }
  });

  it("takes backslashes for separators only if no path has a slash", async () => {
    const before = "write = z.write; z.write = lambda path, name: write(path, name.replace('/', chr(92)))";
    const windows = await aResult(siteWith({ "model/a": "one" }));
    pack(windows.folder, { before });
    assert.deepEqual(await windows.strictProblems("../r.zip"), []);
    const unix = await aResult(siteWith({ "a\\b": "one" }));
    pack(unix.folder, {});
    assert.deepEqual(await unix.strictProblems("../r.zip"), []);
  });

  it("names changed and added files", async () => {
    const { folder, write, strictProblems } = await aResult(siteWith({ a: "one" }));
    write("output/a", "a");
    pack(folder, {});
    assert.deepEqual(await strictProblems("../r.zip"), [
      "output/a was changed: its content differs.",
      ...unlisted(["a"]),
    ]);
  });

  it("refuses one that is damaged, or that tools could unpack in different ways", async () => {
    const { folder, verify, at } = await aResult(siteWith({ a: "one" }));
    for (const [after, cause] of [
      ["z.writestr('output/a', 'bad')", /has output\/a twice/],
      ["z.writestr('output', 'bad')", /has output twice/],
      ["z.writestr('private/../output/a', 'bad')", /not a plain relative path/],
      ["z.writestr('output/a', 'bad'); z.filelist.pop()", /unlisted data/],
      ["z.writestr('output/a', 'bad'); z.filelist[-1].filename = 'private/a'", /two headers/],
      ["z.filelist[-1].flag_bits = 1", /is encrypted/],
    ] as const) {
      pack(folder, { after });
      await assert.rejects(verify("../r.zip"), { code: "PATH_INVALID", message: cause });
    }
    writeFileSync(at("output/a"), "one more");
    pack(folder, {
      before: DEFLATE,
      after:
        "a = z.getinfo('output/a'); a.file_size = 3; z.fp.seek(a.header_offset); z.fp.write(a.FileHeader())",
    });
    await assert.rejects(verify("../r.zip"), /output\/a cannot be decompressed/);
    writeFileSync(at("../r.zip"), readFileSync(at("../r.zip")).subarray(0, -30));
    await assert.rejects(verify("../r.zip"), /cut off/);
  });

  it("compares one that the task wrote as a whole", async () => {
    const { at, verify } = await aResult(siteWith({ "model.zip": "123" }));
    cpSync(at("output/model.zip"), at("renamed.zip"));
    for (const path of ["output/model.zip", "renamed.zip"]) assert.ok((await verify(path)).isVerified, path);
  });
});

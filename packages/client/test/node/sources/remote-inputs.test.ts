import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { closedTo, destinationsOf, parseTaskFile, remoteInputsSchema } from "@dekuper/protocol";
import { pinRemoteInputs } from "../../../src/node/sources/table.ts";

const commit = "0123456789abcdef0123456789abcdef01234567";
const digest = "ab".repeat(32);
const asked: string[] = [];
const hub = (async (url: string) => {
  asked.push(url);
  if (url.includes("secret")) return new Response("", { status: 401 });
  if (url.endsWith("gated-for-me/auth-check")) return new Response("", { status: 403 });
  if (url.includes("main%2F")) return new Response("", { status: 404 });
  if (url.includes("busy")) return new Response("", { status: 429 });
  if (url.includes("portal")) return new Response("<html>Log in to use this network");
  if (url.includes("null")) return Response.json(null);
  return Response.json({
    sha: commit,
    gated: url.includes("gated") && "auto",
    siblings: [
      { rfilename: "model.safetensors", size: 3 },
      { rfilename: "original/model.pth", size: 4 },
    ],
  });
}) as typeof fetch;
async function read(inputs: string) {
  asked.length = 0;
  const file = parseTaskFile(`name: a\nduration: 1h\ninputs: ${inputs}\n`);
  return (
    await pinRemoteInputs({ file, env: { HF_TOKEN: "t", HF_HUB_DISABLE_IMPLICIT_TOKEN: "1" }, request: hub })
  ).remoteInputs;
}

describe("inputs on the Internet", () => {
  it("become one fixed version, at a place of their own", async () => {
    const inputs = await read(
      `[train.py, hf://org/base-7b, { from: "hf://datasets/squad@v2/b", to: data }, "https://a.org/x/y.tar#sha256=${digest}", hf://gpt2@${commit}]`,
    );
    assert.deepEqual(inputs, [
      { from: `hf://org/base-7b@${commit}`, to: "base-7b" },
      { from: `hf://datasets/squad@${commit}`, to: "data" },
      { from: `https://a.org/x/y.tar#sha256=${digest}`, to: "y.tar" },
      { from: `hf://gpt2@${commit}`, to: "gpt2" },
    ]);
    assert.deepEqual(remoteInputsSchema.parse(inputs), inputs);
    assert.deepEqual(asked, [
      "https://huggingface.co/api/models/org/base-7b/revision/main",
      "https://huggingface.co/api/datasets/squad/revision/v2%2Fb",
    ]);
    const wanted = destinationsOf({ remoteInputs: inputs });
    assert.equal(closedTo(wanted, ["huggingface", "a.org"]), undefined);
    assert.equal(closedTo(wanted, ["huggingface"])?.needs, "a.org");
  });

  it("may be a file, a folder or a pattern of a repository, and only that counts", async () => {
    const parts = async (input: string) => {
      const [{ to, select, privateBytes } = {}] = await read(`[${input}]\nenv: [HF_TOKEN]`);
      return [to, select, privateBytes];
    };
    assert.deepEqual(await parts("hf://models/org/gated@main/original"), [
      "original",
      { path: "original" },
      4,
    ]);
    assert.deepEqual(await parts("hf://org/gated/original/model.pth"), [
      "model.pth",
      { path: "original/model.pth" },
      4,
    ]);
    assert.deepEqual(await parts('"hf://org/gated/*.safetensors"'), [
      "gated",
      { path: "", include: ["*.safetensors"] },
      3,
    ]);
    assert.deepEqual(await parts("{ from: hf://org/gated, exclude: original }"), [
      "gated",
      { path: "", exclude: ["original"] },
      3,
    ]);
    await assert.rejects(parts("hf://org/gated/none"), {
      code: "INPUT_MISSING",
      message: /has no file at none/,
    });
  });

  it("need a token if they are gated", async () => {
    await assert.rejects(read("[hf://org/gated]"), { message: /it is gated/, hint: /hf auth login/ });
    const inputs = await read("[hf://org/gated, hf://org/open]\nenv: [HF_TOKEN]");
    assert.deepEqual(
      inputs.map(({ privateBytes }) => privateBytes),
      [7, undefined],
    );
  });

  it("are refused before the hire if the token has not been let in, and say when the hub is busy", async () => {
    await assert.rejects(read("[hf://org/gated-for-me]\nenv: [HF_TOKEN]"), {
      message: /has no access yet: ask for it at/,
    });
    await assert.rejects(read("[hf://org/busy]"), { message: /is busy, and answers 429/ });
  });

  it("name the cause if something other than the hub answers", async () => {
    await assert.rejects(read("[hf://org/portal]"), {
      code: "INPUT_MISSING",
      message: /hf:\/\/org\/portal@main: .* not JSON, like a proxy's login page/,
      retryable: true,
    });
    await assert.rejects(read("[hf://org/null]"), { message: /names no commit/ });
  });

  it("are refused without a digest, or if they are private", async () => {
    await assert.rejects(read("[https://a.org/x]"), { message: /digest at the end, #sha256=.*sha256sum/ });
    const known =
      "hf://ORG/NAME, hf://datasets/ORG/NAME, s3://BUCKET/FOLDER, run://RUN/FOLDER, git+https://HOST/REPOSITORY, or https://... with #sha256=<64 hex>";
    for (const from of ["gs://bucket/x", "hf://org/a name"])
      await assert.rejects(read(`[${from}]`), {
        code: "TASK_FILE_INVALID",
        message: `inputs: got ${from}, expected ${known}.`,
      });
    await assert.rejects(read('["ftp://me:secret@a.org/x"]'), {
      message: /^inputs: got a password for a.org,/,
    });
    const withPassword = `https://me:secret@a.org/x#sha256=${digest}`;
    await assert.rejects(read(`["${withPassword}"]`), { message: /^inputs: got a password for a.org,/ });
    assert.ok(!remoteInputsSchema.safeParse([{ from: withPassword, to: "x" }]).success);
    await assert.rejects(read("[hf://org/secret]"), { code: "INPUT_MISSING", message: /answers 401/ });
  });
});

import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { loadTask } from "@dekuper/client/node";
import { envelopeOf, inputLinksSchema, linkTo, remoteInputsSchema } from "@dekuper/protocol";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { newSpendingKey } from "../../../src/model/keys.ts";
import { type PresigningStore, pinBucketInput } from "../../../src/node/bucket/inputs.ts";
import { inputSources } from "../../../src/node/sources/table.ts";
import type { InputSource } from "../../../src/task/sources/source.ts";
import { aNetwork } from "../../builders.ts";

const signature = "5e".repeat(32);
const publicFile = `https://a.example/x.tar#sha256=${"ab".repeat(32)}`;

/** Adds a row to the table until the test ends. */
function addRow(context: TestContext, source: InputSource): void {
  const rows = inputSources as InputSource[];
  rows.push(source);
  context.after(() => rows.pop());
}

function load(inputs: string) {
  const text = `name: a\nimage: busybox\ncommand: ls\nduration: 1h\ninputs: ${inputs}\n`;
  const path = join(scratchFolder({ "task.yaml": text }), "task.yaml");
  return loadTask({
    path,
    network: aNetwork(),
    token: { symbol: "dUSD", decimals: 6 },
    key: newSpendingKey(),
    env: { DEKUPER_STATE: scratchFolder() },
    confirmAccess: async () => true,
  });
}

describe("a new row in the table of sources", () => {
  const store: PresigningStore = {
    list: async (prefix) =>
      [{ key: "train/a b", size: 3, etag: "v1" }].filter(({ key }) => key.startsWith(prefix)),
    addressOf: (key) => `https://store.example/mine/${key}`,
    linksTo: async (keys) => ({ query: "X-Goog-Algorithm=GOOG4", signatures: keys.map(() => signature) }),
  };
  const bucketRow: InputSource = {
    pattern: /^gs:\/\//,
    usage: "gs://BUCKET/FOLDER",
    pin: (input) => {
      const { host, pathname } = new URL(input.from);
      return pinBucketInput(input, store, { name: host, path: pathname.slice(1), lister: "gsutil ls" });
    },
  };

  it("makes another store's folder an input that providers download by its links", async (context) => {
    await assert.rejects(load("[gs://mine/train]"), { code: "TASK_FILE_INVALID" });
    addRow(context, bucketRow);
    const task = await load(`[gs://mine/train, "${publicFile}"]`);
    const [file, folder] = remoteInputsSchema.parse(envelopeOf(task.spec).remoteInputs);
    assert.deepEqual([file?.to, folder?.to], ["x.tar", "train"], "inputs with links come last");
    const from = folder?.from ?? "";
    const { query, files } = inputLinksSchema.parse(await task.signInputs?.({ from, first: 0 }));
    assert.deepEqual(
      files.map((file) => linkTo(from.split("#")[0] ?? "", query, file)),
      [`https://store.example/mine/train/a%20b?X-Goog-Algorithm=GOOG4&X-Goog-Signature=${signature}`],
    );
    await assert.rejects(async () => task.signInputs?.({ from: publicFile, first: 0 }), {
      code: "MESSAGE_INVALID",
    });
  });

  it("is named in errors", async (context) => {
    addRow(context, bucketRow);
    await assert.rejects(load("[az://mine/train]"), { message: /, or gs:\/\/BUCKET\/FOLDER\.$/ });
    await assert.rejects(load("[gs://mine/test]"), {
      code: "INPUT_MISSING",
      hint: /^`gsutil ls gs:\/\/mine\/test`/,
    });
  });

  it("sends the files that a source puts on this machine", async (context) => {
    const checkout = { folder: scratchFolder({ "train.py": "print()" }), name: "code", commit: "r7" };
    addRow(context, {
      pattern: /^svn:\/\//,
      usage: "svn://HOST/PATH",
      checkOut: async (address) => ({ ...checkout, address }),
    });
    const task = await load("[svn://a.example/code]");
    assert.deepEqual(
      task.inputs?.files.map(({ path }) => path),
      ["code/train.py"],
    );
    assert.deepEqual(task.inputFacts?.commits, ["svn://a.example/code@r7"]);
    assert.deepEqual([task.spec.remoteInputs, task.signInputs], [undefined, undefined]);
  });
});

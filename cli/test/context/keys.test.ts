import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { newSpendingKey, writeKeyFile } from "@dekuper/client/internal/account";
import { NOT_TEXT, SAVED_BY_EDITORS } from "../../../packages/protocol/test/encodings.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { readKey } from "../../src/context/keys.ts";

it("reads a key file as editors save it, and says why any other is not text", async () => {
  const key = newSpendingKey();
  const read = (save: (text: string) => Buffer) =>
    readKey(join(scratchFolder({ "my.key": save(writeKeyFile(key)) }), "my.key"), { env: {} } as never);
  for (const save of Object.values(SAVED_BY_EDITORS))
    assert.equal((await read(save)).account.address, key.account.address);
  for (const { save, problem } of Object.values(NOT_TEXT))
    await assert.rejects(read(save), { code: "KEYSTORE_INVALID", message: problem("my.key") });
});

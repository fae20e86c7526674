import { deepEqual, doesNotMatch, equal, ok } from "node:assert/strict";
import { describe, it } from "node:test";
import { encodeAnswer, MAX_HEADER_BYTES, type TaskSpec } from "@dekuper/protocol";
import { type Hex, toHex } from "viem";
import { spec as plain } from "../../../protocol/test/builders.ts";
import { newSpendingKey } from "../../src/model/keys.ts";
import type { Account } from "../../src/run/account.ts";
import { encryptNote, readNote } from "../../src/run/note.ts";
import { newRecord } from "../../src/run/phase.ts";
import { concealRecord } from "../../src/run/secrets.ts";

const key = newSpendingKey();
const order = (number: number): Hex => toHex(number, { size: 32 });

/** Returns the note of a run as its own machine reads it, and as another one gets it from the provider. */
async function notesOf(spec: Partial<TaskSpec>, more: object = {}, askedFor = order(1)) {
  const leases = [{ taskId: order(1), index: 0 }];
  const run = { taskId: order(1), leases, spec: { ...plain, ...spec }, ...more } as never;
  const record = newRecord({ id: order(1), consumer: key.account.address, name: "run", createdAt: 0, run });
  const ask = async (_: unknown, kind: string) => (kind === "note" ? { note } : { digests: [] });
  const account = { access: () => ({ key, links: { ask } }) } as unknown as Account;
  const note = await encryptNote(account, record, run, 0);
  ok(encodeAnswer("note", { note }).length <= MAX_HEADER_BYTES);
  return {
    own: await readNote(account, { record: await concealRecord(record, key), leases } as never),
    other: await readNote(account, { leases: [{ taskId: askedFor, index: 0 }] } as never),
  };
}

describe("the note of a run", () => {
  it("has the values of its settings, and no secret", async () => {
    const token = `hf_${"a1B2".repeat(9)}`;
    const env = { LR: "3e-4", DOOR: "open sesame", WANDB_API_KEY: "0123456789abcdef" };
    const command = ["sh", "-c", `train --lr 0.001 --api-key swordfish --hub ${token}`];
    const { own, other } = await notesOf({ env, command }, { secrets: ["DOOR"] });
    deepEqual(other, own);
    deepEqual(other?.env, [
      ["LR", "3e-4"],
      ["DOOR", null],
      ["WANDB_API_KEY", null],
    ]);
    equal(other?.command, "train --lr 0.001 --api-key *** --hub ***");
    const repeated = await notesOf({ env: { ...env, GREETING: "say open sesame" } }, { secrets: ["DOOR"] });
    doesNotMatch(JSON.stringify(repeated.other), /sesame/);
  });

  it("fits into an answer for a huge task that has changed providers 300 times, and keeps its first and last orders", async () => {
    const env = Object.fromEntries(Array.from({ length: 500 }, (_, at) => [`V${at}`, "ä ".repeat(at)]));
    const former = Array.from({ length: 300 }, (_, at) => ({ taskId: order(at + 2), site: 0 }));
    const { other } = await notesOf({ env, command: ["echo", "long ".repeat(9_000)] }, { former });
    deepEqual([other?.former?.[0], other?.former?.at(-1)], [order(2), order(301)]);
    equal((other?.env.length ?? 0) + (other?.moreEnv ?? 0), 500);
  });

  it("counts as missing if the provider gives that of another order", async () => {
    equal((await notesOf({}, {}, order(2))).other, undefined);
  });
});

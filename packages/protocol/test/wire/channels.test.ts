import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { stringToBytes } from "viem";
import {
  decodeRequest,
  encodeAnswer,
  encodeFailure,
  encodeRequest,
  envelopeOf,
  type RequestOf,
} from "../../src/index.ts";
import { spec } from "../builders.ts";

const taskId = `0x${"12".repeat(32)}` as const;
const order = { specDigest: taskId, label: taskId, duration: 660, prepaid: 600 };

describe("a request between client and node", () => {
  it("is read back as it was written", () => {
    const prepare: RequestOf<"prepare"> = { order, index: 0, envelope: envelopeOf(spec) };
    assert.deepEqual(decodeRequest("prepare", encodeRequest("prepare", prepare)), prepare);
    const consumer = "0x5FbDB2315678afecb367f032d93F642f64180aa3";
    const hello: RequestOf<"hello"> = { consumer, signature: `0x${"ab".repeat(65)}` };
    assert.deepEqual(decodeRequest("hello", encodeRequest("hello", hello)), hello);
  });

  it("is refused with the name of the field that is wrong", () => {
    const decode = (request: object) => decodeRequest("status", stringToBytes(JSON.stringify(request)));
    assert.throws(() => decode({ taskId, index: 64 }), /^DekuperError: The status request's index: /);
    assert.throws(() => decodeRequest("status", Uint8Array.of(255)), { code: "MESSAGE_INVALID" });
  });
});

describe("an answer", () => {
  it("writes amounts as digits, and says nothing of an error that is not ours", () => {
    const answer = new TextDecoder().decode(
      encodeAnswer("offer", { workers: 1, ratePerHour: 2n ** 80n, hasImage: true }),
    );
    assert.equal(answer, `{"answer":{"hasImage":true,"ratePerHour":"${2n ** 80n}","workers":1}}`);
    const failure = new TextDecoder().decode(encodeFailure(new Error("/home/node/key.json is missing")));
    assert.match(failure, /INTERNAL/);
    assert.doesNotMatch(failure, /key\.json/);
  });
});

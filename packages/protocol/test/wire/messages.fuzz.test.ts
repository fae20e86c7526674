import assert from "node:assert/strict";
import * as fc from "fast-check";
import { DekuperError } from "../../src/base/errors.ts";
import {
  decodeAnswer,
  decodeRequest,
  encodeAnswer,
  encodeFailure,
  encodeRequest,
} from "../../src/wire/channel-calls.ts";
import { type ChannelKind, channels } from "../../src/wire/channels.ts";
import { type ByteStream, encodeFrame, FramedStream } from "../../src/wire/framed-stream.ts";
import { sessionFrame, sessionStreams, WorkerSession } from "../../src/wire/worker-session.ts";
import { fuzz, outcomeOf, property } from "../fuzz.ts";
import { byteEdits, editBytes, editJson, jsonEdits, jsonFor } from "../mutations.ts";

const MAX_FRAME_BYTES = 200;
const packetSizes = fc.array(fc.nat(40), { maxLength: 8 });

/** A stream on which the bytes have arrived in packets of these sizes, and then the rest. */
function streamOf(bytes: Uint8Array, sizes: readonly number[]): FramedStream {
  const remote = new EventTarget();
  const stream = new FramedStream(remote as unknown as ByteStream, { idleMs: 60_000 });
  let at = 0;
  for (const size of [...sizes, bytes.length]) {
    remote.dispatchEvent(Object.assign(new Event("message"), { data: bytes.subarray(at, at + size) }));
    at += size;
  }
  remote.dispatchEvent(new Event("remoteCloseWrite"));
  return stream;
}

async function readFrames(stream: FramedStream): Promise<{ frames: Uint8Array[]; outcome: string }> {
  const whole = stream.whole.bind(stream);
  stream.whole = (count) =>
    count <= MAX_FRAME_BYTES ? whole(count) : assert.fail(`It allocates ${count} bytes.`);
  const frames: Uint8Array[] = [];
  const outcome = await outcomeOf(["MESSAGE_INVALID", "PEER_UNREACHABLE"], async () => {
    for (;;) {
      const frame = await stream.readFrame(MAX_FRAME_BYTES);
      if (frame === undefined) return "read";
      frames.push(frame);
    }
  });
  return { frames, outcome };
}

const messages = (side: "request" | "answer") =>
  fc.oneof(
    ...(Object.keys(channels) as ChannelKind[]).map((kind) =>
      fc.record({ kind: fc.constant(kind), json: jsonFor(channels[kind][side]), edits: jsonEdits }),
    ),
  );

fuzz("framed messages", {
  "arrive as they were sent and within their limit, however the network splits them": property({
    inputs: fc.tuple(
      fc.array(fc.uint8Array({ maxLength: MAX_FRAME_BYTES, size: "max" }), { maxLength: 4 }),
      byteEdits,
      packetSizes,
    ),
    runs: 300,
    examples: [[[Uint8Array.of(1)], [], [0]]],
    reaches: ["read", "MESSAGE_INVALID", "PEER_UNREACHABLE"],
    async check([frames, edits, sizes]) {
      const bytes = editBytes(Buffer.concat(frames.map(encodeFrame)), edits);
      const read = await readFrames(streamOf(bytes, sizes));
      assert.deepEqual(
        read,
        edits.length === 0 ? { frames, outcome: "read" } : await readFrames(streamOf(bytes, [])),
      );
      return read.outcome;
    },
  }),
  "are refused as requests, or survive a round trip": property({
    inputs: messages("request"),
    runs: 400,
    examples: [{ kind: "resolve", json: { image: "\ud800" }, edits: [] }],
    reaches: ["read", "MESSAGE_INVALID"],
    check: ({ kind, json, edits }) =>
      outcomeOf(["MESSAGE_INVALID", "VERSION_UNSUPPORTED"], () => {
        const request = decodeRequest(kind, editJson(json, edits));
        assert.doesNotThrow(() =>
          assert.deepEqual(decodeRequest(kind, encodeRequest(kind, request)), request),
        );
        return "read";
      }),
  }),
  "are refused as answers, or survive a round trip": property({
    inputs: messages("answer"),
    runs: 400,
    reaches: ["read", "MESSAGE_INVALID"],
    check: ({ kind, json, edits }) =>
      outcomeOf(["MESSAGE_INVALID"], () => {
        const answer = decodeAnswer(kind, editJson({ answer: json }, edits));
        assert.doesNotThrow(() => assert.deepEqual(decodeAnswer(kind, encodeAnswer(kind, answer)), answer));
        return "read";
      }),
  }),
  "carry a failure, whatever text it quotes": property({
    inputs: fc.string({ unit: "binary" }).map((text) => text.repeat(100)),
    runs: 50,
    examples: [`a${"😀".repeat(300)}`],
    reaches: ["NOT_FOUND"],
    check: (text) =>
      outcomeOf(["NOT_FOUND"], () => {
        decodeAnswer("status", encodeFailure(new DekuperError("NOT_FOUND", text)));
        return assert.fail("The failure was read as an answer.");
      }),
  }),
  "end a worker's session with an exit code or an error": property({
    inputs: fc.tuple(
      fc.array(fc.tuple(fc.constantFrom(1, 2, 5, 6, 7), fc.uint8Array())),
      jsonEdits,
      byteEdits,
      packetSizes,
    ),
    runs: 200,
    reaches: ["read", "MESSAGE_INVALID", "PEER_UNREACHABLE"],
    check: ([frames, endEdits, edits, sizes]) =>
      outcomeOf(
        endEdits.length + edits.length > 0 ? ["MESSAGE_INVALID", "PEER_UNREACHABLE"] : [],
        async () => {
          const end = sessionFrame(sessionStreams.end, editJson({ exitCode: 3 }, endEdits));
          const sent = Buffer.concat([...frames.map((frame) => sessionFrame(...frame)), end]);
          const output: number[] = [];
          for await (const piece of new WorkerSession(streamOf(editBytes(sent, edits), sizes)).pieces())
            if ("bytes" in piece) output.push(...piece.bytes);
            else assert.ok(Number.isInteger(piece.exitCode));
          if (edits.length === 0)
            assert.deepEqual(
              output,
              frames.flatMap(([stream, bytes]) => (stream <= sessionStreams.stderr ? [...bytes] : [])),
            );
          return "read";
        },
      ),
  }),
});

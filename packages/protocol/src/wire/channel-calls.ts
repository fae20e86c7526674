/**
 * Encodes, sends and validates the requests and responses that channels.ts defines. Everything from a peer is checked
 * against its schema, and a peer's failure is rethrown as a `DekuperError`.
 */

import { z } from "zod";
import { messageJson, parseJson } from "../base/canonical-json.ts";
import type { Digest } from "../base/digest.ts";
import { catalogue, type ErrorCode } from "../base/error-catalogue.ts";
import { DekuperError, isDekuperError } from "../base/errors.ts";
import { requireName } from "../sealed/task-key.ts";
import { requireKnownNeeds } from "../task/needs.ts";
import { type AnswerOf, answerBytesOf, type ChannelKind, channels, type RequestOf } from "./channels.ts";
import type { FramedStream } from "./framed-stream.ts";

/** Maximum size of one frame of a log, in bytes. */
export const MAX_LOG_FRAME_BYTES = 64 * 1024;

/** A chunk upload reports its progress each time it has sent this many bytes. */
const PROGRESS_STEP_BYTES = 256 * 1024;

const failureSchema = z.object({
  failure: z.object({ code: z.string().max(64), message: z.string().max(512) }),
});

/** Encodes a request for its channel. */
export function encodeRequest<Kind extends ChannelKind>(kind: Kind, request: RequestOf<Kind>): Uint8Array {
  return messageJson(z.encode(channels[kind].request as z.ZodType, request));
}

/** Parses a request from an untrusted peer. Throws as `checkRequest` does. */
export function decodeRequest<Kind extends ChannelKind>(kind: Kind, bytes: Uint8Array): RequestOf<Kind> {
  return checkRequest(kind, parseJson(bytes, `${kind} request`));
}

/**
 * Validates an already parsed request. Throws `MESSAGE_INVALID` with the invalid field, or `VERSION_UNSUPPORTED` if the
 * task has needs that this release does not know.
 */
export function checkRequest<Kind extends ChannelKind>(kind: Kind, value: unknown): RequestOf<Kind> {
  requireKnownNeeds((value as { envelope?: unknown } | null)?.envelope);
  const parsed = channels[kind].request.safeParse(value);
  if (parsed.success) return parsed.data as RequestOf<Kind>;
  const issue = parsed.error.issues[0];
  throw new DekuperError(
    "MESSAGE_INVALID",
    withoutControls(`The ${kind} request's ${issue?.path.join(".") || "root"}: ${issue?.message}.`),
  );
}

/** Encodes the JSON header of a successful response. */
export function encodeAnswer<Kind extends ChannelKind>(kind: Kind, answer: AnswerOf<Kind>): Uint8Array {
  return messageJson({ answer: z.encode(channels[kind].answer as z.ZodType, answer) });
}

/** Encodes an error response. The reason is revealed to the peer only if the error is a `DekuperError`. */
export function encodeFailure(error: unknown): Uint8Array {
  const { code, message } =
    error instanceof DekuperError
      ? error
      : { code: "INTERNAL", message: "The node failed. Its log shows the reason." };
  return messageJson({ failure: { code, message: message.slice(0, 512) } });
}

/** Sends a request and reads the answer's header. Throws the peer's error, or `PEER_UNREACHABLE`. */
export async function ask<Kind extends ChannelKind>(
  stream: FramedStream,
  kind: Kind,
  request: RequestOf<Kind>,
  signal?: AbortSignal,
): Promise<AnswerOf<Kind>> {
  await stream.writeFrame(encodeRequest(kind, request), signal);
  return readResponse(stream, kind, signal);
}

/** Reads a worker's log. `offset` is the position of the first byte. Reading throws `PEER_UNREACHABLE` if the connection breaks. */
export async function callLogs(
  stream: FramedStream,
  request: RequestOf<"logs">,
  signal?: AbortSignal,
): Promise<{ readonly offset: number; readonly bytes: AsyncIterable<Uint8Array> }> {
  const { offset } = await ask(stream, "logs", request, signal);
  await stream.end();
  return { offset, bytes: readLogFrames(stream, signal) };
}

async function* readLogFrames(
  stream: FramedStream,
  signal?: AbortSignal,
): AsyncGenerator<Uint8Array, void, undefined> {
  for (;;) {
    const frame = await stream.readFrame(MAX_LOG_FRAME_BYTES, signal);
    if (frame === undefined) throw new DekuperError("PEER_UNREACHABLE", "The log was cut off.");
    if (frame.length === 0) return;
    yield frame;
  }
}

/** Downloads an encrypted chunk. Throws `BLOB_CORRUPT` if it does not match its digest. */
export async function callGet(stream: FramedStream, name: Digest, signal?: AbortSignal): Promise<Uint8Array> {
  const { size } = await ask(stream, "get", { digest: name }, signal);
  await stream.end();
  const part = await stream.whole(size, signal);
  await requireName(name, part);
  return part;
}

/**
 * Uploads an encrypted chunk, unless the peer already has it. Calls `read` only if the peer wants the bytes, and `onSent`
 * with the number of bytes sent so far.
 */
export async function callPut(
  stream: FramedStream,
  request: RequestOf<"put">,
  read: () => Promise<Uint8Array>,
  signal?: AbortSignal,
  onSent: (bytes: number) => void = () => undefined,
): Promise<void> {
  const { isThere } = await ask(stream, "put", request, signal);
  if (!isThere) {
    const part = await read();
    try {
      for (let at = 0; at < part.length; at += PROGRESS_STEP_BYTES) {
        await stream.write(part.subarray(at, at + PROGRESS_STEP_BYTES), signal);
        onSent(Math.min(part.length, at + PROGRESS_STEP_BYTES));
      }
    } catch (error) {
      if (isDekuperError(error, "PEER_UNREACHABLE")) await readResponse(stream, "put", signal); // the peer may have sent a reason
      throw error;
    }
    await readResponse(stream, "put", signal);
  }
  await stream.end();
}

async function readResponse<Kind extends ChannelKind>(
  stream: FramedStream,
  kind: Kind,
  signal?: AbortSignal,
): Promise<AnswerOf<Kind>> {
  const frame = await stream.readFrame(answerBytesOf(kind), signal);
  if (frame === undefined) throw new DekuperError("PEER_UNREACHABLE", "The peer ended without an answer.");
  return decodeAnswer(kind, frame);
}

/**
 * Decodes a response header. Throws the peer's error or `MESSAGE_INVALID`, neither of which means that the peer is
 * unreachable.
 */
export function decodeAnswer<Kind extends ChannelKind>(kind: Kind, frame: Uint8Array): AnswerOf<Kind> {
  const json = parseJson(frame, "answer");
  const failure = failureSchema.safeParse(json).data?.failure;
  if (failure !== undefined) throw peerFailureError(failure);
  const parsed = z.object({ answer: channels[kind].answer }).safeParse(json);
  if (parsed.success) return parsed.data.answer as AnswerOf<Kind>;
  const field = parsed.error.issues[0]?.path.slice(1).join(".");
  throw new DekuperError("MESSAGE_INVALID", `The peer's answer to ${kind} is not valid.`, {
    details: field ? { field: withoutControls(field) } : {},
  });
}

function peerFailureError({ code, message }: z.output<typeof failureSchema>["failure"]): DekuperError {
  const text = `The node says: ${withoutControls(message)}`;
  if (Object.hasOwn(catalogue, code))
    return new DekuperError(code as ErrorCode, text, { details: { from: "node" } });
  return new DekuperError("VERSION_UNSUPPORTED", text, {
    details: { from: "node", upgrade: "this" },
    hint: "This error is of a newer release. Upgrade Dekuper here for a hint.",
  });
}

/** A peer chooses its messages and the keys of its records, and a terminal may show them. */
const withoutControls = (text: string): string => text.replace(/\p{C}/gu, " ");

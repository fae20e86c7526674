/** The HTTP side of `/join`. Strangers can reach it, so a request is small, and an answer holds no error's text. */

import type { IncomingMessage, ServerResponse } from "node:http";
import { text } from "node:stream/consumers";
import { isDekuperError, tryParseJson } from "@dekuper/protocol";
import {
  type JoinAnswer,
  type JoinRefusal,
  type JoinRequest,
  joinRequestSchema,
} from "../../../cli/src/plugin-api.ts";
import { Refused } from "./claim.ts";

const MAX_REQUEST_BYTES = 2_048;

export type RequestHandler = (request: IncomingMessage, response: ServerResponse) => Promise<void>;

export function joinHandler(
  redeem: (request: JoinRequest) => Promise<JoinAnswer>,
  onError: (error: unknown) => void,
): RequestHandler {
  return async (request, response) => {
    const answer = (status: number, body: JoinAnswer): void => {
      response.writeHead(status, { "content-type": "application/json", connection: "close" });
      response.end(JSON.stringify(body));
    };
    const refuse = (status: number, refusal: JoinRefusal, name?: string): void =>
      answer(status, { refusal, name });
    if (request.method !== "POST") return refuse(405, "malformed");
    if (!(Number(request.headers["content-length"]) <= MAX_REQUEST_BYTES)) return refuse(413, "malformed");
    const { data } = joinRequestSchema.safeParse(tryParseJson(await text(request).catch(() => "")));
    if (data === undefined) return refuse(400, "malformed");
    try {
      answer(200, await redeem(data));
    } catch (error) {
      if (error instanceof Refused) return refuse(403, error.refusal, error.holder);
      onError(error);
      refuse(503, isDekuperError(error, "INSUFFICIENT_GAS") ? "no-gas" : "unavailable");
    }
  };
}

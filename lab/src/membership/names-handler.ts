/** The HTTP side of `/names`, which tells members, and nobody else, what their colleagues are called. */
import { text } from "node:stream/consumers";
import type { Market } from "@dekuper/client/internal/market";
import {
  LAB_NAMES_SKEW_SECONDS,
  labNamesRequestSchema,
  labNamesStatement,
  tryParseJson,
} from "@dekuper/protocol";
import { type Address, recoverMessageAddress } from "viem";
import type { Lab } from "../founder/lab-folder.ts";
import type { RequestHandler } from "./join-handler.ts";
import { findEntry, readRoster, unixNow } from "./roster.ts";
import { isAdmitted, readMembership } from "./status.ts";

const MAX_REQUEST_BYTES = 512;

export function namesHandler(lab: Lab, market: Market): RequestHandler {
  const founder = lab.key.account.address;
  const isMember = async (address: Address): Promise<boolean> => {
    const entry = findEntry(readRoster(lab.folder), address);
    // A stranger's request costs no read of the chain.
    return entry?.kind === "member" && isAdmitted(entry, (await readMembership(lab, market)).endorsed);
  };
  const signerOf = async (body: string): Promise<Address | undefined> => {
    const { data } = labNamesRequestSchema.safeParse(tryParseJson(body));
    if (data === undefined || Math.abs(data.at - unixNow()) > LAB_NAMES_SKEW_SECONDS) return undefined;
    const signed = { message: labNamesStatement(founder, data.at), signature: data.signature };
    return recoverMessageAddress(signed).catch(() => undefined);
  };
  return async (request, response) => {
    const answer = (status: number, body: object = {}): void =>
      void response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
    if (request.method !== "POST") return answer(405);
    if (!(Number(request.headers["content-length"]) <= MAX_REQUEST_BYTES)) return answer(413);
    const signer = await signerOf(await text(request).catch(() => ""));
    if (signer === undefined || !(signer === founder || (await isMember(signer)))) return answer(403);
    const members = readRoster(lab.folder).entries.filter(({ kind }) => kind === "member");
    answer(200, { members: members.map(({ address, name }) => ({ address, name })) });
  };
}

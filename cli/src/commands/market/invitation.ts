/**
 * An invitation to a lab, as one word that a shell leaves alone: `dkp1_`, and then these bytes in base64url.
 *
 *     length (2) | kind (1) | certificate's SHA-256 (32) | secret (16) | host and port | checksum (4)
 *
 * Length and checksum tell a bad copy from a refusal, before anything is sent. Errors never repeat the word.
 */

import { hash } from "node:crypto";
import { on } from "node:events";
import { existsSync } from "node:fs";
import { DekuperError, decodeText, newerThanThis } from "@dekuper/protocol";

const KINDS = ["member", "node"] as const;
export type InvitationKind = (typeof KINDS)[number];

export interface Invitation {
  readonly kind: InvitationKind;
  /** The https origin of the lab's server. */
  readonly url: string;
  /** The SHA-256 of that server's certificate, in hex. */
  readonly fingerprint: string;
  /** In hex. */
  readonly secret: string;
}

export const SECRET_BYTES = 16;
const PREFIX = "dkp1_";
const LENGTH_BYTES = 2;
const CHECKSUM_BYTES = 4;
const SECRET_OFFSET = 33;
const HOST_OFFSET = SECRET_OFFSET + SECRET_BYTES;
const MAX_INPUT_BYTES = 4_096;

const checksumOf = (body: Buffer): Buffer => hash("sha256", body, "buffer").subarray(0, CHECKSUM_BYTES);

export function encodeInvitation({ kind, url, fingerprint, secret }: Invitation): string {
  const body = Buffer.concat([
    Buffer.of(KINDS.indexOf(kind)),
    Buffer.from(fingerprint + secret, "hex"),
    Buffer.from(new URL(url).host),
  ]);
  const bytes = Buffer.concat([Buffer.alloc(LENGTH_BYTES), body, checksumOf(body)]);
  bytes.writeUInt16BE(bytes.length);
  return PREFIX + bytes.toString("base64url");
}

/** Throws `INVITATION_INVALID`. Ignores white space, because mail programs break long lines. */
export function decodeInvitation(text: string, wanted: InvitationKind): Invitation {
  const word = text.replace(/\s/g, "");
  if (/^dkp[2-9]_/.test(word)) throw newerThanThis("This invitation");
  if (word === "") throw invalid("missing", "No invitation was given.");
  if (!word.startsWith(PREFIX))
    throw invalid("malformed", `This is not an invitation: those begin with ${PREFIX}.`);
  const bytes = Buffer.from(word.slice(PREFIX.length), "base64url");
  const body = bytes.subarray(LENGTH_BYTES, -CHECKSUM_BYTES);
  const isShort = bytes.length < LENGTH_BYTES || bytes.length < bytes.readUInt16BE();
  if (isShort && /^[\w-]+$/.test(word) && !checksumOf(body).equals(bytes.subarray(-CHECKSUM_BYTES)))
    throw invalid("truncated", "This invitation is incomplete: some of its characters are missing.");
  const invitation = parseBody(body);
  if (invitation === undefined || encodeInvitation(invitation) !== word)
    throw invalid("altered", "This invitation has been altered: its checksum does not match.");
  if (invitation.kind !== wanted) throw wrongKindError(invitation.kind);
  return invitation;
}

function parseBody(body: Buffer): Invitation | undefined {
  const kind = KINDS[body[0] ?? -1];
  const url = URL.parse(`https://${body.subarray(HOST_OFFSET)}`)?.origin;
  if (kind === undefined || url === undefined) return undefined;
  const fingerprint = body.toString("hex", 1, SECRET_OFFSET);
  return { kind, url, fingerprint, secret: body.toString("hex", SECRET_OFFSET, HOST_OFFSET) };
}

/** Decodes a command's argument. For `-`, reads all of stdin, or one line if that is a terminal. */
export async function readInvitation(
  argument: string,
  kind: InvitationKind,
  stdin: NodeJS.ReadStream,
  signal?: AbortSignal,
): Promise<Invitation> {
  if (argument !== "-") return decodeInvitation(argument, kind);
  let bytes = Buffer.alloc(0);
  const chunks = on(stdin, "data", { signal, close: ["end"] });
  stdin.resume();
  try {
    for await (const [chunk] of chunks) {
      bytes = Buffer.concat([bytes, Buffer.from(chunk)]);
      if (stdin.isTTY || bytes.length > MAX_INPUT_BYTES) break;
    }
  } finally {
    // A terminal stays open for later questions.
    stdin.pause();
  }
  return decodeInvitation(decodeText(bytes), kind);
}

/** Tells an invitation from a path or URL, even if it has lost its beginning. */
export function isInvitation(argument: string): boolean {
  return /^-$|^\W?dkp\d_|^[\w-]{64,}$/.test(argument.trim()) && !existsSync(argument);
}

export function wrongKindError(actual: InvitationKind): DekuperError {
  const [isFor, isNotFor, command, flag] =
    actual === "node"
      ? ["workstation", "member", "sudo dekuper node join", "--name NAME"]
      : ["member", "workstation", "dekuper market join", "--node"];
  return invalid(
    "wrong-kind",
    `This invitation is for a ${isFor}, not for a ${isNotFor}.`,
    `Use it with \`${command}\`, or ask the founder to run \`dekuper market invite ${flag}\`.`,
  );
}

const invalid = (reason: string, message: string, hint?: string): DekuperError =>
  new DekuperError("INVITATION_INVALID", message, { details: { reason }, ...(hint && { hint }) });

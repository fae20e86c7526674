/** Nothing in a file says which code page it is in. So the user is shown its words in each, and chooses. */
import { DekuperError, type Message, msg, onCommandLine } from "@dekuper/protocol";
import { type Candidate, candidateOf, choiceDetails, describeCandidates } from "./candidates.ts";
import { flag } from "./problems.ts";

/** What spreadsheets write unless they are told to use UTF-8. */
const CODE_PAGES = [
  ...["windows-1252", "macintosh", "windows-1250", "windows-1251", "windows-1253", "windows-1254"],
  ...["windows-1257", "windows-1256", "gb18030", "big5", "shift_jis", "euc-kr"],
];
const SAMPLE_BYTES = 64 * 1024;
/** These marks divide cells and words, and are never a part of a longer character. */
const WORD_END = /[\t\n\r ,;"]/;

/** A wrong code page often gives characters that no text has. */
export const isLegible = (text: string): boolean => !/[\ufffd\p{Cc}\p{Co}]/u.test(text);

/** Shows the first words that are not ASCII, in each code page that can decode them. */
export function codePagesFor(bytes: Uint8Array): Candidate[] {
  const start = Math.max(0, bytes.findIndex((byte) => byte >= 0x80) - 100);
  const sample = Array.from(bytes.subarray(start, start + SAMPLE_BYTES), (byte) => String.fromCharCode(byte));
  const words = [...new Set(sample.join("").split(WORD_END))]
    .filter((word) => /[\x80-\xff]/.test(word))
    .slice(0, 5)
    .map((word) => Uint8Array.from(word, (sign) => sign.charCodeAt(0)));
  return CODE_PAGES.flatMap((encoding) => {
    const texts = words.map((word) => new TextDecoder(encoding).decode(word));
    return texts.length > 0 && texts.every(isLegible) ? candidateOf(encoding, texts) : [];
  });
}

/** `advice` has no full stop. */
export function encodingError(
  message: string,
  advice: Message,
  encodings: readonly Candidate[],
): DekuperError {
  const lines = describeCandidates(encodings, (name) => flag("encoding", name));
  return new DekuperError("DATA_INVALID", message, {
    details: { fault: "encoding", ...choiceDetails({ encodings }) },
    hint: msg`${advice}${onCommandLine(lines ? `:\n${lines}` : ", with --encoding.", ".")}`,
  });
}

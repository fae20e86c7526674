/** Windows writes the names in a ZIP archive in its own code page, and does not say which. */
import { DekuperError, msg, onCommandLine } from "@dekuper/protocol";
import { candidateOf, choiceDetails, describeCandidates } from "./candidates.ts";
import { flag } from "./problems.ts";

/** The default of ZIP, which `TextDecoder` lacks. */
export const WESTERN_NAMES = "cp437";
const CODE_PAGES = ["ibm866", "gbk", "big5", "shift_jis", "euc-kr", "windows-874"];

/** Shows some paths in each code page that can decode them. `path` is in ZIP's default. */
export function folderNamesError(files: readonly { path: string; rawPath: Uint8Array }[]): DekuperError {
  const folderOf = (path: string): string => path.split(/[/\\]/).at(-2) ?? "";
  const others = CODE_PAGES.flatMap((encoding) => {
    const folders = files.map(({ rawPath }) => folderOf(new TextDecoder(encoding).decode(rawPath)));
    return folders.some((folder) => folder.includes("\ufffd")) ? [] : candidateOf(encoding, folders);
  });
  const western = candidateOf(
    WESTERN_NAMES,
    files.map(({ path }) => folderOf(path)),
  );
  const encodings = [western, ...others];
  const lines = describeCandidates(encodings, (name) => flag("encoding", name));
  return new DekuperError("DATA_INVALID", "The archive does not say how its folders' names are encoded.", {
    details: { fault: "encoding", ...choiceDetails({ encodings }) },
    hint: msg`Choose the encoding in which they are right${onCommandLine(`:\n${lines}`, ".")}`,
  });
}

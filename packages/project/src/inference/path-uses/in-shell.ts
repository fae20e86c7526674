import { baseNameOf, joinPaths } from "../../base/paths.ts";
import { statementsIn } from "../../base/shell-statements.ts";
import { resolveInPod } from "../named-paths.ts";
import { keyOf, type Mention } from "./mention.ts";

const WRITING_PROGRAM = /^(mkdir|rm|touch|tee|wget|curl|gdown|git|hf|huggingface-cli|kaggle)$/;
/** These read their first arguments, and write the last. */
const COPYING_PROGRAM = /^(cp|mv|ln|rsync|unzip|tar)$/;

const ARCHIVE = /\.(zip|tar|t?gz|xz|bz2|zst)$/;

/** Returns a script's words, relative to the folder in which it starts. */
export function mentionsInShell(script: string): Mention[] {
  const mentions: Mention[] = [];
  let folder = "";
  const within = (typed: string): string => (/^[/~$]/.test(typed) ? typed : joinPaths(folder, typed));
  for (const { assignments, words, writes } of statementsIn(script).flatMap(({ steps }) => steps)) {
    const program = baseNameOf(words[0] ?? "");
    if (program === "cd" && !words[1]?.includes("$")) folder = resolveInPod(words[1] ?? "~", folder);
    for (const typed of writes)
      mentions.push({ typed: within(typed), key: "", isWritten: true, isPath: true });
    if (/^(cd|echo|printf)$/.test(program)) continue;
    const all = [...assignments, ...words];
    for (const [at, word] of all.entries()) {
      const before = /^-[^=]*$/.test(all[at - 1] ?? "") ? all[at - 1] : "";
      const [, option = before ?? "", typed = ""] = /^(?:([\w.+-]+)=)?(.*)$/s.exec(word) ?? [];
      const isTarget = COPYING_PROGRAM.test(program) && at === all.length - 1 && !ARCHIVE.test(word);
      const isWritten = WRITING_PROGRAM.test(program) || isTarget;
      if (typed !== "" && !typed.startsWith("-"))
        mentions.push({ typed: within(typed), key: keyOf(option), isWritten, isPath: isWritten });
    }
  }
  return mentions;
}

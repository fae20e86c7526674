/**
 * Builds a `.git` folder that knows one commit, but no history, no remote and no file's committed content. Even the old
 * version of an uploaded file stays private, because it may hold a key that the user has since removed.
 *
 * A commit's id covers its message and the names of all its files. Where those must not be uploaded, a replace ref (see
 * git-replace(1)) points git to a redacted object, and the id stays the same.
 */

import { encodeGitIndex, GitPack, type IndexEntry } from "./git-formats.ts";
import type { GitHead } from "./git-head.ts";

/** What `git diff` shows as the old version of a changed file. */
const PLACEHOLDER = "(Dekuper did not upload the committed version of this file.)\n";
/** Of a larger checkout, only the changed files are listed, so that the stub stays small. */
const MAX_ENTRIES = 10_000;
/** Matches URLs, and the remote that `git pull` names in a merge's message. */
const REMOTE_ADDRESS = /\b[a-z+]{1,16}:\/\/\S+|\bgit@[\w.-]+:\S+|(?<=^Merge .{1,256}' of )\S+/gim;

/** Returns the stub's files by their paths in `.git`. The same `head` always gives the same bytes. */
export function gitStubOf(head: GitHead): Record<string, string | Buffer> {
  const { id, ref, commit } = head;
  const algorithm = id.length === 40 ? "sha1" : "sha256";
  const pack = new GitPack(algorithm);
  const placeholder = pack.add("blob", PLACEHOLDER);
  const isComplete = head.entries.length <= MAX_ENTRIES;
  const entries = head.entries
    .filter(({ change }) => isComplete || change)
    .slice(0, MAX_ENTRIES)
    .map(
      (entry): IndexEntry => ({
        ...entry,
        id: entry.change ? placeholder : entry.id,
        skipsWorktree: !entry.change,
      }),
    );
  const replacements = {
    [commit.slice("tree ".length, commit.indexOf("\n"))]: pack.addTree(entries),
    // git ignores a branch whose commit is missing, even if that commit has a replacement.
    [id]: pack.add("commit", commit.replace(REMOTE_ADDRESS, "[URL]"), id),
  };
  const tags = head.tags.map(({ name, date }) => {
    const annotation = `object ${id}\ntype commit\ntag ${name}\ntagger unknown <> ${date}\n\n`;
    return `${date === "" ? id : pack.add("tag", annotation)} refs/tags/${name}\n`;
  });
  const config = [
    `[core]\n\trepositoryformatversion = ${algorithm === "sha1" ? 0 : 1}\n\tbare = false\n\tabbrev = ${head.abbrev}\n`,
    algorithm === "sha1" ? "" : "[extensions]\n\tobjectformat = sha256\n",
    isComplete ? "" : "[status]\n\tshowUntrackedFiles = no\n",
    // Many builds run `git submodule update` if they find a repository, but the submodules' files are already there.
    ...head.submodules.map((name) => `[submodule ${JSON.stringify(name)}]\n\tupdate = none\n`),
  ];
  return {
    HEAD: `ref: ${ref}\n`,
    [ref]: `${id}\n`,
    shallow: `${id}\n`,
    config: config.join(""),
    index: encodeGitIndex(algorithm, entries),
    // While the index is locked, `git checkout FILE` and `git reset --hard` fail before they replace a file with the placeholder.
    ...(entries.some(({ skipsWorktree }) => !skipsWorktree) && { "index.lock": "" }),
    "packed-refs": Object.entries(replacements)
      .flatMap(([original, other]) => (original === other ? [] : `${other} refs/replace/${original}\n`))
      .concat(tags)
      .join(""),
    ...pack.files(),
  };
}

/**
 * Finds the relative paths that a task's code and settings contain, and tells those that it writes from those that it reads.
 *
 * A path is written if a call that writes has it, directly or through the variables that are made from it, or if the name of
 * its setting says so. All others count as read. The caller checks which of them exist.
 */

import { baseNameOf, folderOf } from "../../base/paths.ts";
import { isShellSource, type ProjectSource } from "../../command/script-search.ts";
import { resolveInPod } from "../named-paths.ts";
import { isShell } from "../usage.ts";
import { mentionsInPython, pythonStatementsOf, savesModel, writtenNamesIn } from "./in-python.ts";
import { mentionsInSettings } from "./in-settings.ts";
import { mentionsInShell } from "./in-shell.ts";
import { keyOf, type Mention } from "./mention.ts";

export interface PathUse {
  /** Relative to the working folder or to its source. Of a path with a computed part, this is the folder before that part. */
  readonly path: string;
  /** The file that contains it. */
  readonly source: string;
  readonly isWritten: boolean;
  /** True if a call that loads or lists files has it. */
  readonly isLoaded: boolean;
  /** True if a computed folder comes before it. */
  readonly isTail: boolean;
}

const MAX_PATH_LENGTH = 512;
const PATH_KEY = /(?:dir|directory|path|root|folder|file|data|dataset|weights)s?$/;
const OUTPUT_KEY =
  /(?:^|_)(?:o|out(?:put)?s?|out(?:dir|file|f|path)|save\w*|dump|export|dest|dst|log(?:s|ging|dir|file)?|results?|cache|te?mp|project|tensorboard|tb|wandb)(?:_|$)|(?:work|run|exp|experiment|ckpt|checkpoint|snapshot|default_root)s?_?(?:dir|root|folder)|^(?:checkpoints|dirpath)$/;
/** These say that a path is read, even if the code also saves the setting's value. */
const INPUT_KEY = /pretrain|(?<!down)load|resume|init|from|input/;
/** Matches the names of a command's options and overrides. */
const GIVEN_OPTION = /(?<=\s--)[\w.-]+|(?<=\s\+{0,2})[\w.]+(?==)/g;

export interface PathUsage {
  readonly uses: readonly PathUse[];
  /** False if the code saves no model, so that a checkpoint in its output folder can only be an input. */
  readonly savesModel: boolean;
}

/** `reached` begins with the command, whose options replace the defaults in the code. */
export function findPathUsage(reached: readonly ProjectSource[]): PathUsage {
  // Hidden files hold the settings of tools.
  const sources = reached.filter(({ path }) => !baseNameOf(path).startsWith("."));
  const code = new Map(
    sources.filter((one) => !isShellSource(one)).map((one) => [one, pythonStatementsOf(one)]),
  );
  const writtenAnywhere = writtenNamesIn([...code.values()].flat());
  const given = new Set(
    sources
      .filter(isShell)
      .flatMap(({ text }) => text.match(GIVEN_OPTION) ?? [])
      .map(keyOf),
  );
  const uses = sources.flatMap((source) => {
    const statements = code.get(source);
    const writtenHere = writtenNamesIn(statements ?? []);
    const mentions = isShell(source)
      ? mentionsInShell(source.text)
      : (statements?.flatMap(mentionsInPython) ?? mentionsInSettings(source.text));
    return mentions.flatMap((mention) => {
      const { key, isLocal } = mention;
      const isOutputKey =
        !INPUT_KEY.test(key) && (OUTPUT_KEY.test(key) || (isLocal ? writtenHere : writtenAnywhere).has(key));
      const isWritten = mention.isWritten || isOutputKey;
      const isReplaced = !isWritten && !isShell(source) && given.has(key);
      const found = isReplaced ? undefined : pathOf(mention);
      return found === undefined
        ? []
        : { ...found, source: source.path, isWritten, isLoaded: mention.isLoaded === true };
    });
  });
  return { uses, savesModel: code.size === 0 || [...code.values()].some(savesModel) };
}

function pathOf({ typed, key, isPath, isTail }: Mention): Pick<PathUse, "path" | "isTail"> | undefined {
  const isWord = !/[./]/.test(typed) && !isPath && !PATH_KEY.test(key);
  if (isWord || typed.length > MAX_PATH_LENGTH) return undefined;
  const [, computed, rest = ""] = /^((?:\$?\{[^{}]*\}|\$\w+|\$\(\))\/)?(.*)$/s.exec(typed) ?? [];
  const open = rest.search(/[{$*?%[]/);
  const path = resolveInPod(open < 0 ? rest : folderOf(rest.slice(0, open)));
  return /^$|^[/~]|[:\0]/.test(path) ? undefined : { path, isTail: isTail || computed !== undefined };
}

/**
 * Removes the private files that only ride along in a folder: those with tokens, and those that belong to another role.
 * The code that the command runs is always uploaded. The command and the app both pass their inputs through here.
 */

import { findCommandSources } from "@dekuper/project/command";
import { baseNameOf, below } from "@dekuper/project/files";
import type { TaskFile } from "@dekuper/protocol";
import { msg, setting, type TaskWarning, taskWarning } from "@dekuper/protocol";
import type { InputEntry, LocalInput } from "./inputs/layout.ts";
import { type FileEntry, findTokenFiles } from "./inputs/token-files.ts";
import { fileNamesInCommand } from "./inputs/uses.ts";

/** A file or folder that only another role names in its inputs. `path` is where this role would find it. */
export interface ForeignInput {
  readonly role: string;
  readonly path: string;
}

interface Withholding<Input> {
  readonly inputs: Input[];
  /** The removed paths under /input. */
  readonly withheld: readonly string[];
  /** The tokens in the files that are uploaded, which the log must mask. */
  readonly tokens: readonly string[];
  readonly warnings: readonly TaskWarning[];
}

/** Setup reads these without naming them. */
const PACKAGE_FILE = /(^|\/)(requirements(\/|-|_|\b)[^/]*txt|pyproject\.toml|setup\.(py|cfg)|[^/]+\.lock)$/;
const MAX_NAMED_PATHS = 3;

const pathIn = ({ own, place }: LocalInput, { path }: InputEntry): string => below(own ?? place, path);

/**
 * @param named the sources that `inputs` lists one by one
 * @param foreign the entries that belong to other roles
 */
export async function withholdPrivateFiles<Input extends LocalInput>(
  file: TaskFile,
  inputs: readonly Input[],
  named: ReadonlySet<string>,
  foreign: ReadonlyMap<InputEntry, ForeignInput> = new Map(),
): Promise<Withholding<Input>> {
  const tokenFiles = await findTokenFiles(inputs.flatMap(({ entries }) => entries.filter(isFile)));
  if (tokenFiles.size + foreign.size === 0)
    return { inputs: [...inputs], withheld: [], tokens: [], warnings: [] };

  const command = [file.setup ?? [], [file.command ?? []].flat().join(" ")].flat().join("\n");
  const words = fileNamesInCommand({ command });
  const code = await findCode(command, inputs);
  const isMeant = (source: string, path: string): boolean =>
    named.has(source) || words.has(baseNameOf(path)) || (file.setup !== undefined && PACKAGE_FILE.test(path));

  const [tokens, tokenPaths, others] = [new Set<string>(), new Set<string>(), new Set<ForeignInput>()];
  const isUploaded = (input: Input, entry: InputEntry): boolean => {
    const { source } = entry;
    const [own, owner] = [isFile(entry) ? tokenFiles.get(source) : undefined, foreign.get(entry)];
    if (own === undefined && owner === undefined) return true;
    const path = pathIn(input, entry);
    if (code.has(source) || (owner === undefined && isMeant(source, path))) {
      for (const token of own ?? []) tokens.add(token);
      return true;
    }
    if (owner === undefined) tokenPaths.add(path);
    else others.add(owner);
    return false;
  };
  const kept = inputs.map((input) => ({
    ...input,
    entries: input.entries.filter((entry) => isUploaded(input, entry)),
  }));
  const lines = [...code.values()].join("\n").replace(/^\s*#.*/gm, "");
  const warnings = [
    ...tokenWarnings([...tokenPaths], new Set(lines.match(/[\w.-]+\.\w+/g))),
    ...roleWarnings([...others], command.split(/[\s"'=;&|()]+/)),
  ];
  const withheld = [...tokenPaths, ...[...others].map(({ path }) => path)];
  return { inputs: kept, withheld, tokens: [...tokens], warnings };
}

const isFile = (entry: InputEntry): entry is FileEntry => entry.kind === "file";

/** Returns the text of each script and module that a command runs, by its `source`. */
async function findCode(text: string, inputs: readonly LocalInput[]): Promise<Map<string, string>> {
  const entries = new Map(
    inputs.flatMap((input) => input.entries.filter(isFile).map((entry) => [pathIn(input, entry), entry])),
  );
  const files = [...entries].map(([path, { file }]) => ({ ...file, path }));
  const sources = await findCommandSources({ text, words: [] }, { files });
  return new Map(sources.map(({ path, text }) => [entries.get(path)?.source ?? path, text]));
}

function listOf(paths: readonly string[]): string {
  const more = paths.length > MAX_NAMED_PATHS ? [`${paths.length - MAX_NAMED_PATHS} more`] : [];
  return new Intl.ListFormat("en").format([...paths.slice(0, MAX_NAMED_PATHS), ...more]);
}

/** A script may silently do without a file that it opens, so a file that the code mentions stops the launch. */
function tokenWarnings(paths: readonly string[], mentioned: ReadonlySet<string>): TaskWarning[] {
  return [...Map.groupBy(paths, (path) => mentioned.has(baseNameOf(path)))].map(([isNeeded, some]) => {
    const [first = ""] = some;
    const [holds, it] =
      some.length > 1 ? ["hold tokens, so they are", "one"] : ["holds a token, so it is", "it"];
    const fact = `${listOf(some)} ${holds} not uploaded${isNeeded ? `, although the code names ${some.length > 1 ? "them" : "it"}` : ""}.`;
    const input = setting("inputs", `${first} to \`inputs\`.`, [first]);
    return taskWarning(
      isNeeded ? "input-withheld" : "project-note",
      msg`${fact} To give ${it} to the provider, add ${input}`,
    );
  });
}

/** Roles often share a script, so only the command's own `words` show that this role needs a path. */
function roleWarnings(others: readonly ForeignInput[], words: readonly string[]): TaskWarning[] {
  const paths = words.map((word) => `${word.replace(/^(\.|\/input)\//, "")}/`);
  return [...Map.groupBy(others, ({ role }) => role)].map(([role, inputs]) => {
    // A role's name is also its host name.
    const needed = inputs.filter(({ path }) =>
      paths.some((word) => word.startsWith(`${path}/`) && word !== `${role}/`),
    );
    const list = listOf((needed.length > 0 ? needed : inputs).map(({ path }) => path));
    return {
      kind: needed.length > 0 ? "input-withheld" : "project-note",
      message: `Only ${role} gets ${list}${needed.length > 0 ? ", which this role's command names" : ""}. To share a path, list it in the \`inputs\` of both roles.`,
    };
  });
}

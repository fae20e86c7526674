/** The password of an encrypted backup: from the file that `DEKUPER_PASSWORD_FILE` names, or from the terminal. */
import { readFile } from "node:fs/promises";
import { DekuperError } from "@dekuper/protocol";
import { askPassword, type CommandContext } from "../../../cli/src/plugin-api.ts";

/** Whoever has the file can try passwords without limit. */
const MIN_LENGTH = 12;

export async function readPassword(
  { env, out, progress, signal }: CommandContext,
  question: string,
): Promise<string> {
  const path = env.DEKUPER_PASSWORD_FILE;
  if (path) {
    const text = await readFile(path, "utf8").catch((cause) => {
      throw new DekuperError(
        "PATH_INVALID",
        `DEKUPER_PASSWORD_FILE: ${path} cannot be read (${cause.code}).`,
        {
          hint: "Name a file that holds the password.",
          cause,
        },
      );
    });
    return text.replace(/\r?\n$/, "");
  }
  if (!out.isInteractive)
    throw new DekuperError("USAGE", "The backup needs a password, but there is no terminal to ask on.", {
      hint: "Put it into a file, and name that in DEKUPER_PASSWORD_FILE.",
    });
  progress.clear();
  return askPassword(out, question, signal);
}

export async function readNewPassword(context: CommandContext): Promise<string> {
  const password = await readPassword(context, "Password for the backup:");
  const refused = (message: string): DekuperError =>
    new DekuperError("USAGE", message, { hint: "Nothing was written. Repeat the command." });
  if ([...password].length < MIN_LENGTH)
    throw refused(`The password needs at least ${MIN_LENGTH} characters.`);
  if (!context.env.DEKUPER_PASSWORD_FILE && (await readPassword(context, "Repeat it:")) !== password)
    throw refused("The two passwords differ.");
  return password;
}

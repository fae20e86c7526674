import { fileURLToPath } from "node:url";

/** The command's executable. The bundle lies as deep as this file. */
export const CLI_ENTRY_PATH: string = fileURLToPath(new URL("../../bin/dekuper.mjs", import.meta.url));

/** What to pass to Node to start the command in the background. */
export const CLI_ARGUMENTS: readonly string[] = ["--disable-warning=ExperimentalWarning", CLI_ENTRY_PATH];

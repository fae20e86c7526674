import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { runCommand } from "../machine/command.ts";

export interface PrivateAptOptions {
  /** The lines of its sources.list. */
  readonly sources: readonly string[];
  readonly architecture: string;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Lets apt work in a folder of its own, as on a system without any package. It checks signatures, and keeps this machine's proxy.
 * Fetches the package lists, and returns a function that runs `apt-get` in that folder.
 */
export async function openPrivateApt(
  folder: string,
  { sources, architecture, signal }: PrivateAptOptions,
): Promise<(...args: string[]) => Promise<string>> {
  const at = (name: string): string => join(folder, name);
  for (const name of ["lists/partial", "archives/partial", "none"])
    await mkdir(at(name), { recursive: true });
  await writeFile(at("sources.list"), `${sources.join("\n")}\n`);
  await writeFile(at("status"), "");
  const hooks = ["Pre-Invoke", "Post-Invoke", "Post-Invoke-Success"].map((name) => `APT::Update::${name}`);
  await writeFile(
    at("apt.conf"),
    `${[...hooks, "APT::Architectures", "APT::Default-Release"].map((name) => `#clear ${name};\n`).join("")}
    APT { Architecture "${architecture}"; Architectures { "${architecture}"; }; Install-Recommends "false"; };
    Acquire::Retries "3";
    Dir { State "${folder}"; State::status "${at("status")}"; Cache "${folder}"; };
    Dir::Etc { SourceList "${at("sources.list")}"; Preferences "/dev/null"; };
    Dir::Etc { SourceParts "${at("none")}"; PreferencesParts "${at("none")}"; };\n`,
  );
  const apt = (...args: string[]): Promise<string> =>
    runCommand("apt-get", [...args, "-qq", "--config-file", at("apt.conf")], {
      cwd: folder,
      signal,
      endsWithUs: true,
    });
  await apt("update", "--error-on=any");
  return apt;
}

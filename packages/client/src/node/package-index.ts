import { execFile } from "node:child_process";
import { promisify } from "node:util";

const PIP_HOSTS_SCRIPT =
  "from pip._internal.models.index import PyPI as i; print(i.netloc, i.file_storage_domain)";
const PIP_TIMEOUT_MS = 20_000;

/**
 * Returns the hosts of pip's default package index, according to the local pip. The user's pip configuration is ignored,
 * because pods do not receive it. Undefined if there is no pip on the `PATH` of `env`.
 */
export async function indexHostsOf(
  env: Readonly<Record<string, string | undefined>>,
): Promise<readonly string[] | undefined> {
  // With -I, Python imports nothing from the project.
  const asked = promisify(execFile)("python3", ["-I", "-c", PIP_HOSTS_SCRIPT], {
    env: env as NodeJS.ProcessEnv,
    timeout: PIP_TIMEOUT_MS,
  });
  const { stdout } = await asked.catch(() => ({ stdout: "" }));
  return /^[a-z0-9.-]+ [a-z0-9.-]+\s*$/.test(stdout) ? stdout.trim().split(" ") : undefined;
}

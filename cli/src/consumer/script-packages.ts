import { readFile } from "node:fs/promises";
import { join } from "node:path";

/** How a new task installs a project's Python packages, and the hosts that this needs. */
export interface Installation {
  readonly setup: string;
  readonly network: readonly string[];
}

const GET_UV = "command -v uv >/dev/null || python3 -m pip install --quiet uv";
/** Each image or provider may have another default index, and an index sends on to other hosts. */
const ANY_INDEX = "*";

/** Finds `uv.lock`, `requirements.txt` or `pyproject.toml` among the names in a folder, in this order. */
export async function installationOf(
  folder: string,
  names: readonly string[],
): Promise<Installation | undefined> {
  const [lock = "", requirements = "", project = ""] = await Promise.all(
    ["uv.lock", "requirements.txt", "pyproject.toml"].map((name) =>
      names.includes(name) ? readFile(join(folder, name), "utf8") : "",
    ),
  );
  const install = (network: readonly string[], ...lines: string[]) => ({
    setup: [GET_UV, ...lines, ""].join("\n"),
    network,
  });
  if (lock !== "" && project !== "") {
    // The environment lies outside the working folder, whose new files would come back.
    const sync = ["export UV_PROJECT_ENVIRONMENT=/tmp/venv", "uv sync --frozen", ". /tmp/venv/bin/activate"];
    return install(hostsIn(lock), ...sync);
  }
  const lines = requirements.replace(/(^|\s)#.*/g, "").trim();
  if (lines !== "") {
    const isOffline = /^\s*--no-index\b/m.test(lines);
    return install(
      isOffline ? hostsIn(lines) : [ANY_INDEX],
      `uv pip install --system ${isOffline ? "--no-index " : ""}-r requirements.txt`,
    );
  }
  if (!/^\[project\]/m.test(project)) return undefined;
  return install(
    [ANY_INDEX],
    `uv pip install --system ${/^\[build-system\]/m.test(project) ? "-e ." : "-r pyproject.toml"}`,
  );
}

/** Adds packages to an installation. */
export function withPackages(
  { setup = `${GET_UV}\n` }: Partial<Installation> = {},
  packages: string,
): Installation {
  // With a lock file, they go into the environment that it has made.
  const target = setup.includes("/activate") ? "" : "--system ";
  return { setup: `${setup}uv pip install --quiet ${target}${packages}\n`, network: [ANY_INDEX] };
}

function hostsIn(text: string): string[] {
  const hosts = [...text.matchAll(/https?:\/\/(?:[^@/\s"]*@)?((?:[a-z0-9_-]+\.)+[a-z][a-z0-9-]*)/gi)];
  return [...new Set(hosts.map(([, host = ""]) => host.toLowerCase()))].sort();
}

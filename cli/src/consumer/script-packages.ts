import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { closedTo } from "@dekuper/protocol";

/** How a new task installs a project's Python packages, and the hosts that this needs. */
export interface Installation {
  readonly setup: string;
  readonly network: readonly string[];
}

const GET_UV = "command -v uv >/dev/null || python3 -m pip install --quiet uv";
/** An index sends on to hosts that are not known before. */
const ANY_INDEX = "*";
/** Sets that have all hosts of their packages. */
const PACKAGE_SETS = ["github", "pytorch", "nvidia"];
/** Lines that name another file of requirements. */
const INCLUDES = /^\s*(-[rc]|--requirement|--constraint)/m;
const PIP_HOSTS = "from pip._internal.models.index import PyPI as i; print(i.netloc, i.file_storage_domain)";
const PIP_MS = 20_000;
/** uv downloads a Python that the image lacks from GitHub. Newer releases try a mirror first, and go on at once if it is closed. */
const PYTHON_SET = "github";
/** The template's Python is taken to be 3.10 or newer. */
const MET_BY_ANY_IMAGE = /^>=\s*3(\.(\d|10)(\.0)?)?(,\s*<\s*4(\.0)*)?$/;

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
    const [, python = ">=3"] = /^requires-python = "(.*)"/m.exec(lock) ?? [];
    const mayLackPython = names.includes(".python-version") || !MET_BY_ANY_IMAGE.test(python);
    return install([...hostsIn(lock), ...(mayLackPython ? [PYTHON_SET] : [])], ...sync);
  }
  const lines = requirements.replace(/(^|\s)#.*/g, "").trim();
  if (lines !== "") {
    const isOffline = /^\s*--no-index\b/m.test(lines);
    return install(
      isOffline ? hostsIn(lines) : await packageHosts(lines),
      `uv pip install --system ${isOffline ? "--no-index " : ""}-r requirements.txt`,
    );
  }
  if (!/^\[project\]/m.test(project)) return undefined;
  return install(
    await packageHosts(project.replace(/^\[project\.urls\][\s\S]*?(?=^\[|$(?!\n))/m, "")),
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

/** Returns the hosts of the default index, as this machine's pip knows them, and the sets of the addresses in a text. */
async function packageHosts(text: string): Promise<string[]> {
  const sets = hostsIn(text).map((host) => PACKAGE_SETS.find((set) => closedTo([host], [set]) === undefined));
  if (INCLUDES.test(text) || sets.includes(undefined)) return [ANY_INDEX];
  // With -I, Python imports nothing from the project.
  const asked = promisify(execFile)("python3", ["-I", "-c", PIP_HOSTS], { timeout: PIP_MS });
  const { stdout } = await asked.catch(() => ({ stdout: "" }));
  if (!/^[a-z0-9.-]+ [a-z0-9.-]+\s*$/.test(stdout)) return [ANY_INDEX];
  return [...stdout.trim().split(" "), ...new Set(sets.filter((set) => set !== undefined))];
}

function hostsIn(text: string): string[] {
  const hosts = [...text.matchAll(/https?:\/\/(?:[^@/\s"]*@)?((?:[a-z0-9_-]+\.)+[a-z][a-z0-9-]*)/gi)];
  return [...new Set(hosts.map(([, host = ""]) => host.toLowerCase()))].sort();
}

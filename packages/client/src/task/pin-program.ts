/**
 * The program that holds a repeat to the versions of its run, in the pod: see `version-pins.ts`. It needs Python 3.8.
 *
 * Imported as `sitecustomize`, it wraps each `pip install` and the installer. Called with a command, it wraps that. Called
 * alone, it replaces the packages that have escaped the constraints.
 */

export const PINS_VARIABLE = "_DEKUPER_PINS";

/** `digest_of` must agree with `digestOf` in agent/internal/inventory. */
export const PIN_PROGRAM = String.raw`import os, sys
FOLDER = os.path.dirname(os.path.abspath(__file__))
CONSTRAINTS = FOLDER + "/constraints.txt"
INSIDE = "_DEKUPER_PINNING"

def say(*words): print(*words, file=sys.stderr, flush=True)

def run(*command, **options):
    import subprocess
    return subprocess.run(command, **options)

def normal(name):
    import re
    return re.sub(r"[-_.]+", "-", name).lower()

def pins():
    return [line.split(" ") for line in os.environ.get("${PINS_VARIABLE}", "").splitlines()]

def installed(path=None):
    import importlib.metadata
    found = importlib.metadata.distributions(path=path or sys.path)
    return {normal(one.metadata["Name"] or ""): one for one in reversed(list(found))}

def origin_of(package):
    import json
    return json.loads(package and package.read_text("direct_url.json") or "{}")

def digest_of(package):
    import hashlib, re
    files = re.findall(r'(?m)^"?(.+\.(?:py|so)|[^/\n]+\.dist-info/METADATA)"?,(\w+=[\w-]+),', package.read_text("RECORD") or "")
    hashes = sorted(value for path, value in files if not path.startswith(("../", "bin/")))
    return hashlib.sha256("\n".join(hashes).encode()).hexdigest()[:16]

def install(*arguments, **options):
    import importlib.util
    has_pip = importlib.util.find_spec("pip")
    pip = [sys.executable, "-m", "pip", "install"] if has_pip else ["uv", "pip", "install", "--python", sys.executable]
    return run(*pip, "--quiet", "--no-deps", "--force-reinstall", *arguments, **options).returncode == 0

def restore_clone(name, commit, origin):
    from urllib.parse import unquote, urlsplit
    folder = unquote(urlsplit(origin["url"]).path)
    def git(*arguments): return run("git", "-C", folder, *arguments, capture_output=True, text=True)
    if git("rev-parse", "HEAD").stdout.strip() == commit: return True
    say("Installing the recorded commit of", name + ":", commit)
    if git("cat-file", "-e", commit).returncode: git("fetch", "origin", commit)
    if git("checkout", "--detach", commit).returncode or git("submodule", "update", "--recursive").returncode: return False
    source = ["--editable", folder] if origin["dir_info"].get("editable") else [folder]
    return install(*source) or install("--no-build-isolation", *source)

def restore_commits():
    packages = installed()
    for name, _, source in (pin for pin in pins() if pin[1:2] == ["@"]):
        origin = origin_of(packages.get(name))
        commit = source.partition("#")[0].rpartition("@")[2]
        if source.startswith("clone@"):
            is_restored = "dir_info" not in origin or restore_clone(name, commit, origin)
        elif name in packages and origin.get("vcs_info", {}).get("commit_id") != commit:
            say("Installing the recorded commit of", name + ":", commit)
            is_restored = install(name + " @ " + source)
        else: continue
        if not is_restored:
            say("The commit that the run had of", name, "cannot be restored.")
            return 1
    return 0

def is_the_runs(requirement, digest):
    """Unpacks a wheel, which runs none of its code, and compares it with the files that the run had."""
    import tempfile
    with tempfile.TemporaryDirectory() as folder:
        is_found = install("--only-binary", ":all:", "--target", folder, requirement, capture_output=True)
        return is_found and [digest_of(one) for one in installed([folder]).values()] == [digest]

def restore_versions():
    import re
    wanted = {pin[0].partition("==")[0]: pin for pin in pins() if "==" in pin[0]}
    packages = installed()
    queue = [name for name in wanted if name in packages and name + "==" + packages[name].version != wanted[name][0]]
    for name in queue:
        requirement, *digest = wanted[name]
        if not (digest and is_the_runs(requirement, digest[-1]) and install("--only-binary", ":all:", requirement)):
            say("Not installing", requirement + ": the index does not have the wheel that the run had.")
            continue
        say("Installed the recorded version:", requirement)
        # An older version may need a package that today's does not.
        for line in installed()[name].requires or []:
            needed = normal(re.match(r"[\w.-]*", line)[0])
            if needed in wanted and needed not in packages and needed not in queue: queue.append(needed)

def wrap(*command):
    code = run(*command).returncode
    if code > 0:
        say("Repeating this step without the recorded versions, which a later step may have chosen.")
        env = dict(os.environ)
        for name in ("PIP_CONSTRAINT", "UV_CONSTRAINT"):
            paths = [path for path in env.pop(name, "").split() if path != CONSTRAINTS]
            if paths: env[name] = " ".join(paths)
        code = run(*command, env=env).returncode
    return code or restore_commits()

def is_installing(words):
    program = os.path.basename(words[1]) if len(words) > 1 else ""
    is_pip = program.rstrip("0123456789.") == "pip" or ("-m", "pip") in zip(words[:4], words[1:])
    return is_pip and "install" in words or program == "program" and "/.dekuper-install/" in words[1]

if __name__ == "__main__":
    os.environ[INSIDE] = "1"
    sys.exit(wrap(*sys.argv[1:]) if sys.argv[1:] else restore_commits() or restore_versions())
with open("/proc/self/cmdline", "rb") as file: words = os.fsdecode(file.read()).split("\0")[:-1]
if INSIDE not in os.environ and is_installing(words):
    os.environ[INSIDE] = "1"
    os._exit(wrap(sys.executable, *words[1:]))
import importlib.machinery, importlib.util
place = sys.path.index(FOLDER)
del sys.path[place]
shadowed = importlib.machinery.PathFinder.find_spec("sitecustomize", sys.path[place:])
if shadowed and shadowed.loader:
    sys.modules["sitecustomize"] = importlib.util.module_from_spec(shadowed)
    shadowed.loader.exec_module(sys.modules["sitecustomize"])
`;

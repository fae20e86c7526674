import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, globSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { delimiter } from "node:path";
import { describe, it } from "node:test";
import { writeFiles } from "../../packages/protocol/test/scratch.ts";
import { unless } from "../lib/needs.ts";
import { done, endsWith, oldNode, onMachine, Project, runTwoAtOnce } from "./project.ts";

const CI = "ci --include=dev --no-audit --no-fund --loglevel=error";

describe("the npm packages", { concurrency: true, timeout: 300_000 }, () => {
  it("are installed by npm ci, once for each version of the lock file", async (t) => {
    const project = new Project(t);
    await endsWith(project.start(), done);
    await endsWith(project.start(), done);
    assert.deepEqual(project.asked("npm"), [CI]);
    project.writeLock("second");
    const again = project.start();
    await endsWith(again, done);
    assert.match(again.stderr(), /^set-up: installing all npm packages$/m);
    assert.equal(project.asked("npm").length, 2);
  });

  it("are installed by a newer npm where the machine has npm 9, as Debian does", async (t) => {
    const project = new Project(t);
    const newer = `printf '#!/bin/sh\\necho "$1" >> ${project.path("newer")}\\n'`;
    project.replace(
      "npm",
      `cd "$3" && mkdir -p node_modules/.bin && ${newer} > npm && install npm node_modules/.bin`,
    );
    writeFileSync(project.path("package.json"), JSON.stringify({ name: "npm", version: "9.2.0" })); // above bin/npm
    const first = project.start();
    await endsWith(first, done);
    assert.match(first.stderr(), /^set-up: installing npm 10\.[\d.]+ \(this is 9\.2\.0\)$/m);
    project.writeLock("second");
    await endsWith(project.start(), done);
    assert.equal(project.asked("npm").length, 1);
    assert.equal(readFileSync(project.path("newer"), "utf8"), "ci\nci\n");
  });

  it("are installed by the real npm ci without a network", async (t) => {
    const project = new Project(t, { standIns: [] });
    mkdirSync(project.path("part"));
    const part = { name: "part", version: "1.0.0" };
    writeFileSync(project.path("part", "package.json"), JSON.stringify(part));
    const dependencies = { part: "file:part" };
    const manifest = { name: "tiny", version: "1.0.0", dependencies };
    writeFileSync(project.path("package.json"), JSON.stringify(manifest));
    project.writeLock(
      JSON.stringify({
        ...manifest,
        lockfileVersion: 3,
        packages: { "": manifest, "node_modules/part": { resolved: "part", link: true }, part },
      }),
    );
    await endsWith(project.start(), done);
    assert.ok(existsSync(project.path("node_modules", "part", "package.json")));
    const again = project.start();
    await endsWith(again, done);
    assert.equal(again.stderr(), "");
  });

  it("count as missing while npm replaces them: an interrupted change is repaired", async (t) => {
    const project = new Project(t);
    await endsWith(project.start(), done);
    project.writeLock("second");
    await project.killAll(await project.startUntil("npm"));
    project.writeLock("first");
    await endsWith(project.start(), done);
    assert.equal(project.asked("npm").length, 3);
  });

  it("stop installing when set-up gets SIGTERM, and set-up ends by the same signal", async (t) => {
    const project = new Project(t);
    project.shutGate();
    const setUp = project.start();
    await setUp.until("npm is at work", () => existsSync(project.path("busy-npm")));
    setUp.child.kill("SIGTERM");
    await endsWith(setUp, { code: null, signal: "SIGTERM" });
    assert.ok(existsSync(project.path("busy-npm")), "npm was stopped amid its work");
    await project.openGate();
    assert.ok(!existsSync(project.path("node_modules")));
  });

  it("that npm cannot install: set-up shows npm's message and a hint, exits with 1, and can run again", async (t) => {
    const project = new Project(t);
    project.replace("npm", "echo the registry is away >&2; seq 40; false");
    const failed = project.start(["--", "command.mjs"]);
    await endsWith(failed, { code: 1, signal: null });
    assert.match(failed.stderr(), /the registry is away/);
    assert.match(failed.stderr(), /`npm ci .+` failed \(1\)\.\nhint: .+\n\(SETUP_FAILED\)\n$/);
    project.replace("npm");
    await endsWith(project.start(), done);
  });

  it("cannot be locked if the cache is not a folder: the error names XDG_CACHE_HOME", async (t) => {
    const project = new Project(t);
    writeFileSync(project.path("cache"), "");
    const setUp = project.start();
    await endsWith(setUp, { code: 1, signal: null });
    assert.match(setUp.stderr(), /set-up: ENOTDIR.+\nhint: .+XDG_CACHE_HOME.+\n\(SETUP_FAILED\)\n$/);
  });
});

for (const hasFlock of [true, false])
  describe(`the npm packages, ${hasFlock ? "with" : "without"} flock`, {
    concurrency: true,
    timeout: 300_000,
  }, () => {
    it("are installed once if two set-ups run at the same time; the second says that it waits", async (t) => {
      const project = new Project(t, { hasFlock });
      await runTwoAtOnce(project, "npm");
      assert.equal(project.asked("npm").length, 1);
    });

    it("are installed again after a power cut: a killed set-up holds no lock", async (t) => {
      const project = new Project(t, { hasFlock });
      await project.killAll(await project.startUntil("npm"));
      await endsWith(project.start(), done);
      assert.equal(project.asked("npm").length, 2);
    });

    it("are never installed by two npm at once, even if set-up was killed and its npm still runs", async (t) => {
      const project = new Project(t, { hasFlock });
      const first = await project.startUntil("npm");
      if (!hasFlock) await first.until("npm holds the lock too", () => project.lockHolders().length === 2);
      first.child.kill("SIGKILL");
      await first.ended;
      const second = project.start();
      await second.until("the second waits", () => second.stderr().includes("waiting for another set-up"));
      await project.openGate();
      await endsWith(second, done);
      assert.deepEqual(project.asked("npm"), [CI, CI]);
    });
  });

describe("Debian packages", { concurrency: true, timeout: 300_000 }, () => {
  const asRoot = onMachine(0, "debian");
  const asUser = onMachine(1000, "debian");

  for (const [who, machine, unshare, needs] of [
    ["an ordinary user", asUser, "", "root"],
    ["root in a container", asRoot, "exit 1", "the right to create namespaces and cgroups"],
  ] as const)
    it(`are not needed by ${who}, whose --kubernetes is refused before anything is installed`, async (t) => {
      const project = new Project(t, { packages: ["absent"] });
      project.replace("unshare", unshare);
      const forced = project.start(["--with-cluster", "--", "command.mjs", "--kubernetes"], machine);
      await endsWith(forced, { code: 1, signal: null });
      assert.match(forced.stderr(), new RegExp(`Kubernetes needs ${needs}\\.\nhint: Leave out --kubernetes`));
      assert.deepEqual(project.asked("npm"), []);
      await endsWith(project.start(["--with-cluster"], machine), done);
      assert.deepEqual(project.asked("apt-get"), []);
    });

  it("of the cluster are installed by root on Ubuntu too, whose --kubernetes is accepted", async (t) => {
    const project = new Project(t, { packages: ["absent"] });
    project.writeCommand("");
    await endsWith(
      project.start(["--with-cluster", "--", "command.mjs", "--kubernetes"], onMachine(0, "ubuntu")),
      done,
    );
    assert.ok(existsSync(project.path("installed", "absent")));
  });

  it("that the distribution lacks lead to a light market, with the cause", async (t) => {
    const project = new Project(t, { packages: ["passt"] });
    project.replace("apt-get", '[ "$1" = update ] || ! echo E: Unable to locate package passt');
    project.replace("unshare", 'case "$*" in *probe.sh) echo the program pasta ;; esac');
    project.writeCommand('console.log("started")');
    const setUp = project.start(["--with-cluster", "--", "command.mjs"], onMachine(0, "ubuntu"));
    await endsWith(setUp, done);
    assert.match(setUp.stderr(), /locate package passt.*light market: Kubernetes needs the program pasta$/ms);
    assert.equal(setUp.stdout(), "started\n");
  });

  it("are installed although one of the machine's sources is broken", async (t) => {
    const project = new Project(t, { packages: ["absent"] });
    project.replace("apt-get", '[ "$1" = install ]');
    await endsWith(project.start(["--with-cluster"], asRoot), done);
    assert.match(project.asked("apt-get").join(), /install .* absent /);
  });

  it("are tried out: a pasta that is refused rules out Kubernetes", {
    skip: unless("kubernetes"),
  }, async (t) => {
    const project = new Project(t, { standIns: ["npm"] });
    writeFileSync(project.path("bin", "pasta"), "#!/bin/sh\necho Permission denied; exit 1\n", {
      mode: 0o755,
    });
    const setUp = project.start(["--with-cluster", "--", "command.mjs", "--kubernetes"]);
    await endsWith(setUp, { code: 1, signal: null });
    assert.match(setUp.stderr(), /Kubernetes needs a pasta that may open .*Permission denied.*AppArmor/);
  });

  it("are not installed for --light or --kubeconfig", async (t) => {
    const project = new Project(t, { packages: ["absent"] });
    project.writeCommand("");
    for (const flag of ["--light", "--kubeconfig=file"])
      await endsWith(project.start(["--with-cluster", "--", "command.mjs", flag], asRoot), done);
    assert.deepEqual(project.asked("apt-get"), []);
  });

  it("are installed if the user is root, once, and the user's own broken installs are left alone", async (t) => {
    const project = new Project(t, { packages: ["present", "", "absent # for a reason"] });
    writeFileSync(project.path("installed", "present"), "");
    await endsWith(project.start(["--with-cluster"], asRoot), done);
    await endsWith(project.start(["--with-cluster"], asRoot), done);
    const [update, install, ...more] = project.asked("apt-get");
    assert.match(update ?? "", /^update /);
    assert.match(install ?? "", /^install .*--no-install-recommends absent -/);
    assert.deepEqual(more, []);
    assert.deepEqual(project.asked("dpkg"), []);
  });

  it("are repaired after our own install broke off, even if another one holds dpkg's lock", async (t) => {
    const project = new Project(t, { packages: ["absent"] });
    const args = ["--with-cluster", "--", "command.mjs", "--kubernetes"];
    project.replace("apt-get", '[ "$1" = update ]');
    await endsWith(project.start(args, asRoot), { code: 1, signal: null });
    project.replace("apt-get");
    project.replace("dpkg", "echo dpkg frontend lock was locked by another process; false");
    await endsWith(project.start(["--with-cluster"], asRoot), done);
    rmSync(project.path("installed", "absent"));
    await endsWith(project.start(["--with-cluster"], asRoot), done);
    assert.deepEqual(project.asked("dpkg"), ["--configure -a"]);
  });

  it("are installed once if two set-ups run at the same time", async (t) => {
    const project = new Project(t, { packages: ["absent"] });
    await runTwoAtOnce(project, "apt-get", ["--with-cluster"], asRoot);
    assert.equal(project.asked("apt-get").length, 2);
  });

  it("write apt's output to a log, whose end is shown if apt fails", async (t) => {
    const project = new Project(t, { packages: ["absent"] });
    project.replace("apt-get", 'seq -f "$1 line %g" 40; [ "$1" = update ]');
    const setUp = project.start(["--with-cluster", "--", "command.mjs", "--kubernetes"], asRoot);
    await endsWith(setUp, { code: 1, signal: null });
    assert.match(setUp.stderr(), /install line 40\nThe full output is in .*apt\.log\n/);
    assert.doesNotMatch(setUp.stderr(), /update line|install line 1\n/);
    assert.match(
      readFileSync(project.path("cache/dekuper/apt.log"), "utf8"),
      /^update line 1$.*^install line 1$/ms,
    );
  });

  it("neither enable nor start a service, even at their next upgrade", {
    skip: unless("program:deb-systemd-helper"),
  }, async (t) => {
    const project = new Project(t, { packages: ["server"] });
    writeFiles(project.dir, {
      "system/lib/systemd/system/server.service": "[Install]\nWantedBy=multi-user.target\n",
      // What debhelper writes into a package's script.
      enable: `export DPKG_ROOT=${project.path("system")} DPKG_MAINTSCRIPT_PACKAGE=server
        if deb-systemd-helper --quiet was-enabled server.service; then deb-systemd-helper enable server.service; fi`,
    });
    project.replace(
      "apt-get",
      `for word; do case $word in DPkg::Path=*) PATH=\${word#*=}
        sh "$PROJECT/enable" && start-stop-daemon --start --pidfile "$PROJECT/pid" --startas /bin/mkdir -- "$PROJECT/started"
      esac; done`,
    );
    const linksAfterUpgrade = (): string[] => {
      execFileSync("sh", [project.path("enable")]);
      return globSync("system/etc/systemd/system/*/*", { cwd: project.dir });
    };
    await endsWith(project.start(["--with-cluster"], asRoot), done);
    assert.ok(!existsSync(project.path("started")));
    assert.deepEqual(linksAfterUpgrade(), []);
    rmSync(project.path("system/var"), { recursive: true });
    assert.equal(linksAfterUpgrade().length, 1, "without set-up, the same script enables the service");
  });

  it("of the tests are installed only with --with-tests, and only by root", async (t) => {
    const project = new Project(t);
    mkdirSync(project.path("test"));
    writeFileSync(project.path("test", "debian-packages.txt"), "chromium");
    await endsWith(project.start(["--with-cluster"], asRoot), done);
    await endsWith(project.start(["--with-tests"], asUser), done);
    assert.deepEqual(project.asked("apt-get"), []);
    await endsWith(project.start(["--with-tests"], asRoot), done);
    assert.match(project.asked("apt-get").join(), /install .* chromium /);
  });
});

describe("progress on a terminal of 80 columns", { concurrency: true, timeout: 300_000 }, () => {
  const terminal = "Object.assign(process.stderr, { isTTY: true, columns: 80 });";
  const preload = terminal + onMachine(0, "debian").preload;
  const ERASE_LINE = "\r\u001b[K";

  it("is one line that fits, counts the seconds, and is erased at the end", async (t) => {
    const project = new Project(t, { packages: Array.from({ length: 20 }, (_, at) => `package-${at}`) });
    const setUp = await project.startUntil("apt-get", ["--with-cluster"], { preload });
    await setUp.until("a second has passed", () => /…, [1-9]\d* s$/.test(setUp.stderr()));
    await project.openGate();
    await endsWith(setUp, done);
    const lines = setUp.stderr().split(ERASE_LINE);
    assert.equal(lines[1], "set-up: installing with apt: package-0 package-1 package-2 package-3 pack…, 0 s");
    assert.ok(lines.includes("set-up: installing all npm packages, 0 s"));
    assert.deepEqual(
      lines.filter((line) => line.length >= 80 || line.includes("\n")),
      [],
    );
    assert.equal(lines.at(-1), "");
  });

  it("gives way to the cause of a failure", async (t) => {
    const project = new Project(t);
    project.replace("npm", "echo the registry is away >&2; false");
    const setUp = project.start([], { preload });
    await endsWith(setUp, { code: 1, signal: null });
    assert.ok(setUp.stderr().includes(`${ERASE_LINE}the registry is away\n`), setUp.stderr());
  });
});

describe("Go", { concurrency: true, timeout: 300_000 }, () => {
  it("is handed to a command that asks for it", async (t) => {
    const project = new Project(t);
    project.writeCommand("console.log(process.env.GOROOT)");
    const setUp = project.start(["--with-go", "--", "command.mjs"]);
    await endsWith(setUp, done);
    assert.equal(setUp.stdout(), "pinned\n");
  });

  it("that cannot be installed is an error with the cause", async (t) => {
    const project = new Project(t);
    project.writeGoInstaller('console.error("no network"); process.exit(1)');
    const setUp = project.start(["--with-go"]);
    await endsWith(setUp, { code: 1, signal: null });
    assert.match(setUp.stderr(), /no network\n\nset-up: cannot install Go\./);
  });
});

describe("Node", { concurrency: true, timeout: 300_000 }, () => {
  const old = oldNode();
  const command = "console.log(process.version, process.execPath, process.env.PATH)";

  it("26 is installed by npm if the running one is older, and the command runs under it", async (t) => {
    const project = new Project(t);
    project.writeCommand("console.log(process.env.PATH)");
    const setUp = project.start(["--", "command.mjs"], old);
    await endsWith(setUp, done);
    assert.match(setUp.stderr(), /^set-up: installing Node 26\.\d+\.\d+ \(this is \d+\.\d+\.\d+\)$/m);
    const [node, packages] = project.asked("npm");
    assert.match(node ?? "", /^install --prefix .+ --ignore-scripts node@npm:node-linux-\w+@26\.\d+\.\d+ /);
    assert.match(packages ?? "", /^ci /);
    const [first] = setUp.stdout().split(delimiter);
    assert.equal(first, project.path("cache", "dekuper", "node-26.15.1", "bin"));
    const again = project.start([], old);
    await endsWith(again, done);
    assert.equal(again.stderr(), "");
  });

  it("is installed once if two set-ups run at the same time", async (t) => {
    const project = new Project(t);
    await runTwoAtOnce(project, "npm", [], old);
    assert.equal(project.asked("npm").filter((line) => line.startsWith("install")).length, 1);
  });

  it("is installed again after a power cut, and nothing of the first attempt is left", async (t) => {
    const project = new Project(t);
    await project.killAll(await project.startUntil("npm", [], old));
    await endsWith(project.start([], old), done);
    assert.deepEqual(readdirSync(project.path("cache", "dekuper")).sort(), [
      "locks",
      "node-26.15.1",
      "npm.log",
    ]);
  });

  it("is not kept if its binary does not work", async (t) => {
    const project = new Project(t);
    project.replace("npm", "true");
    const setUp = project.start([], old);
    await endsWith(setUp, { code: 1, signal: null });
    assert.match(setUp.stderr(), /holds no working binary\.\nhint: Install Node 26 yourself\./);
    assert.ok(!existsSync(project.path("cache", "dekuper", "node-26.15.1")));
  });

  it("is used as it is if it is new enough", async (t) => {
    const project = new Project(t);
    project.writeCommand(command);
    const setUp = project.start(["--", "command.mjs"]);
    await endsWith(setUp, done);
    assert.ok(setUp.stdout().startsWith(`${process.version} ${process.execPath} `), setUp.stdout());
    assert.equal(project.asked("npm").length, 1);
  });
});

describe("the command that set-up runs", { concurrency: true, timeout: 300_000 }, () => {
  it("gets stdin, arguments and stdout, and its exit code becomes set-up's", async (t) => {
    const project = new Project(t);
    project.replace("npm", `echo words of npm; mkdir -p node_modules`);
    project.writeCommand(`
      for await (const chunk of process.stdin) process.stdout.write(chunk);
      console.log(JSON.stringify(process.argv.slice(2)));
      process.exitCode = 7;
    `);
    const setUp = project.start(["--", "command.mjs", "--json", "a b", "--", "$c"]);
    setUp.child.stdin?.end("typed\n");
    await endsWith(setUp, { code: 7, signal: null });
    assert.equal(setUp.stdout(), 'typed\n["--json","a b","--","$c"]\n');
    assert.equal(setUp.stderr(), "set-up: installing all npm packages\n");
  });

  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    it(`gets the ${signal} that set-up gets, and can clean up`, async (t) => {
      const project = new Project(t);
      project.writeCommand(`
        process.once("${signal}", () => { console.log("cleaned up"); process.exit(5); });
        setInterval(() => {}, 1000);
        console.log("ready");
      `);
      const setUp = project.start(["--", "command.mjs"]);
      await setUp.until("the command is ready", () => setUp.stdout().includes("ready"));
      setUp.child.kill(signal);
      await endsWith(setUp, { code: 5, signal: null });
      assert.equal(setUp.stdout(), "ready\ncleaned up\n");
    });
  }

  it("ends set-up by the same signal if a signal kills it", async (t) => {
    const project = new Project(t);
    project.writeCommand('process.kill(process.pid, "SIGKILL"); setInterval(() => {}, 1000);');
    await endsWith(project.start(["--", "command.mjs"]), { code: null, signal: "SIGKILL" });
  });
});

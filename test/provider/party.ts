import assert from "node:assert/strict";
import { readFileSync, symlinkSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { LOGIN } from "../../packages/kubernetes/test/internet/docker-registry.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { type Env, Program } from "../kit/program.ts";
import { until } from "../kit/until.ts";
import { root } from "../lib/run-suite.ts";

/** Returns the lines of each `sh` block of a page. */
export const blocksOf = (page: string): string[][] =>
  [...readFileSync(join(root, page), "utf8").matchAll(/^```sh\n(.*?)\n```$/gms)].map(([, block = ""]) =>
    block.split("\n"),
  );

export const found = (pattern: RegExp, said: string): string => pattern.exec(said)?.[1] ?? assert.fail(said);

/** Somebody who types a guide's lines at a machine of their own. `words` stand for the guide's words in capitals. */
export class Party {
  readonly folder = scratchFolder();
  readonly words: Record<string, string>;
  /** The words that run a program on that machine. */
  machine: readonly string[];
  readonly #env: Env;

  /** `programs` are folders for the PATH, which also has this checkout's `dekuper`. */
  constructor(machine: readonly string[], programs: readonly string[], env: Env) {
    const [home, bin] = [scratchFolder({ token: LOGIN.password }), scratchFolder()];
    symlinkSync(join(root, "cli/bin/dekuper.mjs"), join(bin, "dekuper"));
    this.machine = machine;
    this.words = {
      ...Object.fromEntries(["FOUNDER_KEY", "OWNER_KEY"].map((word) => [word, join(home, word)])),
      USER: LOGIN.username,
      TOKEN_FILE: join(home, "token"),
    };
    const own = ["DEKUPER_STATE", "XDG_CONFIG_HOME", "HELM_CACHE_HOME", "KUBECACHEDIR", "DOCKER_CONFIG"];
    this.#env = {
      ...Object.fromEntries(own.map((name) => [name, join(home, name)])),
      PATH: [bin, dirname(process.execPath), ...programs, process.env.PATH].join(delimiter),
      NODE_EXTRA_CA_CERTS: "/etc/ssl/certs/ca-certificates.crt",
      ...env,
    };
  }

  start(line: string): Program {
    const filled = line.replace(/\b[A-Z][A-Z_]+\b/g, (word) => this.words[word] ?? word);
    const [program = "", ...args] = [...this.machine, "bash", "-c", filled];
    return new Program(program, args, { cwd: this.folder, env: this.#env });
  }

  /** Returns what the line printed. */
  async run(line: string, { fails = false } = {}): Promise<string> {
    const command = this.start(line);
    const code = await command.ended;
    const said = command.stdout() + command.stderr();
    assert.equal(code !== 0, fails, `${line}\n${said}`);
    return said;
  }

  async runAll(lines: readonly string[]): Promise<string> {
    let said = "";
    for (const line of lines) said += await this.run(line);
    return said;
  }

  async json(words: string) {
    return JSON.parse(await this.start(`dekuper ${words} --json`).output());
  }

  /** Waits until the daemon on this machine takes orders. Its port answers far more cheaply than `dekuper node status`. */
  async untilSelling(): Promise<void> {
    let answer = "";
    const isReady = async (): Promise<boolean> => {
      answer = await this.run("curl --silent --noproxy '*' 127.0.0.1:9464/readyz || true");
      return answer.trim() === "ok";
    };
    await until("a node that sells", isReady, { intervalMs: 1_000, context: () => answer });
  }
}

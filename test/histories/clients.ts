/** The command, the SDK and Python behind one interface. Each uses only what it offers to its users. */

import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { RunHandle } from "@dekuper/client";
import { connect, type NodeDekuper } from "@dekuper/client/node";
import type { RunJson } from "../../cli/src/runs/run-view.ts";
import type { Consumer } from "../kit/consumer.ts";
import { jsonHere } from "../kit/in-process.ts";
import type { Program } from "../kit/program.ts";
import type { User } from "../kit/user.ts";

/** The name of every run. */
export const NAME = "history";

export interface Client extends AsyncDisposable {
  readonly name: string;
  /** Its account, for looks at chain and pods. */
  readonly consumer: Consumer;
  /** Submits a task, and follows its run. It waits if no provider is free. */
  run(task: object, options?: { resume: boolean }): Promise<void>;
  /** Of the newest run, as the client shows it. */
  phase(): Promise<string | undefined>;
  /** Adds an hour. */
  extend(): Promise<void>;
  stop(): Promise<void>;
  /** Ends the run's supervisor without a warning, and starts another one. */
  crash(): Promise<void>;
  /** Waits for the end. Returns its kind, and the file `starts`. */
  result(): Promise<[end: string | undefined, starts: string]>;
}

/** A client with a task file, and a folder for each result. */
abstract class NodeClient {
  readonly consumer: Consumer;
  protected readonly user: User;
  protected readonly file: string;
  protected to = "";
  #runs = 0;

  constructor(consumer: Consumer) {
    this.consumer = consumer;
    this.user = consumer.user;
    this.file = this.user.path("project", "task.yaml");
  }

  protected write(task: object): void {
    mkdirSync(join(this.file, ".."), { recursive: true });
    writeFileSync(this.file, JSON.stringify(task));
    this.to = this.user.path(`result-${++this.#runs}`);
  }

  protected starts(): string {
    return readFileSync(join(this.to, "output", "starts"), "utf8");
  }
}

export class Command extends NodeClient implements Client {
  readonly name = "command";
  #follower: Program | undefined;

  async run(task: object, { resume = false } = {}): Promise<void> {
    this.write(task);
    const flags = ["--to", this.to, "--yes", "--wait", ...(resume ? ["--resume"] : [])];
    this.#follower = this.user.start("run", this.file, ...flags);
  }

  async phase(): Promise<string | undefined> {
    return (await jsonHere<RunJson[]>(this.user, "list"))[0]?.phase;
  }

  async extend(): Promise<void> {
    await this.#ask("extend", "1h");
  }

  async stop(): Promise<void> {
    await this.#ask("stop");
  }

  async crash(): Promise<void> {
    await this[Symbol.asyncDispose]();
    this.#follower = this.user.start("attach", NAME);
  }

  async result(): ReturnType<Client["result"]> {
    const code = await this.#follower?.ended;
    const { end } = await this.#ask("show");
    assert.equal(code === 0, end?.kind === "succeeded", this.#follower?.stderr());
    return [end?.kind, this.starts()];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#follower?.child.kill("SIGKILL");
    await this.#follower?.ended;
  }

  #ask(verb: string, ...args: string[]): Promise<RunJson> {
    return jsonHere(this.user, verb, NAME, ...args);
  }
}

export class Sdk extends NodeClient implements Client {
  readonly name = "SDK";
  #dekuper: NodeDekuper | undefined;
  #run!: RunHandle;

  async run(task: object, { resume = false } = {}): Promise<void> {
    this.write(task);
    this.#follow(await (await this.#connect()).run(this.file, { to: this.to, wait: true, resume }));
  }

  async phase(): Promise<string> {
    return (await this.#run.overview()).phase;
  }

  async extend(): Promise<void> {
    await this.#run.extend(3600);
  }

  stop(): Promise<void> {
    return this.#run.stop();
  }

  /** The test's own process cannot be killed, so this one ends in order. */
  async crash(): Promise<void> {
    this.#follow(await (await this.#connect()).attach(NAME));
  }

  async result(): ReturnType<Client["result"]> {
    return [(await this.#run.result()).end.kind, this.starts()];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#dekuper?.close();
  }

  async #connect(): Promise<NodeDekuper> {
    await this.#dekuper?.close();
    const { user, session } = this.consumer;
    this.#dekuper = await connect({ network: join(user.stateDir, "network.json"), key: session.key });
    return this.#dekuper;
  }

  #follow(run: RunHandle): void {
    this.#run = run;
    run.result().catch(() => undefined); // `result` throws it again
  }
}

export class Python extends NodeClient implements Client {
  readonly name = "Python";
  #waiting: Program | undefined;

  async run(task: object, { resume = false } = {}): Promise<void> {
    this.write(task);
    const options = `to=${JSON.stringify(this.to)}, wait=True, detach=True, resume=${resume ? "True" : "False"}`;
    await this.#value(`dekuper.run(${JSON.stringify(this.file)}, ${options}).id`);
  }

  async phase(): Promise<string> {
    return (await this.#call("show()")).phase;
  }

  async extend(): Promise<void> {
    await this.#call('extend("1h")');
  }

  async stop(): Promise<void> {
    await this.#call("stop()");
  }

  async crash(): Promise<void> {
    await this[Symbol.asyncDispose]();
    this.#waiting = this.#start(`dekuper.find("${NAME}").wait(check=False)`);
  }

  async result(): ReturnType<Client["result"]> {
    assert.equal((await this.#waiting?.ended) ?? 0, 0, this.#waiting?.stderr());
    return [(await this.#call("wait(check=False)")).end?.kind, this.starts()];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#waiting?.child.kill("SIGKILL");
    const { supervisor } = await this.#call("show()");
    if (supervisor !== null) process.kill(supervisor, "SIGKILL");
  }

  #call(method: string): Promise<RunJson> {
    return this.#value(`dekuper.find("${NAME}").${method}`);
  }

  #value<Value>(expression: string): Promise<Value> {
    return this.#start(expression).json();
  }

  #start(expression: string): Program {
    return this.user.python(`import dekuper, json; print(json.dumps(${expression}))`);
  }
}

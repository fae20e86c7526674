import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Network } from "@dekuper/protocol";
import { freePort } from "../../../devnet/market/src/ports.ts";
import { ensureGeth } from "../../../packages/provision/src/geth.ts";
import { foundLab, markPublished } from "../../src/founder/found.ts";
import { type Lab, labsFolder } from "../../src/founder/lab-folder.ts";
import { useAsOwnMarket } from "../../src/founder/own-market.ts";
import { type ServerOptions, startServer } from "../../src/founder/server.ts";

export interface TestLabOptions extends Pick<ServerOptions, "routes" | "log"> {
  readonly images?: Network["images"];
}

/** Returns the variables of an account whose state, keys and units are in `home`. It shares this machine's cache. */
export function envOf(home: string): NodeJS.ProcessEnv {
  return {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("DEKUPER_"))),
    XDG_STATE_HOME: join(home, "state"),
    XDG_CONFIG_HOME: join(home, "config"),
    DEKUPER_UNIT_DIR: join(home, "units"),
  };
}

/** A real lab on geth and loopback, which this process serves. It has no images and no app. */
export class TestLab implements AsyncDisposable {
  readonly lab: Lab;
  readonly home: string;
  /** The founder's variables, for commands. */
  readonly env: NodeJS.ProcessEnv;
  readonly #options: TestLabOptions;
  #server: AsyncDisposable | undefined;

  static async open(options: TestLabOptions = {}): Promise<TestLab> {
    const home = await mkdtemp(join(tmpdir(), "dekuper-lab-"));
    try {
      const request = { name: "lab", url: `https://127.0.0.1:${await freePort()}` };
      const steps = { geth: ensureGeth, images: async () => options.images ?? {} };
      const lab = await foundLab(join(labsFolder(envOf(home)), request.name), request, steps);
      const opened = new TestLab(lab, home, options);
      markPublished(lab.folder);
      useAsOwnMarket(opened.env, lab);
      await opened.start();
      return opened;
    } catch (error) {
      await rm(home, { recursive: true, force: true });
      throw error;
    }
  }

  private constructor(lab: Lab, home: string, options: TestLabOptions) {
    this.lab = lab;
    this.home = home;
    this.env = envOf(home);
    this.#options = options;
  }

  async start(): Promise<void> {
    this.#server ??= await startServer(this.lab, this.#options);
  }

  async stop(): Promise<void> {
    await this.#server?.[Symbol.asyncDispose]();
    this.#server = undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    await rm(this.home, { recursive: true, force: true });
  }
}

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { cp, mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { after, describe, it } from "node:test";
import { promisify } from "node:util";
import type { Consumer } from "../kit/consumer.ts";
import { TestMarket } from "../kit/market.ts";
import type { testByCommand } from "./by-command.ts";
import { checkResult, readExpected } from "./expected.ts";
import { enterOwnNetwork, openServers } from "./own-internet.ts";

const run = promisify(execFile);

/** Copies a case into a temporary folder. Scripts called `make-...` create files that are too large for the repository. */
async function copyOf(path: string): Promise<string> {
  const copy = await mkdtemp(join(tmpdir(), "dekuper-case-"));
  await cp(path, copy, { recursive: true, verbatimSymlinks: true });
  await run("chmod", ["-R", "u+w", copy]);
  for (const name of await readdir(copy))
    if (/^make-.*\.sh$/.test(name)) await run("sh", [name], { cwd: copy });
  return copy;
}

/** Runs a case, and then the one in its folder `next`, which can take the output as an input. */
async function runCase(
  path: string,
  consumer: Consumer,
  env: Readonly<Record<string, string>>,
): Promise<void> {
  const expected = await readExpected(join(path, "expected.yaml"));
  const copy = await copyOf(path);
  try {
    const started = consumer.startFile(join(copy, "task.yaml"), { ...env, ...expected.env });
    if (expected.error === undefined) checkResult(expected, await consumer.result(await started));
    else await assert.rejects(started, ({ message }) => message.includes(expected.error));
  } finally {
    await rm(copy, { recursive: true, force: true });
  }
  if (existsSync(join(path, "next", "task.yaml"))) await runCase(join(path, "next"), consumer, env);
}

/** Starts a market, and declares a test for each folder in `folders` that has a `task.yaml`. `more` declares other tests, and `pages` adds to the sites. */
export async function describeCases(
  folders: readonly string[],
  more?: typeof testByCommand,
  pages?: object,
): Promise<void> {
  const cases = folders
    .flatMap((folder) => readdirSync(folder).map((name) => join(folder, name)))
    .filter((path) => existsSync(join(path, "task.yaml")));
  await enterOwnNetwork();
  await using stack = new AsyncDisposableStack();
  const network = stack.use(await TestMarket.open({ providers: 1, images: ["busybox", "torch"] }));
  const servers = await openServers(network, stack, pages);
  const opened = stack.move();

  describe("a realistic job", { concurrency: 4, timeout: 1_200_000 }, () => {
    after(() => opened.disposeAsync());
    more?.(network, servers);
    for (const path of cases)
      it(basename(path), async () => {
        // A node prepares only a few orders of an account at a time.
        await using own = await network.consumer();
        await runCase(path, own, servers.env);
      });
  });
}

/** A state folder names the paths and ports of the machine that it was frozen on. */
import { hash } from "node:crypto";
import { globSync, readFileSync, realpathSync, renameSync, statSync, writeFileSync } from "node:fs";
import { Socket } from "node:net";
import { basename, dirname, join } from "node:path";
import { mock } from "node:test";
import type { Fixture } from "../fixture.ts";

function edit<Value>(path: string, change: (value: Value) => Partial<Value>): void {
  const value = JSON.parse(readFileSync(path, "utf8"));
  writeFileSync(path, JSON.stringify({ ...value, ...change(value) }));
}

/** Points the RPC, the copies of inputs and the approvals at the fixture's own chain and folders. */
export function relocate(fixture: Fixture, rpcUrl: string): void {
  edit(fixture.path("state", "network.json"), () => ({ rpcUrls: [rpcUrl] }));
  for (const path of globSync(fixture.path("state", "runs/*/inputs/*/list.json")))
    edit<{ files: { onDisk: string }[] }>(path, ({ files }) => ({
      files: files.map((file) => ({ ...file, onDisk: join(dirname(path), basename(file.onDisk)) })),
    }));
  const project = realpathSync(fixture.path("project"));
  const { ino, birthtimeNs } = statSync(project, { bigint: true });
  for (const path of globSync(fixture.path("state", "approvals/*.json"))) {
    edit(path, () => ({ project, folderId: `${ino}-${birthtimeNs}` }));
    renameSync(path, join(dirname(path), `${hash("sha256", project)}.json`));
  }
}

/** Refuses this process's connections to all ports but the chain's. Those of the providers may be another program's by now. */
export function connectOnlyTo(rpcUrl: string): Disposable {
  const { connect } = Socket.prototype;
  const mocked = mock.method(Socket.prototype, "connect", function (this: Socket, ...args: unknown[]) {
    const [{ port }] = args.flat() as [{ port?: number | string }];
    if (port === undefined || `${port}` === new URL(rpcUrl).port) return Reflect.apply(connect, this, args);
    return this.destroy(Object.assign(new Error("The provider is gone."), { code: "ECONNREFUSED" }));
  });
  return { [Symbol.dispose]: () => mocked.mock.restore() };
}

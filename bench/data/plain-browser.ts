/** Drives Chromium without Playwright, which records all network traffic and so multiplies the cost of a WebSocket. */
import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { createInterface } from "node:readline";
import { CHROMIUM_FLAGS } from "../../frontend/test/browser.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { CHROMIUM } from "../../test/lib/needs.ts";

export interface PlainBrowser extends AsyncDisposable {
  /** Emits the events of the DevTools protocol by their names. */
  readonly events: EventEmitter;
  /** Calls a method of the DevTools protocol, in the browser or in a page's session. */
  call<Result>(method: string, params?: object, sessionId?: string): Promise<Result>;
  /** Returns the CPU time of all its processes so far, in milliseconds. */
  cpuMs(): Promise<number>;
}

export async function startPlainBrowser(): Promise<PlainBrowser> {
  const flags = ["--headless", "--remote-debugging-port=0", `--user-data-dir=${scratchFolder()}`];
  const child = spawn(CHROMIUM, [...CHROMIUM_FLAGS, ...flags, "about:blank"], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  const exited = once(child, "exit");
  const address = await new Promise<string>((resolve, reject) => {
    createInterface(child.stderr).on("line", (line) => {
      if (line.startsWith("DevTools listening")) resolve(line.slice(line.indexOf("ws:")));
    });
    exited.then(([code]) => reject(new Error(`Chromium has exited with ${code}.`)), reject);
  });
  const socket = new WebSocket(address);
  await once(socket, "open");
  const events = new EventEmitter();
  socket.addEventListener("message", ({ data }) => {
    const message = JSON.parse(data);
    events.emit(message.method ?? `reply ${message.id}`, message.params ?? message);
  });
  let calls = 0;
  const call: PlainBrowser["call"] = async (method, params, sessionId) => {
    socket.send(JSON.stringify({ id: ++calls, method, params, sessionId }));
    const [{ result, error }] = await once(events, `reply ${calls}`);
    if (error !== undefined) throw new Error(`${method}: ${error.message}`);
    return result;
  };
  return {
    events,
    call,
    cpuMs: async () => {
      const { processInfo } = await call<{ processInfo: { cpuTime: number }[] }>("SystemInfo.getProcessInfo");
      return processInfo.reduce((sum, { cpuTime }) => sum + 1000 * cpuTime, 0);
    },
    [Symbol.asyncDispose]: async () => {
      child.kill("SIGKILL"); // it can outlive a SIGTERM during a download
      await exited;
    },
  };
}

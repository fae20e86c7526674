import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { Duplex } from "node:stream";
import { DekuperError, type Measured, sessionFrame, sessionStreams } from "@dekuper/protocol";
import type { Address } from "viem";
import type { SessionHandlers } from "../../oracle/src/peers/peer.ts";
import type { Market } from "../../packages/client/src/chain/market.ts";

const { stdin: STDIN, stdout: STDOUT, stderr: STDERR, end: END, got: GOT } = sessionStreams;
const HEAD_BYTES = 5;

/** Sessions with child processes and with ports of this machine, in place of an agent in a pod. They know no terminals. */
export const simulatedSessions: SessionHandlers = {
  shell: async ({ command: [program = "sh", ...args] }) => {
    const child = spawn(program, args);
    const session = new Frames((bytes) =>
      bytes.length === 0 ? child.stdin.end() : child.stdin.write(bytes),
    );
    session.send(GOT, Buffer.from("0"));
    child.stdin.on("error", () => undefined); // a command need not read
    child.stdout.on("data", (bytes: Buffer) => session.send(STDOUT, bytes));
    child.stderr.on("data", (bytes: Buffer) => session.send(STDERR, bytes));
    child.once("close", (code) => session.finish(code ?? 137));
    session.once("close", () => child.kill());
    return session;
  },
  dial: async ({ port }) => {
    const socket = connect({ host: "127.0.0.1", port, allowHalfOpen: true });
    await once(socket, "connect").catch(() => {
      throw new DekuperError("PORT_CLOSED", `Nothing listens on port ${port}.`);
    });
    const session = new Frames((bytes) => (bytes.length === 0 ? socket.end() : socket.write(bytes)));
    socket.on("data", (bytes: Buffer) => session.send(STDOUT, bytes));
    socket.once("end", () => session.send(STDOUT, Buffer.alloc(0)));
    socket.once("error", (error) => session.destroy(error)).once("close", () => session.finish(0));
    session.once("close", () => socket.destroy());
    return session;
  },
};

/** The link to another node. Like the daemon, it measures only for an account with a balance. */
export async function measuredFor(market: Market, consumer: Address | undefined): Promise<Measured> {
  if (consumer === undefined || (await market.account(consumer)).free === 0n)
    throw new DekuperError("INSUFFICIENT_FUNDS", `The node measures nothing: ${consumer} has no balance.`);
  return { bytesPerSecond: 12_500_000, roundTripMs: 50 };
}

/** The worker's end of a session. */
class Frames extends Duplex {
  private readonly onInput: (bytes: Buffer) => void;
  private heard = Buffer.alloc(0);

  constructor(onInput: (bytes: Buffer) => void) {
    super();
    this.onInput = onInput;
    this.on("error", () => undefined);
  }

  override _read(): void {
    // `send` pushes.
  }

  override _write(bytes: Buffer, _: BufferEncoding, done: () => void): void {
    this.heard = Buffer.concat([this.heard, bytes]);
    while (this.heard.length >= HEAD_BYTES) {
      const end = HEAD_BYTES + this.heard.readUInt32BE(1);
      if (this.heard.length < end) break;
      if (this.heard[0] === END) this.destroy();
      if (this.heard[0] === STDIN) this.onInput(this.heard.subarray(HEAD_BYTES, end));
      this.heard = this.heard.subarray(end);
    }
    done();
  }

  send(stream: number, bytes: Buffer): void {
    this.push(sessionFrame(stream, bytes));
  }

  finish(exitCode: number): void {
    this.send(END, Buffer.from(JSON.stringify({ exitCode })));
    this.push(null);
  }
}

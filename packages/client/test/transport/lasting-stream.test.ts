import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { describe, it } from "node:test";
import { DekuperError, sessionFrame, sessionStreams, WorkerSession } from "@dekuper/protocol";
import { ResumableStream } from "../../src/transport/lasting-stream.ts";

const HEAD = 5;

/** A worker that answers each byte of stdin with two, over connections that break after some bytes. */
class Worker {
  heard = 0;
  readonly input: number[] = [];
  answer = Buffer.alloc(0);
  opened = 0;
  /** Bytes after which the next connections break, both ways together. */
  readonly cuts: number[] = [];
  private wake: () => void = () => undefined;

  readonly open = async (isAgain: boolean) => {
    equal(isAgain, this.opened++ > 0);
    let left = this.cuts.shift() ?? Number.POSITIVE_INFINITY;
    let greeting = sessionFrame(sessionStreams.got, Buffer.from(`${this.heard}`));
    let sent = Number.NaN;
    let isBroken = false;
    const use = (bytes: number) => {
      left -= bytes;
      if (left >= 0 && !isBroken) return;
      isBroken = true;
      this.wake();
      throw new DekuperError("PEER_UNREACHABLE", "cut");
    };
    return {
      abort: () => {
        isBroken = true;
        this.wake();
      },
      write: async (frame: Uint8Array) => {
        use(frame.length);
        if (frame[0] === sessionStreams.got) {
          const got = Number(Buffer.from(frame.subarray(HEAD)));
          if (Number.isNaN(sent)) sent = got;
        } else if (frame[0] === sessionStreams.stdin) {
          this.heard += frame.length;
          for (const byte of frame.subarray(HEAD)) {
            this.input.push(byte);
            this.answer = Buffer.concat([
              this.answer,
              sessionFrame(sessionStreams.stdout, Uint8Array.of(byte, byte)),
            ]);
          }
        }
        this.wake();
      },
      read: async (most: number) => {
        if (greeting.length > 0) {
          const part = greeting.subarray(0, most);
          greeting = greeting.subarray(most);
          return part;
        }
        while (Number.isNaN(sent) || sent >= this.answer.length) {
          if (isBroken) return undefined;
          await new Promise<void>((resolve) => {
            this.wake = resolve;
          });
        }
        const part = this.answer.subarray(sent, sent + Math.min(most, 3));
        use(part.length);
        sent += part.length;
        return part;
      },
    };
  };
}

describe("a session whose connections break", () => {
  it("loses nothing and repeats nothing, wherever they break", async () => {
    for (let seed = 1; seed <= 40; seed++) {
      const worker = new Worker();
      worker.cuts.push(...[7, 3, 11, 5].map((step) => 12 + ((seed * step) % 60)));
      const cuts: boolean[] = [];
      const stream = new ResumableStream(worker.open, (isCut) => cuts.push(isCut));
      await stream.begin();
      const session = new WorkerSession(stream);
      const typed = Array.from({ length: 30 }, (_, index) => index);
      const reading = (async () => {
        const got: number[] = [];
        for await (const piece of session.pieces()) {
          if ("bytes" in piece) got.push(...piece.bytes);
          if (got.length === typed.length * 2) break;
        }
        return got;
      })();
      for (const byte of typed) await session.write(Uint8Array.of(byte));
      deepEqual(
        await reading,
        typed.flatMap((byte) => [byte, byte]),
        `seed ${seed}`,
      );
      deepEqual(worker.input, typed);
      ok(cuts.length > 0 && cuts.length % 2 === 0);
      session.close();
    }
  });

  it("says so if the worker stays away for two minutes", async (t) => {
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const worker = new Worker();
    worker.cuts.push(10);
    const open = async (isAgain: boolean) => {
      if (!isAgain) return worker.open(isAgain);
      t.mock.timers.tick(120_000);
      throw new DekuperError("CLUSTER_UNREACHABLE", "Worker 0 has no running pod.");
    };
    const stream = new ResumableStream(open, () => undefined);
    await stream.begin();
    const session = new WorkerSession(stream);
    await session.write(Uint8Array.of(1));
    await rejects(session.pieces().next(), { code: "PEER_UNREACHABLE", message: /for two minutes/ });
  });

  it("ends with what the node says if the command is gone", async () => {
    const worker = new Worker();
    worker.cuts.push(40);
    const open = (isAgain: boolean) => {
      if (isAgain) throw new DekuperError("WRONG_STATE", "The command has ended meanwhile.");
      return worker.open(isAgain);
    };
    const stream = new ResumableStream(
      async (isAgain) => open(isAgain),
      () => undefined,
    );
    await stream.begin();
    const session = new WorkerSession(stream);
    const reading = (async () => {
      for await (const _ of session.pieces());
    })();
    for (let key = 0; key < 9; key++) await session.write(Uint8Array.of(key));
    await rejects(reading, { code: "WRONG_STATE" });
  });
});

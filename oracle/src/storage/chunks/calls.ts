import { DekuperError } from "@dekuper/protocol/thread";

type ErrorCode = DekuperError["code"];

/** Functions that a thread or a process offers to another one. Arguments and results are copied. */
export type RemoteMethods = {
  // biome-ignore lint/suspicious/noExplicitAny: each piece of work has a request of its own
  readonly [Name in string]: (request: any, signal: AbortSignal) => Promise<unknown>;
};

/** A `Worker`, its `parentPort`, or the pipes of a process. */
export interface RemoteCallPort {
  on(event: "message", listener: (message: RemoteCallMessage) => void): unknown;
  postMessage(message: RemoteCallMessage): void;
}

type RemoteCallMessage =
  | { readonly kind: "ask"; readonly id: number; readonly name: string; readonly request: unknown }
  | { readonly kind: "stop"; readonly id: number }
  | { readonly kind: "answer"; readonly id: number; readonly answer: unknown }
  | { readonly kind: "failure"; readonly id: number; readonly code?: ErrorCode; readonly message: string };

interface PendingCall {
  readonly resolve: (answer: unknown) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Sets up two-way remote calls over a message port. It serves the functions in `own`, and returns a proxy for the other
 * side's functions. A `DekuperError` keeps its code across the port. Once `gone` fires, all calls reject with its reason.
 */
export function connectRemoteCalls<Other extends RemoteMethods>(
  port: RemoteCallPort,
  own: RemoteMethods,
  gone?: AbortSignal,
): Other {
  const asked = new Map<number, PendingCall>();
  const doing = new Map<number, AbortController>();
  const send = (message: RemoteCallMessage) => port.postMessage(message);

  const work = async (id: number, name: string, request: unknown): Promise<void> => {
    const stop = new AbortController();
    doing.set(id, stop);
    try {
      send({ kind: "answer", id, answer: await own[name]?.(request, stop.signal) });
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      send({ kind: "failure", id, message, ...(error instanceof DekuperError && { code: error.code }) });
    } finally {
      doing.delete(id);
    }
  };
  port.on("message", (message) => {
    const { kind, id } = message;
    if (kind === "ask") void work(id, message.name, message.request);
    else if (kind === "stop") doing.get(id)?.abort(new DekuperError("TIMED_OUT", "The work was given up."));
    else if (kind === "answer") asked.get(id)?.resolve(message.answer);
    else asked.get(id)?.reject(deserializeError(message));
  });

  gone?.addEventListener("abort", () => {
    for (const { reject } of asked.values()) reject(gone.reason);
  });

  let last = 0;
  const ask = async (name: string, request: unknown, signal?: AbortSignal): Promise<unknown> => {
    signal?.throwIfAborted();
    gone?.throwIfAborted();
    const id = ++last;
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const stop = () => {
      send({ kind: "stop", id });
      reject(signal?.reason);
    };
    asked.set(id, { resolve, reject });
    signal?.addEventListener("abort", stop, { once: true });
    send({ kind: "ask", id, name, request });
    try {
      return await promise;
    } finally {
      asked.delete(id);
      signal?.removeEventListener("abort", stop);
    }
  };
  return new Proxy({} as Other, {
    get: (_, name) => (request: unknown, signal?: AbortSignal) => ask(String(name), request, signal),
  });
}

function deserializeError({ code, message }: { readonly code?: ErrorCode; readonly message: string }): Error {
  return code === undefined ? new Error(message) : new DekuperError(code, message);
}

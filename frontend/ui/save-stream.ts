import { saveAs } from "./save-as.ts";

/** Smaller downloads pass through memory, in bytes. */
const IN_MEMORY = 32 * 2 ** 20;
/** A browser ends a service worker that gets no message for some time. */
const WAKE_MS = 10_000;

/** Saves a stream as a file, while it arrives. `size` is a guess, in bytes. Without service workers, it must fit into a Blob. */
export async function saveStream(
  path: string,
  stream: ReadableStream<Uint8Array>,
  size: number,
): Promise<void> {
  const worker = size > IN_MEMORY ? await downloadWorker().catch(() => undefined) : undefined;
  if (worker === undefined) return saveAs(path, await new Response(stream).blob());
  const reader = stream.getReader();
  const { port1: port, port2 } = new MessageChannel();
  const frame = Object.assign(document.createElement("iframe"), {
    hidden: true,
    src: `/download/${crypto.randomUUID()}`,
  });
  const ended = Promise.withResolvers<void>();
  const pass = async (): Promise<void> => {
    const read = await reader.read();
    port.postMessage(read);
    if (read.done) ended.resolve();
  };
  port.onmessage = ({ data }) => {
    if (data === "ready") document.body.append(frame);
    else if (data === "cancel") ended.reject(new DOMException("The download was cancelled.", "AbortError"));
    else pass().catch(ended.reject);
  };
  const waking = setInterval(() => worker.postMessage(null), WAKE_MS);
  const hold = (event: Event): void => event.preventDefault();
  const fail = (): void => port.postMessage({ failed: true });
  addEventListener("beforeunload", hold);
  addEventListener("pagehide", fail);
  worker.postMessage({ url: frame.src, name: path.replaceAll("/", "_") }, [port2]);
  try {
    await ended.promise;
  } catch (error) {
    fail();
    throw error;
  } finally {
    clearInterval(waking);
    removeEventListener("beforeunload", hold);
    removeEventListener("pagehide", fail);
    setTimeout(() => frame.remove(), WAKE_MS);
  }
}

async function downloadWorker(): Promise<ServiceWorker | undefined> {
  const { active, waiting, installing } = await navigator.serviceWorker.register("/download/worker.js");
  const worker = active ?? waiting ?? installing;
  while (worker !== null && worker.state !== "activated" && worker.state !== "redundant")
    await new Promise((changed) => worker.addEventListener("statechange", changed, { once: true }));
  return worker?.state === "activated" ? worker : undefined;
}

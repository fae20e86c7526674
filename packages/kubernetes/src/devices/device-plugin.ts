import { once } from "node:events";
import { existsSync, rmSync } from "node:fs";
import { createServer, type Http2Server, type ServerHttp2Stream } from "node:http2";
import { join } from "node:path";
import { answer, call, field, valuesOf } from "./grpc.ts";

/** Devices of one kind on a machine. */
export interface Devices {
  /** Such as `nvidia.com/gpu`. */
  readonly resource: string;
  readonly ids: readonly string[];
  /** Returns the variables of a container with some of them, and its files as paths on the machine by those in the container. */
  grant(ids: readonly string[]): {
    readonly env?: Record<string, string>;
    readonly files?: Record<string, string>;
  };
}

const REGISTER_MS = 10_000;

/** Offers devices to a kubelet (https://kubernetes.io/docs/concepts/extend-kubernetes/compute-storage-net/device-plugins/). */
export class DevicePlugin {
  readonly devices: Devices;
  readonly #folder: string;
  #server: Http2Server | undefined;
  #watch: ServerHttp2Stream | undefined;

  /** `folder` has the kubelet's socket. */
  constructor(folder: string, devices: Devices) {
    this.#folder = folder;
    this.devices = devices;
  }

  /** Registers with the kubelet, unless that follows the devices already. A kubelet that starts deletes all sockets. */
  async register(): Promise<void> {
    const name = `${this.devices.resource.replace(/\W/g, "-")}.sock`;
    const [socket, kubelet] = [join(this.#folder, name), join(this.#folder, "kubelet.sock")];
    if (this.#watch?.closed === false && existsSync(socket)) return;
    if (!existsSync(kubelet)) throw new Error("the kubelet has no socket for device plugins");
    if (!existsSync(socket) || this.#server === undefined) {
      this.#server?.close();
      rmSync(socket, { force: true });
      this.#server = createServer().on("stream", (stream, headers) =>
        this.#serve(stream as ServerHttp2Stream, headers[":path"]),
      );
      await once(this.#server.listen(socket), "listening");
    }
    const request = [field(1, "v1beta1"), field(2, name), field(3, this.devices.resource)];
    await call(kubelet, "/v1beta1.Registration/Register", request, REGISTER_MS);
  }

  /** Whether the kubelet follows the devices. */
  get isKnown(): boolean {
    return this.#watch?.closed === false;
  }

  #serve(stream: ServerHttp2Stream, method = ""): void {
    if (method.endsWith("/ListAndWatch")) {
      this.#watch = stream;
      answer(stream, () => this.devices.ids.map((id) => field(1, field(1, id), field(2, "Healthy"))), true);
    } else if (method.endsWith("/Allocate")) {
      answer(stream, (request) => valuesOf(request, 1).map((container) => this.#allocate(container)));
    } else answer(stream, () => []);
  }

  #allocate(container: Buffer): Buffer {
    const { env = {}, files = {} } = this.devices.grant(valuesOf(container, 1).map(String));
    const pairs = (number: number, entries: Record<string, string>) =>
      Object.entries(entries).map(([first, second]) => field(number, field(1, first), field(2, second)));
    return field(1, ...pairs(1, env), ...pairs(2, files));
  }
}

/**
 * Shares the connections of the founder's port, as a daemon does with its peers' port. A full pool makes room by closing an idle
 * connection of the address that has the most, so a few addresses cannot lock anybody out. Members and workstations have a pool of
 * their own, which strangers cannot fill however many they are.
 *
 * A connection carries no identity. An address counts as a member's once it has shown a valid invitation, or sent a transaction that
 * the chain has taken, which needs gas from the founder.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { isIPv6, type Server, type Socket } from "node:net";
import { type PoolSlot, SlotPool } from "../../../oracle/src/peers/limits/places.ts";

const LIMITS = { strangers: 2_048, members: 2_048, ofOneAddress: 512 };
const MAX_KNOWN_ADDRESSES = 4_096;

interface Connection {
  readonly socket: Socket;
  slot?: PoolSlot;
}

/** One machine can have a whole IPv6 subnet. */
export function sourceOf(address = ""): string {
  const plain = address.replace(/^::ffff:(?=\d+\.)|%.*/g, "");
  if (!isIPv6(plain)) return plain;
  const [head = [], tail = []] = plain.split("::").map((part) => part.split(":").filter(Boolean));
  return `${[...head, ...Array(8 - head.length - tail.length).fill("0"), ...tail].slice(0, 4).join(":")}::/64`;
}

/** A TLS socket has the same key as the TCP socket below it. */
const keyOf = ({ remoteAddress, remotePort, localPort }: Socket): string =>
  `${remoteAddress} ${remotePort} ${localPort}`;

export class PortSlots {
  readonly #pools: Readonly<Record<"strangers" | "members", SlotPool>>;
  /** The members' addresses, the most recently seen last. */
  readonly #known = new Set<string>();
  readonly #open = new Map<string, Connection>();

  constructor(limits = LIMITS) {
    const poolOf = (most: number): SlotPool => new SlotPool({ most, mostOfOne: limits.ofOneAddress });
    this.#pools = { strangers: poolOf(limits.strangers), members: poolOf(limits.members) };
  }

  /** Limits a server's connections. */
  guard(server: Server): void {
    server.on("connection", (socket: Socket) => this.#admit(socket));
    server.prependListener("request", (request: IncomingMessage, response: ServerResponse) => {
      this.#open.get(keyOf(request.socket))?.slot?.touch();
      const { remoteAddress } = request.socket;
      if (request.url === "/join")
        response.once("finish", () => response.statusCode === 200 && this.recognize(remoteAddress));
    });
  }

  /** Moves an address and its open connections to the members' pool. */
  recognize(address: string | undefined): void {
    if (address === undefined) return;
    const source = sourceOf(address);
    const isNew = !this.#known.delete(source);
    this.#known.add(source);
    const [oldest = ""] = this.#known;
    if (this.#known.size > MAX_KNOWN_ADDRESSES) this.#known.delete(oldest);
    if (isNew)
      for (const connection of [...this.#open.values()])
        if (sourceOf(connection.socket.remoteAddress) === source) this.#seat(connection);
  }

  closeAll(): void {
    for (const { socket } of this.#open.values()) socket.destroy();
  }

  #admit(socket: Socket): void {
    if (socket.remoteAddress === undefined) return void socket.destroy(); // The client has hung up.
    const [key, connection] = [keyOf(socket), { socket } as Connection];
    this.#open.set(key, connection);
    socket.once("close", () => {
      connection.slot?.leave();
      if (this.#open.get(key) === connection) this.#open.delete(key);
    });
    this.#seat(connection);
  }

  #seat(connection: Connection): void {
    const source = sourceOf(connection.socket.remoteAddress);
    connection.slot?.leave();
    const pool = this.#pools[this.#known.has(source) ? "members" : "strangers"];
    connection.slot = pool.take(source, () => connection.socket.destroy());
  }
}

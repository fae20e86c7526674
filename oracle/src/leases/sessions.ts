import type { Duplex } from "node:stream";
import {
  type AnswerOf,
  DekuperError,
  type ErrorCode,
  type JobRef,
  type LeaseRef,
  type RequestOf,
  type WorkerStats,
} from "@dekuper/protocol";
import type { ClusterDriver } from "../cluster/driver.ts";
import type { ChunkServer } from "../peers/chunk-service.ts";
import type { Caller, RequestHandlers, SessionHandlers } from "../peers/peer.ts";
import { phaseOf } from "./run-status.ts";
import type { RunService } from "./runs.ts";

type SessionDriver = Pick<ClusterDriver, "join" | "stats" | "stacks" | "admitSsh">;

/** Gives consumers shell, port and SSH access to their running workers, and reports the workers' resource usage. */
export class WorkerSessions implements SessionHandlers, Pick<RequestHandlers, "stats" | "stacks" | "ssh"> {
  private readonly driver: SessionDriver;
  private readonly runs: Pick<RunService, "find">;
  private readonly chunkServer: Pick<ChunkServer, "route">;
  private readonly onCommand: ((lease: LeaseRef) => void) | undefined;

  /** `onCommand` is called when a consumer starts a shell or ssh session. */
  constructor(
    driver: SessionDriver,
    runs: Pick<RunService, "find">,
    chunkServer: Pick<ChunkServer, "route">,
    onCommand?: (lease: LeaseRef) => void,
  ) {
    this.onCommand = onCommand;
    this.chunkServer = chunkServer;
    this.driver = driver;
    this.runs = runs;
  }

  async shell({ taskId, index, job, rank, ...target }: RequestOf<"shell">, caller: Caller): Promise<Duplex> {
    // Let a shell reconnect during a restart, so that the cluster can tell it what happened to its command.
    const key = this.running(
      { taskId, index, job },
      rank,
      caller,
      target.isAgain ? undefined : "WRONG_STATE",
    );
    if (!target.isAgain) this.onCommand?.(key);
    return this.driver.join(key, rank, target, caller.signal);
  }

  async dial({ rank, port, ...lease }: RequestOf<"dial">, caller: Caller): Promise<Duplex> {
    const key = this.running(lease, rank, caller, "PORT_CLOSED");
    return this.driver.join(key, rank, { port }, caller.signal);
  }

  async ssh({ rank, ...lease }: RequestOf<"ssh">, caller: Caller): Promise<AnswerOf<"ssh">> {
    const key = this.running(lease, rank, caller, "WRONG_STATE");
    this.onCommand?.(key);
    const route = await this.driver.admitSsh?.(key, rank, caller.signal);
    if (route === undefined)
      throw new DekuperError("PORT_CLOSED", "The node has no direct way to this worker.");
    const { address, ...keys } = route;
    return { ...keys, ...(await this.chunkServer.route(this.runs.find(lease, caller).consumer, address)) };
  }

  async stats({ rank, ...lease }: RequestOf<"stats">, caller: Caller): Promise<WorkerStats> {
    return this.driver.stats(this.running(lease, rank, caller, "WRONG_STATE"), rank, caller.signal);
  }

  async stacks({ rank, ...lease }: RequestOf<"stacks">, caller: Caller): Promise<AnswerOf<"stacks">> {
    const key = this.running(lease, rank, caller, "WRONG_STATE");
    return (await this.driver.stacks?.(key, rank, caller.signal)) ?? { stacks: [] };
  }

  /**
   * Checks that the worker is running. Throws `WRONG_STATE` if the run has ended, or the code `notYet` (if given) if it
   * has not started.
   */
  private running(lease: JobRef, rank: number, caller: Caller, notYet: ErrorCode | undefined): LeaseRef {
    const record = this.runs.find(lease, caller);
    const phase =
      record.keepsUntil === undefined || record.heldAt !== undefined ? phaseOf(record) : "running";
    const { workers } = record.envelope;
    if (phase === "over" || phase === "ending") throw new DekuperError("WRONG_STATE", "The run has ended.");
    if (phase !== "running" && notYet !== undefined)
      throw new DekuperError(notYet, "The run's command has not started yet.");
    if (rank < workers) return { taskId: lease.taskId, index: lease.index };
    throw new DekuperError("NOT_FOUND", `The run has no worker ${rank}: its last is ${workers - 1}.`);
  }
}

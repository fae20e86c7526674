import type { Duplex } from "node:stream";
import { DekuperError } from "@dekuper/protocol";
import type { PodJson } from "../api/kubernetes-api.ts";
import type { SessionTarget } from "../driver.ts";
import type { AgentStateLookup } from "../workers/observe.ts";
import type { AgentConnection } from "./agent-link.ts";
import { AgentRefusal } from "./agent-request.ts";

const PORT_CLOSED_STATUS = 404;

/** Opens a session with one agent. If the agent refuses, the consumer gets its reason. */
export async function openSession(
  link: Pick<AgentConnection, "join">,
  target: SessionTarget,
  signal: AbortSignal,
): Promise<Duplex> {
  try {
    return await link.join(sessionRequestPath(target), signal);
  } catch (error) {
    if (!(error instanceof AgentRefusal)) throw error;
    const sentence = `${error.message[0]?.toUpperCase()}${error.message.slice(1)}.`;
    throw new DekuperError(error.status === PORT_CLOSED_STATUS ? "PORT_CLOSED" : "WRONG_STATE", sentence, {
      cause: error,
    });
  }
}

/**
 * Returns the error for a shell that reconnects after its worker's pod was replaced, which shows as a missing pod or a pod
 * that has never run a command. Once the new pod has started a command, its agent reports this error instead.
 */
export function podReplacedError(
  pod: PodJson | undefined,
  stateOf: AgentStateLookup,
): DekuperError | undefined {
  if (pod !== undefined && stateOf(pod.metadata?.uid ?? "")?.attempt !== 0) return undefined;
  return new DekuperError("WRONG_STATE", "The command has ended meanwhile: its pod was replaced.");
}

function sessionRequestPath(target: SessionTarget): string {
  if ("port" in target) return `/dial?port=${target.port}`;
  const { command, terminal, session, isAgain, attach } = target;
  const query = new URLSearchParams(command.map((word): [string, string] => ["argv", word]));
  query.set("session", session);
  if (isAgain) query.set("again", "true");
  if (attach !== undefined) query.set("attach", attach);
  if (terminal !== undefined) {
    const { type, ...size } = terminal;
    query.set("terminal", JSON.stringify(size));
    query.set("term", type);
  }
  return `/exec?${query}`;
}

/** The agent refused a request. `status` is the HTTP status. */
export class AgentRefusal extends Error {
  override readonly name = "AgentRefusal";
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export interface AgentRequest {
  readonly method: "GET" | "PUT" | "POST";
  /** The URL path, including the query string. */
  readonly path: string;
  /** The body: bytes are sent unchanged, anything else as JSON. */
  readonly body?: unknown;
}

/** Sends a request to an agent, and returns the JSON of its response. */
export interface AgentCaller {
  ask(request: AgentRequest, signal: AbortSignal): Promise<unknown>;
}

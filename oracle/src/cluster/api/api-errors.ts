import { DekuperError, tryParseJson } from "@dekuper/protocol";

/** The fields of Kubernetes' `Status` that are used here. */
export interface ApiStatus {
  readonly status?: string;
  readonly message?: string;
  readonly reason?: string;
  readonly code?: number;
}

/** The API server reported an error. Used only inside `cluster/`; `asDekuperError` converts it. */
export class ApiError extends Error {
  override readonly name = "ApiError";
  readonly status: number;
  readonly reason: string;

  constructor(status: number, reason: string, message: string) {
    super(message);
    this.status = status;
    this.reason = reason;
  }
}

/** Tells whether the object does not exist. */
export function isNotFound(error: unknown): boolean {
  return error instanceof ApiError && error.status === 404;
}

/** Tells whether another program created or changed the object first. */
export function isConflict(error: unknown): boolean {
  return error instanceof ApiError && error.status === 409;
}

/** A `catch` handler that ignores the error if the object is gone, or was replaced by another of the same name. */
export function ignoreIfGone(error: unknown): undefined {
  if (!isNotFound(error) && !isConflict(error)) throw error;
}

/** Builds an error from a response body, which is either a Kubernetes `Status` or plain text from a proxy. */
export function apiError(status: number, body: string): ApiError {
  const parsed = tryParseJson<ApiStatus>(body) ?? {};
  return new ApiError(status, parsed.reason ?? "", parsed.message ?? body.slice(0, 500));
}

/** HTTP status codes after which the same call may succeed later: expired token, time-out, expired list, too many requests. */
const TRANSIENT_HTTP_STATUSES: ReadonlySet<number> = new Set([401, 408, 410, 429]);

/** Tells whether a call failed because the API server does not accept the daemon's token. */
export function isUnauthorized(error: unknown): boolean {
  const cause = error instanceof DekuperError ? error.cause : error;
  return cause instanceof ApiError && cause.status === 401;
}

/**
 * Classifies the failure of a call. Temporary errors of the API server (also 5xx) and of the connection
 * become `CLUSTER_UNREACHABLE`: the caller knows nothing about the cluster's state. Definite refusals become
 * `CLUSTER_REFUSED`.
 */
export function asDekuperError(error: unknown, doing: string): DekuperError {
  if (error instanceof DekuperError) return error;
  if (error instanceof ApiError && error.status < 500 && !TRANSIENT_HTTP_STATUSES.has(error.status)) {
    return new DekuperError("CLUSTER_REFUSED", `The cluster refused to ${doing}: ${error.message}`, {
      details: { status: error.status, reason: error.reason },
      cause: error,
    });
  }
  const why = error instanceof Error ? error.message : String(error);
  return new DekuperError("CLUSTER_UNREACHABLE", `The Kubernetes API could not ${doing}: ${why}`, {
    cause: error,
    ...(isUnauthorized(error) && {
      hint: "The token has expired or was revoked. Put a new one into the kubeconfig.",
    }),
  });
}

/** The REST semantics of Kubernetes, as far as the daemon relies on them. */
import type { V1DeleteOptions } from "@kubernetes/client-node";
import type { Isolation } from "../settings.ts";
import { type ApiObject, type ObjectStore, type Pod, RESOURCES } from "./objects.ts";

/** A refusal, which the server sends as a `Status`. */
export class StatusError extends Error {
  readonly code: number;
  readonly reason: string;

  constructor(code: number, reason: string, message: string) {
    super(message);
    this.code = code;
    this.reason = reason;
  }
}

export interface Route {
  readonly resource: string;
  readonly namespace: string | undefined;
  readonly name: string | undefined;
  readonly subresource: string | undefined;
  readonly query: URLSearchParams;
}

export interface ApiRequest extends Route {
  readonly method: string | undefined;
  readonly contentType: string | undefined;
  readonly body: object;
}

const PATH = /^\/(?:api\/v1|apis\/[^/]+\/[^/]+)(?:\/namespaces\/([^/]+))?\/([^/]+)(?:\/([^/]+))?(?:\/(.+))?$/;

const unsupported = (what: string): StatusError =>
  new StatusError(400, "BadRequest", `a light cluster does not support ${what}`);
const notFound = (resource: string, name: string): StatusError =>
  new StatusError(404, "NotFound", `${resource} "${name}" not found`);

export function routeOf({ pathname, searchParams: query }: URL): Route {
  const [, namespace, resource = "", name, subresource] = PATH.exec(pathname) ?? [];
  if (!RESOURCES.includes(resource)) throw notFound("path", pathname);
  return { resource, namespace, name, subresource, query };
}

/** Returns a test for the route's namespace, label selector and field selector. */
export function selectorOf({ namespace, query }: Route): (object: ApiObject) => boolean {
  const parse = (parameter: string, read: (object: ApiObject, key: string) => unknown) =>
    (query.get(parameter)?.split(",").filter(Boolean) ?? []).map((term) => {
      const [, key, operator, value] = /^([\w./-]+)(?:(!?=)([\w.-]*))?$/.exec(term) ?? [];
      if (key === undefined) throw unsupported(`the selector ${term}`);
      return (object: ApiObject) =>
        operator ? (read(object, key) === value) === (operator === "=") : read(object, key) !== undefined;
    });
  const terms = [
    ...parse("labelSelector", ({ metadata }, key) => metadata.labels?.[key]),
    ...parse("fieldSelector", (object, key) =>
      key.split(".").reduce((at, field) => Object(at)[field], object),
    ),
  ];
  return (object) =>
    (namespace === undefined || object.metadata.namespace === namespace) &&
    terms.every((holds) => holds(object));
}

/** Carries out a request, and returns the response's body. Throws `StatusError`. */
export function handle(store: ObjectStore, request: ApiRequest, isolation: Isolation): object {
  const { method, resource, namespace, name, subresource, body, contentType } = request;
  const { gracePeriodSeconds, preconditions } = body as V1DeleteOptions;
  const graceText = request.query.get("gracePeriodSeconds");
  const grace = graceText === null ? gracePeriodSeconds : Number(graceText);
  if (subresource !== undefined) throw unsupported(`${resource}/${subresource}`);
  if (method === "POST") return create(store, request, isolation);
  if (name === undefined) {
    const items = store.list(resource).filter(selectorOf(request));
    if (method === "DELETE") for (const item of items) store.delete(resource, item, grace);
    return { items, metadata: { resourceVersion: String(store.version) } };
  }
  const existing = store.get(resource, namespace, name);
  if (existing === undefined) {
    if (contentType === "application/apply-patch+yaml") return create(store, request, isolation);
    throw notFound(resource, name);
  }
  const expected = preconditions ?? (body as Partial<ApiObject>).metadata ?? {};
  for (const key of ["uid", "resourceVersion"] as const)
    if (expected[key] !== undefined && expected[key] !== existing.metadata[key])
      throw new StatusError(409, "Conflict", `${resource} "${name}" has another ${key}`);
  if (method === "DELETE") store.delete(resource, existing, grace);
  if (method === "PUT") return store.save(resource, Object.assign(existing, body));
  if (method !== "PATCH") return existing;
  if (Array.isArray(body)) throw unsupported("JSON patches");
  return store.save(resource, mergePatch(existing, body));
}

function create(
  store: ObjectStore,
  { resource, namespace, query, body }: ApiRequest,
  isolation: Isolation,
): object {
  const object = body as ApiObject;
  if (!object.metadata?.name) throw unsupported("objects without a name");
  if (namespace !== undefined) {
    const parent = store.get("namespaces", undefined, namespace);
    if (parent === undefined) throw notFound("namespaces", namespace);
    if (parent.metadata.deletionTimestamp)
      throw new StatusError(403, "Forbidden", `namespace ${namespace} is being terminated`);
    object.metadata.namespace = namespace;
  }
  if (store.get(resource, namespace, object.metadata.name))
    throw new StatusError(409, "AlreadyExists", `${resource} "${object.metadata.name}" already exists`);
  // As Kubernetes does without user namespaces. The daemon then offers none.
  if (resource === "pods" && isolation === "processes") delete (object as Partial<Pod>).spec?.hostUsers;
  if (query.has("dryRun")) return object;
  // A daemon sells to a real market only after its self-test, which needs such pods.
  if (resource === "pods")
    throw new StatusError(403, "Forbidden", "a light cluster runs only the Jobs of a local market");
  return store.save(resource, object);
}

/** Applies a JSON merge patch (RFC 7396) in place. */
function mergePatch<T extends object>(target: T, patch: object): T {
  const fields = target as Record<string, object>;
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) delete fields[key];
    else if (typeof value !== "object" || Array.isArray(value)) fields[key] = value;
    else fields[key] = mergePatch((Object.hasOwn(fields, key) && fields[key]) || {}, value);
  }
  return target;
}

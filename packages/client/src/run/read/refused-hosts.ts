import type { Incident } from "../../model/incidents.ts";

export type RefusedHost = Pick<Extract<Incident, { kind: "host-refused" }>, "host" | "port" | "reason">;

/** Returns the hosts that a failed command was not allowed to reach, the latest last. */
export function refusedHostsOf(incidents: readonly Incident[], log: string): RefusedHost[] {
  const reported = incidents.filter((one) => one.kind === "host-refused");
  return reported.length > 0 ? reported : refusedHostsInLog(log);
}

const RELEASED_NOTE =
  /^.{0,40}dekuper: network: (\w[\w.-]*) (is not in the task's network|leads to|has no address)(.*)/gm;
const URL_PATTERN = /\b(https?):\/\/([\w.-]+)(?::(\d+))?/g;

/**
 * Reads the sentences of agents up to 0.5.0, which report no such incidents. Newer agents write the same ones for released
 * clients, so this also serves until a result is downloaded.
 */
function refusedHostsInLog(log: string): RefusedHost[] {
  const urls = [...log.matchAll(URL_PATTERN)];
  return [...log.matchAll(RELEASED_NOTE)].map(([, host = "", verb = "", rest = ""]) => {
    // The note has no port, but the program's own error has the URL.
    const [, scheme, , port = scheme === "http" ? 80 : 443] = urls.findLast((url) => url[2] === host) ?? [];
    const isPrivate = verb === "leads to" && rest.includes("`internet.privateHosts`");
    const reason = verb.startsWith("is not") ? "unlisted" : isPrivate ? "private" : "unreachable";
    return { host, port: Number(port), reason };
  });
}

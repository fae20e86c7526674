import { formatBytes, formatSeconds, type RunStatus, type SiteLink } from "@dekuper/protocol";

/** The connection between two providers of a run, combined from the reports of both ends. */
export interface ProviderConnection {
  /** The indexes of the two providers in the run, lower first. */
  readonly ends: readonly [number, number];
  readonly isUp: boolean;
  /** Throughput and latency, such as `11 MiB/s, 52 ms round trip`, or the reason why the connection is down. */
  readonly text: string;
  /** When data was last exchanged, such as `Last exchange 40s ago`, or how long the connection has been down. */
  readonly last?: string | undefined;
}

/** Merges the nodes' reports into one connection per pair of providers. `now` is in Unix seconds. */
export function providerConnectionsOf(
  statuses: readonly (RunStatus | undefined)[],
  now: number,
): readonly ProviderConnection[] {
  const links: ProviderConnection[] = [];
  for (const low of statuses.keys())
    for (let high = low + 1; high < statuses.length; high++) {
      const views = [connectionReportOf(statuses[low], high), connectionReportOf(statuses[high], low)].filter(
        (view) => view !== undefined,
      );
      if (views.length > 0) links.push({ ends: [low, high], ...describeConnection(views, now) });
    }
  return links;
}

const connectionReportOf = (status: RunStatus | undefined, site: number) =>
  status?.links?.find((link) => link.site === site);

function describeConnection(views: readonly SiteLink[], now: number): Omit<ProviderConnection, "ends"> {
  const down = views.find(({ isUp }) => !isUp);
  if (down !== undefined) {
    const since = formatSeconds(Math.max(1, now - down.since));
    return { isUp: false, text: down.problem ?? "Not connected", last: `For ${since}` };
  }
  const rate = Math.max(...views.map(({ bytesPerSecond }) => bytesPerSecond));
  const roundTrip = views.find(({ roundTripMs }) => roundTripMs !== undefined)?.roundTripMs;
  const movedAt = Math.max(...views.map((view) => view.movedAt ?? 0));
  const words = [
    ...(rate > 0 ? [`${formatBytes(rate)}/s`] : []),
    ...(roundTrip === undefined ? [] : [`${Math.round(roundTrip)} ms round trip`]),
  ];
  return {
    isUp: true,
    text: words.join(", ") || "Connected",
    ...(movedAt > 0 && { last: `Last exchange ${formatSeconds(Math.max(1, now - movedAt))} ago` }),
  };
}

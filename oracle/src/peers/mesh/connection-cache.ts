import type { SiteLink } from "@dekuper/protocol";
import { sanitizeText } from "../../base/log.ts";
import type { RelayConnection } from "./relay-messages.ts";

/** A longer pause in traffic starts a new transfer and resets the peak rate. An active relay reports once a second. */
const TRANSFER_GAP_MS = 3_000;

interface ConnectionStats {
  readonly link: RelayConnection;
  /** Total bytes, accumulated across restarts of the relay. */
  readonly sent: number;
  readonly received: number;
  readonly bytesPerSecond: number;
  /** When data was last sent or received, in Unix milliseconds. */
  readonly movedAt?: number | undefined;
}

/** Tracks each lease's connections to other providers. The byte counts survive restarts of the mesh relay. */
export class ConnectionCache {
  private readonly leases = new Map<string, Map<number, ConnectionStats>>();
  private readonly now: () => number;
  private readonly onBytes: (moved: { readonly sent: number; readonly received: number }) => void;

  /** `now` returns Unix milliseconds. `onBytes` receives the bytes transferred since its previous call. */
  constructor(now: () => number, onBytes: (moved: { sent: number; received: number }) => void) {
    this.now = now;
    this.onBytes = onBytes;
  }

  /** Records a report from the relay, in which unlisted connections count as down. Returns true if any went up or down. */
  note(lease: string, links: readonly RelayConnection[]): boolean {
    const before = this.upOf(lease);
    this.take(lease, links);
    return this.upOf(lease) !== before;
  }

  private take(lease: string, links: readonly RelayConnection[]): void {
    const entries = this.leases.get(lease) ?? new Map<number, ConnectionStats>();
    this.leases.set(lease, entries);
    const at = this.now();
    for (const [site, entry] of entries)
      if (!links.some((link) => link.site === site)) {
        const since = entry.link.up ? at : entry.link.since;
        entries.set(site, { ...entry, link: { site, up: false, since, sent: 0, received: 0 } });
      }
    for (const link of links) {
      const before = entries.get(link.site);
      const sent = counterIncrease(before?.link.sent, link.sent);
      const received = counterIncrease(before?.link.received, link.received);
      const isNew = sent + received > 0 && at - (before?.movedAt ?? 0) > TRANSFER_GAP_MS;
      entries.set(link.site, {
        link,
        sent: (before?.sent ?? 0) + sent,
        received: (before?.received ?? 0) + received,
        bytesPerSecond: Math.max(isNew ? 0 : (before?.bytesPerSecond ?? 0), sent + received),
        movedAt: sent + received > 0 ? at : before?.movedAt,
      });
      this.onBytes({ sent, received });
    }
  }

  of(lease: string): readonly SiteLink[] {
    return [...(this.leases.get(lease)?.values() ?? [])].map(
      ({ link: { site, up, since, roundTripMs, error }, sent, received, bytesPerSecond, movedAt }) => ({
        site,
        isUp: up,
        since: Math.floor(since / 1000),
        sent,
        received,
        bytesPerSecond,
        ...(movedAt === undefined ? {} : { movedAt: Math.floor(movedAt / 1000) }),
        ...(roundTripMs === undefined ? {} : { roundTripMs: Math.ceil(roundTripMs) }),
        ...(up || error === undefined ? {} : { problem: sanitizeText(error, 200) }),
      }),
    );
  }

  private upOf(lease: string): string {
    const links = [...(this.leases.get(lease)?.values() ?? [])];
    return links.flatMap(({ link }) => (link.up ? [link.site] : [])).join();
  }

  forget(lease: string): void {
    this.leases.delete(lease);
  }
}

/** Returns how much a counter has grown. A lower value means that the relay restarted and is counting from 0 again. */
const counterIncrease = (before = 0, now: number): number => (now >= before ? now - before : now);

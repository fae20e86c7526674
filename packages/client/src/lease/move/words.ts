import { leasesAt, type Run } from "../../model/run.ts";

/** Says where a site has moved, and with what. */
export function moveWords(run: Run, site: number): string {
  const { provider, checkpoint, output } = run.leases[site] ?? {};
  const what = [checkpoint && "checkpoint", output && "files"].filter(Boolean).join(" and ");
  const old = leasesAt(run, site).at(-2);
  const moved = `The run has moved from ${old?.provider} to ${provider}`;
  const killed = old?.progress?.wasKilled
    ? " The command had not ended within its `grace`, so it may repeat steps."
    : "";
  return (
    (what === "" ? `${moved}. It had saved nothing, so it begins again.` : `${moved}, with its ${what}.`) +
    killed
  );
}

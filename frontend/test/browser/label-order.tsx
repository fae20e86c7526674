import type { Draft } from "../../features/draft/draft.ts";

/** Takes the place of the order, which needs a market, and shows the test what would be uploaded. */
export function FollowUpOrder({ draft }: { draft: Draft | undefined }) {
  const upload = async (): Promise<void> => {
    const files = (draft?.files ?? []).map(async ({ path, blob }) => [path, await blob.text()]);
    Object.assign(globalThis, { uploaded: Object.fromEntries(await Promise.all(files)) });
  };
  return (
    <button type="button" disabled={!draft} onClick={upload}>
      Upload
    </button>
  );
}

import { Button } from "../../ui/button.tsx";
import { type PickedItem, pickedItemsFromFiles } from "../draft/picked.ts";

const SAMPLE_NAME = "support-tickets.csv";
const SAMPLE_URL = `/samples/${SAMPLE_NAME}`;

async function fetchSample(): Promise<PickedItem[]> {
  const response = await fetch(SAMPLE_URL);
  if (!response.ok) throw new Error(`This site has no ${SAMPLE_NAME}.`);
  return pickedItemsFromFiles([{ path: SAMPLE_NAME, blob: new File([await response.blob()], SAMPLE_NAME) }]);
}

/** Offers a small file to a visitor who has no data at hand. */
export function SampleData({ onPick }: { onPick(picked: Promise<PickedItem[]>): void }) {
  return (
    <div className="row spread">
      <p className="muted">
        No data at hand?{" "}
        <a href={SAMPLE_URL} download>
          {SAMPLE_NAME}
        </a>{" "}
        has 120 made-up tickets.
      </p>
      <Button size="small" onClick={() => onPick(fetchSample())}>
        Use the sample
      </Button>
    </div>
  );
}
